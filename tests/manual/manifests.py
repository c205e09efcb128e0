"""The Kubernetes objects on a page, and what "neap lint" finds in them."""

import json
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from pages import Block, Page

# The API groups that Neap reads. A block without any of them is left to the tour's API server.
LINTED = re.compile(r"^apiVersion: (\S*keda\.sh|neap\.dev|autoscaling|autoscaling\.k8s\.io)/", re.MULTILINE)


def blocks(page: Page) -> list[Block]:
    return [block for block in page.blocks() if block.language == "yaml" and re.search(r"^apiVersion:", block.text, re.MULTILINE)]


def in_namespace(manifest: str, namespace: str) -> str:
    manifest = re.sub(r"(?m)^  namespace: .*\n|^(metadata: \{.*), namespace: [\w-]+", r"\1", manifest)
    manifest = re.sub(r"(?m)^metadata:$", f"metadata:\n  namespace: {namespace}", manifest)
    return re.sub(r"(?m)^metadata: \{", f"metadata: {{namespace: {namespace}, ", manifest)


def faults(pages: list[Page], root: Path, neap: Path) -> Iterator[str]:
    """Like --strict."""
    linted = [(page, block) for page in pages for block in blocks(page) if LINTED.search(block.text)]
    if not linted:
        return
    # One run for all, because each start takes half a second. Namespaces keep the examples apart.
    with tempfile.TemporaryDirectory() as folder:
        for number, (_, block) in enumerate(linted):
            Path(folder, f"{number}.yaml").write_text(in_namespace(block.text, f"example-{number}"))
        result = subprocess.run([neap, "lint", "--vpa", "-o", "json", folder], text=True, capture_output=True, check=False)
    report = json.loads(result.stdout or "{}")
    findings = [found for found in report.get("findings", []) if found["severity"] != "hint"]
    for found in findings:
        page, block = linted[int(Path(found["file"]).stem)]
        yield f"{page.path.relative_to(root)}: the manifest at line {block.line}: {found.get('field')}: {found['message']}"
    objects = sum(len(LINTED.findall(block.text)) for _, block in linted)
    if not findings and (result.returncode or report["checkedObjects"] != objects):
        yield f"neap lint checked {report.get('checkedObjects', 0)} of {objects} objects: {result.stderr.strip()}"
