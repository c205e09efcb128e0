"""The Kubernetes objects on a page, and what "neap lint" finds in them."""

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from pages import Block, Page

# The API groups that Neap reads. A block without any of them is left to the tour's API server.
LINTED = re.compile(r"^apiVersion: (\S*keda\.sh|neap\.dev|autoscaling|autoscaling\.k8s\.io)/", re.MULTILINE)


def blocks(page: Page) -> list[Block]:
    return [block for block in page.blocks() if block.language == "yaml" and re.search(r"^apiVersion:", block.text, re.MULTILINE)]


def faults(page: Page, neap: Path) -> Iterator[str]:
    for block in blocks(page):
        if LINTED.search(block.text) and (problems := lint(block.text, neap)):
            yield f"the manifest at line {block.line}: {'; '.join(problems)}"


def lint(manifest: str, neap: Path) -> list[str]:
    """Like --strict, except for the values of triggers whose driver the command lacks, as it does in the tests' build.

    It still checks their names. A test of neap-triggers builds the example of each type with its driver.
    """
    result = subprocess.run([neap, "lint", "--vpa", "-o", "json", "-"], input=manifest, text=True, capture_output=True, check=False)
    report = json.loads(result.stdout or "{}")
    findings = [found for found in report.get("findings", []) if found["severity"] != "hint" and found["code"] != "no-driver"]
    if not findings and (result.returncode or not report.get("checkedObjects")):
        return [f"nothing was checked: {result.stderr.strip()}"]
    return [f"{found.get('field')}: {found['message']}" for found in findings]
