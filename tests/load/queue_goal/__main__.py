"""Compares a goal for the wait with lag thresholds, on real brokers.

"neap up" scales a workload for each broker and setting, all at the same time and with the same messages. A worker is
ready 15 s after its start, and then sleeps for 150 to 250 ms per message. The goal is 10 s, and Neap has to learn the
rest. Messages arrive at random. Their rate swings between 5 and 12 pods' worth, and jumps by 4 on its second way up.

Each workload begins one pod short, so that a backlog shows the rate. The figures leave out a warm-up, except for
those that end in "_whole_run" and the comparison with "neap simulate". A figure without the name of a broker is that of
the worse one.
"""

import argparse
import json
import os
import tempfile
from pathlib import Path

import experiment
import report
import results
from plan import BROKERS, GOAL, LOW, PARTITIONS, Plan


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "tests/load/queue-goal", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--brokers", nargs="+", choices=BROKERS, default=BROKERS, help="default: both")
    add(
        "--settings",
        nargs="+",
        type=setting,
        default=[GOAL, "lag5", "lag25", "lag60", "lag200"],
        metavar="goal|lagN",
        help="default: goal lag5 lag25 lag60 lag200",
    )
    add("--tuned", action="store_true", help="thresholds poll every second, scale up at once, and down after 10 minutes")
    add("--seconds", type=int, default=720, help="duration of the load, with the warm-up; default: %(default)s")
    add("--warm-up", type=int, default=60, metavar="SECONDS", help="default: %(default)s")
    add("--period", type=int, default=300, metavar="SECONDS", help="of the swing; default: %(default)s")
    add("--replicas", type=int, default=LOW - 1, help="at the start; default: %(default)s")
    add("--seed", type=int, default=1, help="of the messages; default: %(default)s")
    add("--again", type=Path, metavar="FOLDER", help="only simulate an earlier run again, and print its figures")
    options = parser.parse_args()
    if not 0 <= options.warm_up < options.seconds:
        parser.error(f"--warm-up is {options.warm_up}: it must be at least 0, and below --seconds ({options.seconds})")
    if options.period <= 0:
        parser.error(f"--period is {options.period}: it must be above 0")
    if not 1 <= options.replicas <= PARTITIONS:
        parser.error(f"--replicas is {options.replicas}: it must be from 1 to {PARTITIONS}")
    return options


def setting(text: str) -> str:
    threshold = text.removeprefix("lag")
    if text == GOAL or (threshold != text and threshold.isdecimal() and int(threshold) > 0):
        return text
    raise argparse.ArgumentTypeError(f"{text!r} is neither 'goal' nor a threshold above 0, such as 'lag25'")


def main() -> None:
    options = vars(parse_options())
    neap = Path(os.environ["NEAP_PROGRAMS"]) / "neap"
    earlier = options.pop("again")
    folder = earlier or Path(tempfile.mkdtemp(prefix="neap-queue-goal."))
    print(f"time series and logs: {folder}")
    if not earlier:
        (folder / "plan.json").write_text(json.dumps(options))
        experiment.run(Plan(**options), neap, folder)
    plan = Plan(**json.loads((folder / "plan.json").read_text()))
    recording = results.read(plan, folder)
    results.write_series(recording, folder)
    report.print_run(recording)
    report.print_simulation(recording, neap, folder)


if __name__ == "__main__":
    main()
