"""Compares today's interface with that of the releases, or records that of a release.

    python3 tests/releases/interface check TREE BIN
    python3 tests/releases/interface record TREE BIN >tests/releases/interfaces/COMMIT.txt

TREE has the sources, BIN the programs. Each line of a record is a subject, such as "flags of neap get", and its names.
"""

import sys
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

import programs
import sources

RELEASES = Path(__file__).resolve().parent.parent
Items = set[tuple[str, str]]


def read(record: Path) -> Items:
    lines = [line for line in record.read_text().splitlines() if line and not line.startswith("#")]
    return {(subject, name) for subject, names in (line.split(": ") for line in lines) for name in names.split()}


def write(items: Iterable[tuple[str, str]]) -> None:
    subjects = defaultdict(list)
    for subject, name in sorted(items):
        subjects[subject].append(name)
    for subject, names in subjects.items():
        print(f"{subject}: {' '.join(names)}")


def check(tree: Path, folder: Path) -> bool:
    retired = read(RELEASES / "interfaces/retired.txt")
    commits = (RELEASES / "list").read_text().split()
    promised = {commit: read(RELEASES / f"interfaces/{commit}.txt") - retired for commit in commits}
    today = {*sources.interface(tree), *programs.command_lines(folder)}
    answers = {item for items in promised.values() for item in items if programs.is_answer(item)}
    today |= programs.answers(folder, awaited=answers)
    for commit, items in promised.items():
        print(f"{commit} has {len(items)} names, of which {len(items - today)} are gone")
        write(items - today)
    return bool(promised) and all(items and items <= today for items in promised.values())


def main() -> int:
    match sys.argv[1:]:
        case ["check", tree, folder]:
            return 0 if check(Path(tree), Path(folder).resolve()) else 1
        case ["record", tree, folder]:
            binaries = Path(folder).resolve()
            write({*sources.interface(Path(tree)), *programs.command_lines(binaries), *programs.answers(binaries)})
            return 0
    print(__doc__, file=sys.stderr)
    return 2


sys.exit(main())
