"""The workloads and the messages of a run."""

import math
import random
from dataclasses import dataclass
from typing import NamedTuple

BROKERS = ["kafka", "redis"]
GOAL = "goal"
GOAL_SECONDS = 10
START_SECONDS = 15
# The default for a threshold, while there are replicas.
POLL_SECONDS = 15
SECONDS_PER_MESSAGE = 0.2
# The share by which that varies either way.
VARIATION = 0.25
# Also the maximum of the replicas.
PARTITIONS = 48
# In pods' worth of messages.
LOW, HIGH, JUMP = 5, 12, 4
# In periods. The swing is rising at its fastest then, so that few pods are left over from its last peak.
JUMP_FROM, JUMP_UNTIL = 1.25, 1.4


class Workload(NamedTuple):
    broker: str
    setting: str

    @property
    def name(self) -> str:
        """Also the name of its ScaledObject and of its consumer group."""
        return f"{self.broker}-{self.setting}"


class Message(NamedTuple):
    number: int
    # Seconds from the start of the load.
    due: float
    work_seconds: float
    # As if it had a key.
    partition: int


@dataclass(frozen=True)
class Plan:
    """The options of a run."""

    brokers: list[str]
    settings: list[str]
    seconds: int
    warm_up: int
    period: int
    replicas: int
    seed: int
    tuned: bool = False

    def workloads(self) -> list[Workload]:
        return sorted({Workload(broker, setting) for broker in self.brokers for setting in self.settings})

    def busy_pods(self, second: float) -> float:
        periods = second / self.period
        swing = LOW + (HIGH - LOW) * math.sin(math.pi * periods) ** 2
        return swing + (JUMP if JUMP_FROM <= periods < JUMP_UNTIL else 0)

    def messages(self) -> list[Message]:
        """Returns a Poisson process: one at the highest rate, thinned out to the rate of each moment."""
        chance = random.Random(self.seed)
        messages, due, most = [], 0.0, HIGH + JUMP
        while (due := due + chance.expovariate(most / SECONDS_PER_MESSAGE)) < self.seconds:
            if chance.uniform(0, most) < self.busy_pods(due):
                work_seconds = SECONDS_PER_MESSAGE * chance.uniform(1 - VARIATION, 1 + VARIATION)
                messages.append(Message(len(messages), due, work_seconds, chance.randrange(PARTITIONS)))
        return messages
