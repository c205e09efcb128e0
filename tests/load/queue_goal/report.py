"""Prints the figures."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from statistics import median
from typing import Any

from plan import PARTITIONS, SECONDS_PER_MESSAGE, START_SECONDS, Workload
from results import Recording

# The partition of each message is left to chance, and a threshold can turn a small difference into a large one.
SEEDS = range(1, 16)


def figure(name: str, value: float, unit: str) -> None:
    print(f"figure {name} {value:.2f} {unit}")


def figures(recording: Recording, name: str, value: Callable[[Workload], float], unit: str) -> None:
    """Prints for each setting the value that is furthest from 0, and that of each broker."""
    for setting in recording.plan.settings:
        values = {workload: value(workload) for workload in recording.outcomes if workload.setting == setting}
        figure(f"{setting}_{name}", max(values.values(), key=abs), unit)
        for workload, own in values.items():
            figure(f"{setting}_{workload.broker}_{name}", own, unit)


def print_run(recording: Recording) -> None:
    plan = recording.plan
    delays = [at - message.due for at, message in zip(recording.sent, plan.messages(), strict=True)]
    figure("longest_delay_of_sender", max(delays), "s")
    figure("longest_delivery_to_broker", recording.longest_delivery, "s")
    figure("longest_start_of_worker", recording.longest_start, "s")
    figure("crashed_workers", recording.crashed_workers, "workers")
    if max(*delays, recording.longest_delivery) > 2 or recording.longest_start > START_SECONDS + 3:
        print("warning: the machine did not keep up, so the waits are too long. Stop other work, or use fewer settings")
    figures(recording, "never_taken", lambda workload: recording.outcomes[workload].never_taken, "messages")
    print("the whole run:")
    print_since(recording, 0, "_whole_run")
    print(f"without the first {plan.warm_up} of {plan.seconds} s:")
    print_since(recording, plan.warm_up, "")


def print_since(recording: Recording, begin: int, suffix: str) -> None:
    need, end = recording.need(begin), recording.plan.seconds
    figure(f"need{suffix}", need, "pods")
    figures(recording, f"wait_p99{suffix}", lambda one: recording.wait_p99(one, begin), "s")
    figures(recording, f"replicas_vs_need{suffix}", lambda one: recording.mean_replicas(one, begin) / need, "times")
    figures(recording, f"changes{suffix}", lambda one: recording.outcomes[one].changes(begin, end), "changes")


def print_simulation(recording: Recording, neap: Path, folder: Path) -> None:
    plan = recording.plan
    simulated = {one: [simulate(one, plan.replicas, seed, neap, folder) for seed in SEEDS] for one in recording.outcomes}

    def replicas(workload: Workload, result: dict[str, Any]) -> float:
        before_load = plan.replicas * (result["seconds"] - plan.seconds)
        mean = (result["replicaSeconds"] - before_load) / plan.seconds
        return 100 * (mean / recording.mean_replicas(workload, 0) - 1)

    def wait(workload: Workload, result: dict[str, Any]) -> float:
        return 100 * (result["queue"]["waitP99"] / recording.wait_p99(workload, 0) - 1)

    print(f"how far neap simulate is above or below the whole run, in the median of {len(SEEDS)} seeds:")
    for name, deviation in {"replicas": replicas, "wait_p99": wait}.items():
        deviations = {one: [deviation(one, result) for result in results] for one, results in simulated.items()}
        medians = {one: median(values) for one, values in deviations.items()}
        figures(recording, f"simulated_{name}_deviation", medians.__getitem__, "%")
        for one, values in deviations.items():
            print(f"the seeds of {one.name} range from {min(values):+.0f} to {max(values):+.0f} %")


def simulate(workload: Workload, replicas: int, seed: int, neap: Path, folder: Path) -> dict[str, Any]:
    """Returns the figures, and stores the whole answer."""
    pods = f"ready={START_SECONDS}s,time-per-message={1000 * SECONDS_PER_MESSAGE:.0f}ms"
    # The counts of each second are random already.
    queue = f"spacing=even,seed={seed}" + (f",partitions={PARTITIONS}" if workload.broker == "kafka" else "")
    own = folder / workload.name
    files = ["-f", own / "manifests/scaledobject.json", "--load", own / "arrivals.csv"]
    command = [neap, "simulate", *files, "--replicas", str(replicas), "--pods", pods, "--queue", queue, "-o", "json"]
    answer = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if answer.returncode != 0:
        raise SystemExit(f"neap simulate has failed for {workload.name}; to repeat it, use --again {folder}")
    (own / f"simulated-{seed}.json").write_text(answer.stdout)
    return json.loads(answer.stdout)["simulations"][0]["figures"]
