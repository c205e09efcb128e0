"""Runs both goals with real frameworks at their defaults, side by side, each with its own "neap up".

Workers get sleeping jobs at random times. A round has 1.5, 3.5 and again 1.5 pods' worth of them, and takes 9 minutes.
The only annotation is a max-wait of 10 s. When "neap explain" advises a setting, it is made, and a new round begins. In
the last round, 99 % of the jobs must start in time. In any round, Neap must report a missed goal within two minutes.

Servers get 5 % slow and 5 % failing requests on 499 URLs, and probes. The only annotation is max-latency. After three
minutes, Neap's late share must be within one point of that in the server's own log.
"""

import argparse
import asyncio
import os
import shutil
import signal
import sys
import tempfile
import traceback
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import held_jobs
import servers
import workers
from cases import FASTAPI, SERVERS, WORKERS
from cluster import TIMEOUT, Cluster
from result import Result

Case = Callable[[Cluster], Awaitable[Result]]

# Pods that all start at once would wait for the processors.
SECONDS_BETWEEN_CASES = 25


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "tests/load/frameworks", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False
    )
    names = [server.name for server in SERVERS] + [worker.name for worker in WORKERS]
    selection = parser.add_mutually_exclusive_group()
    selection.add_argument("--cases", nargs="+", choices=names, default=names, metavar="CASE", help=f"default: {' '.join(names)}")
    selection.add_argument("--brief", action="store_true", help="as in CI: jobs that Celery holds, and FastAPI for a minute")
    parser.add_argument("--no-probes", action="store_true", help="workers have no readiness probe, against the guide's advice")
    parser.add_argument("--seed", type=int, default=1, help="of the jobs; default: %(default)s")
    return parser.parse_args()


def select(options: argparse.Namespace) -> dict[str, Case]:
    if options.brief:
        return {
            FASTAPI.name: partial(servers.run, FASTAPI, seconds=60, extra_seconds=TIMEOUT),
            held_jobs.CASE.name: held_jobs.run,
        }
    cases: dict[str, Case] = {
        worker.name: partial(workers.run, worker, seed=options.seed, has_probe=not options.no_probes) for worker in WORKERS
    }
    cases |= {server.name: partial(servers.run, server, seconds=180) for server in SERVERS}
    return {name: cases[name] for name in options.cases}


async def run_case(case: Case, folder: Path, delay: float) -> Result:
    await asyncio.sleep(delay)
    cleanup = ExitStack()
    try:
        result = await case(Cluster(Path(os.environ["NEAP_PROGRAMS"]) / "neap", folder, cleanup))
    except (OSError, ExceptionGroup):
        result = Result(folder.name, traceback.format_exc().splitlines(), ["it could not be run"])
    finally:
        # The other cases go on while its pods stop.
        await asyncio.to_thread(cleanup.close)
    result.show()
    return result


async def run_all(cases: dict[str, Case], folder: Path) -> list[Result]:
    async with asyncio.TaskGroup() as group:
        runs = [
            group.create_task(run_case(case, folder / name, position * SECONDS_BETWEEN_CASES))
            for position, (name, case) in enumerate(cases.items())
        ]
    return [run.result() for run in runs]


def main() -> None:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    folder = Path(tempfile.mkdtemp(prefix="neap-frameworks."))
    print(f"decisions and logs: {folder}")
    results = asyncio.run(run_all(select(options), folder))
    print(f"load in the last 15 minutes: {os.getloadavg()[2]:.1f}")
    for result in results:
        for name, value in result.figures.items():
            print(f"figure {result.name.replace('-', '_')}_{name} {value}")
    failed = sum(bool(result.failures) for result in results)
    print(f"{len(results) - failed} passed, {failed} failed, 0 skipped")
    if failed:
        sys.exit(1)
    if options.brief:
        shutil.rmtree(folder)


if __name__ == "__main__":
    main()
