"""Checks the Markdown pages.

python3 tests/manual check ROOT NEAP         fails if a link or a command is wrong
python3 tests/manual itself ROOT NEAP        fails unless the check finds the faults of a wrong page
python3 tests/manual manifests ROOT FOLDER   writes each block with Kubernetes objects to a file
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

import commands
import pages

# Each line has one fault.
WRONG_LINES = [
    "[page](absent.md)",
    "[heading](README.md#absent)",
    "`neap absent`",
    "`neap get --absent`",
    "`neap migrate check --absent`",
    "`helm upgrade neap --set coordinator.absent=1`",
    "`tests/run absent`",
    "`tests/load/absent`",
    "```sh\necho 'absent\n```",
]


def link_faults(page: pages.Page) -> Iterator[str]:
    for link in page.links():
        if re.match(r"[a-z]+:", link):
            continue
        name, _, anchor = link.partition("#")
        target = page.path.parent / name if name else page.path
        if not target.exists():
            yield f"{link}: there is no such file"
        elif anchor and anchor not in pages.read(target).anchors():
            yield f"{link}: there is no such heading"


def faults(page: pages.Page, root: Path, neap: Path) -> list[str]:
    found = [*link_faults(page), *commands.faults(page, root, neap)]
    return [f"{page.path.relative_to(root)}: {fault}" for fault in found]


def check(root: Path, neap: Path) -> list[str]:
    everything = pages.all_pages(root)
    return [fault for page in everything for fault in faults(page, root, neap)] if everything else ["there is no page"]


def itself(root: Path, neap: Path) -> list[str]:
    wrong = [pages.Page(root / "README.md", line) for line in WRONG_LINES]
    return [f"not exactly one fault in {page.text!r}" for page in wrong if len(faults(page, root, neap)) != 1]


def manifests(root: Path, folder: Path) -> list[str]:
    for page in pages.all_pages(root):
        for block in page.blocks():
            if block.language == "yaml" and re.search(r"^apiVersion:", block.text, re.MULTILINE):
                (folder / f"{page.path.name}:{block.line}").write_text(block.text)
    return [] if any(folder.iterdir()) else ["there is no manifest"]


ACTIONS = {"check": check, "itself": itself, "manifests": manifests}
if len(sys.argv) != 4 or sys.argv[1] not in ACTIONS:
    sys.exit(__doc__)
sys.exit("\n".join(ACTIONS[sys.argv[1]](Path(sys.argv[2]), Path(sys.argv[3]))) or 0)
