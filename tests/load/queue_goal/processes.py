"""Programs that run until the end of a run."""

import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory


def folder_in_memory(cleanup: ExitStack) -> Path:
    """Returns a folder for the data of a program, so that a busy disk does not add to the waits."""
    return Path(cleanup.enter_context(TemporaryDirectory(dir="/dev/shm")))


def start(command: list[str | Path], log: Path, cleanup: ExitStack, pipe: bool = False) -> subprocess.Popen[str]:
    """With `pipe`, the caller reads the standard output."""
    with log.open("w") as output:
        stdout = subprocess.PIPE if pipe else output
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=stdout, stderr=output, text=True)
    cleanup.callback(stop, process)
    return process


def stop(process: subprocess.Popen[str]) -> None:
    process.terminate()
    try:
        # "neap up" first waits for its pods, by default for 30 s.
        process.wait(60)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def start_server(command: list[str | Path], port: int, log: Path, cleanup: ExitStack) -> None:
    def listens() -> bool:
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", port)) == 0

    wait_until_started(listens, start(command, log, cleanup), log)


def wait_until_started(has_started: Callable[[], bool], process: subprocess.Popen[str], log: Path) -> None:
    deadline = time.monotonic() + 180
    while not has_started():
        if process.poll() is not None or time.monotonic() > deadline:
            raise SystemExit(f"a program did not start: see {log}")
        time.sleep(0.1)
