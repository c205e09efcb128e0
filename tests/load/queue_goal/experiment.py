"""Runs the brokers, "neap up" and the load, and records what happens. All times are those of the monotonic clock.

clock.json    when the load began, when the run ended, and the longest time until a broker had a message
sent.csv      when each message was sent

The folder of each workload has:

taken.csv     the numbers of the messages, and when a worker took them
up.jsonl      what "neap up --json" printed, and when
explain.txt   "neap explain" at the end, and for a goal every few seconds
state/        the logs of Neap and of the workers
"""

import json
import subprocess
import time
from bisect import bisect_right
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from threading import Event, Thread

import brokers
import results
from autoscaler import Autoscaler
from plan import GOAL, Plan
from processes import wait_until_started

EXPLAIN_EVERY_SECONDS = 3
# The workers get this time after the last message. It is far above the goal, so a message that is left has missed it.
DRAIN_SECONDS = 45


def run(plan: Plan, neap: Path, folder: Path) -> None:
    workloads = plan.workloads()
    build_worker(folder / "worker")
    with ExitStack() as cleanup:
        senders = [
            broker([workload.name for workload in workloads if workload.broker == name], folder, cleanup)
            for name, broker in brokers.BY_NAME.items()
            if name in plan.brokers
        ]
        autoscalers = [Autoscaler(neap, workload, plan, folder, cleanup) for workload in workloads]
        for autoscaler in autoscalers:
            autoscaler.wait_for_ready_pods(plan.replicas)
        for sender in senders:
            wait_until_started(partial(sender.has_consumers, plan.replicas), autoscalers[0].process, folder)
        print(f"sending for {plan.seconds} s")
        began = time.monotonic()
        keep_explaining([one for one in autoscalers if one.workload.setting == GOAL], began, cleanup)
        count = send(plan, senders, began, folder)
        deadline = began + plan.seconds + DRAIN_SECONDS
        while time.monotonic() < deadline and any(len(results.taken(one, folder)) < count for one in workloads):
            time.sleep(3)
        for autoscaler in autoscalers:
            if autoscaler.process.poll() is not None:
                raise SystemExit(f"neap up has ended during the run: see {autoscaler.folder}")
        delivery = max(sender.longest_delivery for sender in senders)
        (folder / "clock.json").write_text(
            json.dumps({"began": began, "ended": time.monotonic(), "delivery": delivery})
        )
        for autoscaler in autoscalers:
            autoscaler.explain(began, changes=100)


def build_worker(program: Path) -> None:
    source = Path(__file__).with_name("worker.c")
    subprocess.run(["cc", "-O2", "-Wall", "-Wextra", "-o", program, source, "-lrdkafka", "-lhiredis"], check=True)


def send(plan: Plan, senders: list[brokers.Kafka | brokers.Redis], began: float, folder: Path) -> int:
    """Returns the number of messages."""
    messages, count = plan.messages(), 0
    with (folder / "sent.csv").open("w") as sent:
        while count < len(messages):
            time.sleep(max(0, began + messages[count].due - time.monotonic()))
            # On a busy machine, a round trip for each message would fall further and further behind.
            now = time.monotonic()
            due = messages[count : bisect_right(messages, now - began, key=lambda message: message.due)]
            sent.write(f"{now:.4f}\n" * len(due))
            for sender in senders:
                sender.send(due)
            count += len(due)
    return count


def keep_explaining(autoscalers: list[Autoscaler], began: float, cleanup: ExitStack) -> None:
    ended = Event()

    def until_ended() -> None:
        while not ended.wait(EXPLAIN_EVERY_SECONDS):
            for autoscaler in autoscalers:
                autoscaler.explain(began, changes=0)

    Thread(target=until_ended).start()
    cleanup.callback(ended.set)
