"""Compares a goal for the latency with the HPA controller at 50, 70 and 85 % CPU, on real pods.

Eight Deployments get the same requests at the same time: four through their Services, and four through an interceptor.
The two with the goal start from a target of 50 %. A request holds a pod's only worker for 200 ms, and then waits 300 ms
for a dependency. It is late if the client has no good answer after 2.5 s, and the goal allows 1 % of those. Requests
arrive at random. Their rate swings between 2.8 and 4.2 pods' worth, every 20 minutes.

The figures are those of the comparison's second half. Pods are spec.replicas, so those that start count.

Afterwards only the two with the goal remain, at a steady rate. Their dependency is ten times slower for two minutes.

With --tuned as the first option, the controller syncs every second instead of every 15 s.
"""

import argparse
import asyncio
import tempfile
from pathlib import Path

import experiment
from plan import Plan


def main() -> None:
    parser = argparse.ArgumentParser(
        "tests/load/latency-goal-pods", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--minutes", type=int, default=40, help="of the comparison; default: %(default)s")
    add("--slow", type=int, default=2, metavar="MINUTES", help="of the slow dependency; default: %(default)s")
    add("--recovery", type=int, default=10, metavar="MINUTES", help="after that; default: %(default)s")
    add("--seed", type=int, default=1, help="of the requests; default: %(default)s")
    add("--check", action="store_true", help="only check the options")
    options = vars(parser.parse_args())
    for name, least in (("minutes", 1), ("slow", 0), ("recovery", 0)):
        if options[name] < least:
            parser.error(f"--{name} is {options[name]}: it must be at least {least}")
    if not options.pop("check"):
        folder = Path(tempfile.mkdtemp(prefix="neap-latency-goal."))
        print(f"time series and explanations: {folder}")
        asyncio.run(experiment.run(Plan(**options), folder))


if __name__ == "__main__":
    main()
