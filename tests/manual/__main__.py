"""Checks and builds the manual.

python3 tests/manual check ROOT NEAP         fails if a link, a command, a manifest or a condition is wrong
python3 tests/manual itself ROOT NEAP        fails unless the check finds the faults of a wrong page
python3 tests/manual current ROOT NEAP       fails if a generated part is outdated
python3 tests/manual write ROOT NEAP         updates the generated parts
python3 tests/manual site ROOT FOLDER        builds the site, and fails if one of its links is wrong
python3 tests/manual manifests ROOT FOLDER   writes each block with Kubernetes objects to a file, for the tour
"""

import sys
from pathlib import Path

import book
import commands
import conditions
import generated
import links
import manifests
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
    "`helm upgrade neap oci://REGISTRY/charts/neap`",
    "```console\n$ neap absent\noutput\n```",
    "```console\n$ neap get\n```",
    "```yaml\napiVersion: keda.sh/v1alpha1\nkind: ScaledObject\nmetadata: {name: absent}\n```",
    (
        "```yaml\napiVersion: keda.sh/v1alpha1\nkind: ScaledObject\nmetadata: {name: a}\nspec:\n  scaleTargetRef: {name: a}\n"
        "  triggers: [{type: redis, metadata: {address: 'a.b:1', listName: a, absent: a}}]\n```"
    ),
]
# The same for the code of conditions.
WRONG_CODE = [
    'Condition::new(READY, FALSE, "Absent", "")',
    '/// Names no condition.\nconst ABSENT: &str = "Absent";',
    '/// `Ready=False` of a Widget: an unknown kind.\nconst ABSENT: &str = "Absent";',
    'Condition::new(OVERLAPPING, FALSE, reason::SELECTED_TWICE, "")',
    'Condition::new(READY, TRUE, reason::SELECTED_TWICE, "")',
]


def faults(selected: list[pages.Page], root: Path, neap: Path) -> list[str]:
    found = list(manifests.faults(selected, root, neap))
    for page in selected:
        found += [f"{page.path.relative_to(root)}: {fault}" for fault in [*links.faults(page), *commands.faults(page, root, neap)]]
    return found


def check(root: Path, neap: Path) -> list[str]:
    everything = pages.all_pages(root)
    found = faults(everything, root, neap) if everything else ["there is no page"]
    found += [*conditions.unlisted_files(root), *conditions.faults(root, conditions.source(root))]
    return [*found, *links.printed_faults(root), *links.summary_faults(root)]


def itself(root: Path, neap: Path) -> list[str]:
    wrong = [pages.Page(root / "README.md", line) for line in WRONG_LINES]
    found = [f"not exactly one fault in {page.text!r}" for page in wrong if len(faults([page], root, neap)) != 1]
    code = conditions.source(root)
    known = set(conditions.faults(root, code))
    for line in WRONG_CODE:
        if len(set(conditions.faults(root, f"{code}\n{line}")) - known) != 1:
            found.append(f"not exactly one fault in {line!r}")
    return found


def current(root: Path, neap: Path) -> list[str]:
    outdated = [page.path for page in generated.expected_pages(root, neap) if page != pages.read(page.path)]
    return [f"{path.relative_to(root)} is outdated: run tests/run manual --write" for path in outdated]


def write(root: Path, neap: Path) -> list[str]:
    for page in generated.expected_pages(root, neap):
        page.path.write_text(page.text)
    return []


def site(root: Path, folder: Path) -> list[str]:
    book.build(root, folder)
    return list(book.faults(root, folder))


def write_manifests(root: Path, folder: Path) -> list[str]:
    for page in pages.all_pages(root):
        # The triggers' examples differ only in their metadata, which "neap lint" knows and the API server does not.
        if page.path.parent != root / "docs/triggers":
            for block in manifests.blocks(page):
                (folder / f"{'-'.join(page.path.relative_to(root).parts)}:{block.line}").write_text(block.text)
    return [] if any(folder.iterdir()) else ["there is no manifest"]


ACTIONS = {"check": check, "itself": itself, "current": current, "write": write, "site": site, "manifests": write_manifests}
if len(sys.argv) != 4 or sys.argv[1] not in ACTIONS:
    sys.exit(__doc__)
sys.exit("\n".join(ACTIONS[sys.argv[1]](Path(sys.argv[2]).resolve(), Path(sys.argv[3]).absolute())) or 0)
