"""A Redis server with a producer and workers, and the settings that Neap may advise for them."""

import math
import os
import subprocess
import time
from dataclasses import dataclass

import manifests
from cases import Worker
from cluster import Cluster, free_ports
from queue_goal.processes import start_server, stop

GOAL_SECONDS = 10
DRAMATIQ_THREADS = 8


@dataclass(frozen=True)
class Job:
    sent: float
    # Infinite if it has not started.
    wait: float


class JobQueue:
    def __init__(self, case: Worker, cluster: Cluster) -> None:
        self.case, self.cluster = case, cluster
        self.sent: list[float] = []
        port = next(free_ports)
        self.address = f"127.0.0.1:{port}"
        log = cluster.folder / "redis.log"
        start_server(["redis-server", "--port", str(port), "--save", "", "--dir", cluster.folder], port, log, cluster.brokers)
        self.command = case.framework.command
        self.variables = {"REDIS_URL": f"redis://{self.address}", "RECORD": str(cluster.record_path)}
        self.annotations = {"neap.dev/max-wait": f"{GOAL_SECONDS}s"}
        with (cluster.folder / "producer.log").open("w") as errors:
            command, env = case.framework.producer.split(), os.environ | self.variables
            self.producer = subprocess.Popen(command, cwd=cluster.apps, env=env, stdin=subprocess.PIPE, stderr=errors, text=True)
        cluster.cleanup.callback(stop, self.producer)

    def deployment(self, replicas: int, has_probe: bool = True) -> manifests.Json:
        fields = {"readinessProbe": {"tcpSocket": {"port": manifests.CONTAINER_PORT}}} if has_probe else {}
        return manifests.deployment(self.case.name, replicas, self.command, self.variables, **fields)

    def scaled_object(self, maximum: int) -> manifests.Json:
        fields = {"address": self.address, "listName": self.case.framework.list_name, "listLength": "5"}
        return manifests.scaled_object(self.case.name, self.annotations, {"type": "redis", "metadata": fields}, 1, maximum)

    def send(self, seconds: float) -> None:
        print(len(self.sent), f"{seconds:.3f}", file=self.producer.stdin, flush=True)
        self.sent.append(time.time())

    def jobs(self) -> list[Job]:
        # A job that was delivered twice counts with its last start.
        started = {int(number): Job(float(sent), float(at) - float(sent)) for number, sent, at in self.cluster.records()}
        return [started.get(number, Job(sent, math.inf)) for number, sent in enumerate(self.sent)]

    def started(self) -> int:
        return sum(math.isfinite(job.wait) for job in self.jobs())

    def follow(self, advice: str) -> list[str]:
        """Makes the settings that the text names, and returns those that are new."""
        followed = []
        for settings, key, value in [
            (self.annotations, "neap.dev/time-per-message", f"{1000 / self.case.pod_rate:.0f}ms"),
            (self.annotations, "neap.dev/pod-concurrency", str(self.case.framework.concurrency)),
            (self.variables, "dramatiq_queue_prefetch", str(DRAMATIQ_THREADS)),
        ]:
            if key in advice and key not in settings:
                settings[key] = value
                followed.append(f"{key}={value}")
        option = "--prefetch-multiplier=1"
        if option in advice and option not in self.command:
            self.command += f" {option}"
            followed.append(option)
        return followed
