"""cpu and memory, with real pods that the agent measures."""

from contextlib import suppress
from urllib.request import urlopen

import cluster
from scenario import scenario
from target import trigger

SERVER = {"args": ["serve", "--cpu-ms=20"], "resources": {"requests": {"cpu": "20m", "memory": "2Mi"}}}


@scenario()
def cpu(target):
    usage = trigger("cpu", "Utilization", value=50)
    target.create(usage, container=SERVER, minReplicaCount=1, maxReplicaCount=2)
    target.has(1)
    address = cluster.get(f"/api/v1/namespaces/{target.name}/pods")["items"][0]["status"]["podIP"]

    def request():
        # The pod is ready a moment before it listens.
        with suppress(OSError):
            urlopen(f"http://{address}:8080", timeout=10).close()

    target.repeat(request, per_second=3)
    target.has(2)
    target.stop_load()
    target.has(1)
    reaches_zero_with_another_trigger(target, usage)


@scenario()
def memory(target):
    tight, generous = (trigger("memory", "Utilization", value=percent) for percent in [1, 5000])
    target.create(tight, container=SERVER, minReplicaCount=1, maxReplicaCount=2)
    target.has(2)
    target.scale_on(generous, minReplicaCount=1)
    target.has(1)
    reaches_zero_with_another_trigger(target, generous)


def reaches_zero_with_another_trigger(target, usage):
    target.scale_on(usage, trigger("kubernetes-workload", podSelector="app=other", value=1))
    for replicas in [0, 1, 0]:
        target.deploy("other", replicas)
        target.has(replicas)
