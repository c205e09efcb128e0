"""The parts of a Markdown page."""

import re
import subprocess
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

FENCE = re.compile(r"^( *)```(\w*)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)


@dataclass
class Block:
    language: str
    line: int
    text: str


@dataclass
class Page:
    path: Path
    text: str

    def blocks(self) -> Iterator[Block]:
        for fence in FENCE.finditer(self.text):
            yield Block(fence[2], self.text.count("\n", 0, fence.start()) + 1, textwrap.dedent(fence[3]))

    def prose(self) -> str:
        return FENCE.sub("", self.text)

    def spans(self) -> list[str]:
        """The code inside sentences and tables."""
        return re.findall(r"`([^`\n]+)`", self.prose())

    def links(self) -> list[str]:
        return re.findall(r"\]\(([^)\s]+)\)", re.sub(r"`[^`\n]+`", "", self.prose()))

    def anchors(self) -> set[str]:
        """The anchors that GitHub gives the headings."""
        headings = re.findall(r"^#+ (.*)", self.prose(), re.MULTILINE)
        return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def read(path: Path) -> Page:
    return Page(path, path.read_text())


def all_pages(root: Path) -> list[Page]:
    files = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "*.md"]
    return [read(root / name) for name in subprocess.check_output(files, cwd=root, text=True).splitlines()]


def chapters(root: Path) -> list[Path]:
    """The pages of the table of contents."""
    return [(root / "docs" / link).resolve() for link in read(root / "docs/SUMMARY.md").links()]
