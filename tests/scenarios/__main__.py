"""Starts the given sources, or all, and runs their scenarios at the same time."""

import importlib
import signal
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cluster
from scenario import SCENARIOS
from target import Target


def run(name, steps, starting):
    target = Target(name)
    try:
        starting.result()
        steps(target)
        sys.stdout.write(f"ok    {name}\n")
        return True
    except Exception:
        sys.stdout.write(f"FAIL  {name}\n{traceback.format_exc()}")
        return False
    finally:
        target.stop_load()


def main():
    known = sorted(file.stem for file in Path(__file__).with_name("sources").glob("*.py"))
    for name in set(sys.argv[1:]) - set(known):
        sys.exit(f"unknown source '{name}'; allowed are {' '.join(known)}")
    sources = [importlib.import_module(f"sources.{name}") for name in sys.argv[1:] or known]
    for name in {source.__name__ for source in sources} - {steps.func.__module__ for steps in SCENARIOS.values()}:
        sys.exit(f"{name} has no scenario")
    # Otherwise the servers would be left running.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    cluster.follow()
    with ThreadPoolExecutor(len(sources) + len(SCENARIOS)) as pool:
        starting = {source.__name__: pool.submit(getattr(source, "start", lambda: None)) for source in sources}
        runs = [pool.submit(run, name, steps, starting[steps.func.__module__]) for name, steps in SCENARIOS.items()]
        try:
            results = [future.result() for future in runs]
        finally:
            cluster.ending.set()
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    sys.exit(not all(results))


main()
