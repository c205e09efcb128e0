"""Whether the commands of a page exist, with their flags, suites and chart values."""

import functools
import json
import re
import subprocess
import tomllib
from collections.abc import Iterator
from pathlib import Path

from pages import Page


def faults(page: Page, root: Path, neap: Path) -> Iterator[str]:
    lines = page.spans()
    for block in page.blocks():
        if block.language == "sh":
            syntax = subprocess.run(["bash", "-n"], input=block.text, text=True, capture_output=True, check=False)
            if syntax.returncode:
                yield f"the block at line {block.line} is no valid shell: {syntax.stderr.strip()}"
            lines += block.text.replace("\\\n", " ").splitlines()
        elif block.language == "console":
            lines += re.findall(r"^\$ (.*)", block.text, re.MULTILINE)
            if re.search(r"^\$ .*\n(\$|\Z)", block.text, re.MULTILINE):
                yield f"the block at line {block.line} lacks an output: add it to tests/manual/record"
    for line in lines:
        for command in re.split(r" \| | && |; |\$\(", re.sub(r"(^| )#.*", "", line)):
            words = re.sub(r"^([A-Z_]+=\S+ )*", "", command.strip()).split()
            if words:
                yield from (f"`{command.strip()}`: {fault}" for fault in command_faults(words, root, neap))


def command_faults(words: list[str], root: Path, neap: Path) -> Iterator[str]:
    program, *arguments = words
    if program in ("neap", "target/dist/neap"):
        yield from neap_faults(arguments, neap)
    elif program == "helm":
        if arguments[:1] == ["upgrade"] and any("oci://" in word for word in arguments) and "--version" not in arguments:
            yield "without --version, it installs the latest chart, but not its CRDs"
        for values in re.findall(r"--set(?:-string)?[ =]'?(\S+)", " ".join(arguments)):
            keys = re.findall(r"(?:^|,)([\w.]+)=", values)
            yield from (f"the chart has no value {key}" for key in keys if not is_chart_value(key, root))
    elif program == "tests/run":
        table = tomllib.loads((root / "tests/suites.toml").read_text())["suite"]
        known = {"changed", *(suite["name"].split()[0] for suite in table)}
        suites = [word for word in arguments if re.fullmatch(r"[a-z][a-z0-9-]*", word)]
        yield from (f"there is no suite {suite}" for suite in suites if suite not in known)
    elif re.fullmatch(r"(tests|charts)/[a-z0-9_./-]+", program) and not (root / program).exists():
        yield "there is no such file"


def neap_faults(arguments: list[str], neap: Path) -> Iterator[str]:
    if arguments and re.fullmatch(r"\d+\.\d+\.\d+", arguments[0]):
        return  # the output of "neap --version"
    command: tuple[str, ...] = ()
    for word in arguments:
        text = help_of(neap, command)
        subcommands = subcommands_in(text)
        flag = re.match(r"\[?(--[a-z][a-z-]*|-[a-zA-Z])", word)
        if flag and not re.search(rf"^ +(-\w, )?{flag[1]}(?![\w-])", text, re.MULTILINE):
            yield f"there is no flag {flag[1]}"
        elif word in subcommands:
            command += (word,)
        elif subcommands and not flag and word.islower():
            yield f"there is no command {word}"
            return


def subcommands_in(help_text: str) -> list[str]:
    return re.findall(r"^  ([a-z-]+)  ", help_text.partition("Commands:\n")[2].partition("\n\n")[0], re.MULTILINE)


@functools.cache
def help_of(neap: Path, command: tuple[str, ...]) -> str:
    # The help shows the values of variables, and some builds wrap it to the width of the terminal.
    return subprocess.check_output([neap, *command, "--help"], text=True, env={"COLUMNS": "1000"}, input="", stderr=subprocess.STDOUT)


def is_chart_value(key: str, root: Path) -> bool:
    whole = schema = json.loads((root / "charts/neap/values.schema.json").read_text())
    for name in key.split("."):
        if "$ref" in schema:
            schema = whole["definitions"][schema["$ref"].rpartition("/")[2]]
        if name not in schema.get("properties", {}):
            return schema.get("additionalProperties") is not False
        schema = schema["properties"][name]
    return True
