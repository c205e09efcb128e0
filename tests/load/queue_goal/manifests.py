"""The objects of a workload."""

import json
from pathlib import Path
from typing import Any

from brokers import KAFKA, QUEUE, REDIS
from plan import GOAL, GOAL_SECONDS, PARTITIONS, START_SECONDS, Plan, Workload

# Applies until the goal has learnt the rate of a pod. It is the default of the Kafka trigger.
DEFAULT_THRESHOLD = "10"
TUNED_BEHAVIOR = {
    "scaleUp": {"policies": [{"type": "Pods", "value": PARTITIONS, "periodSeconds": 1}]},
    # A threshold removes busy workers once the queue has been empty for a whole window. 600 s span two load cycles.
    "scaleDown": {"stabilizationWindowSeconds": 600},
}
TUNING = {"pollingInterval": 1, "advanced": {"horizontalPodAutoscalerConfig": {"behavior": TUNED_BEHAVIOR}}}


def write(workload: Workload, plan: Plan, folder: Path) -> None:
    manifests = folder / workload.name / "manifests"
    manifests.mkdir(parents=True)
    for manifest in [deployment(workload, plan.replicas, folder), scaled_object(workload, plan)]:
        (manifests / f"{manifest['kind'].lower()}.json").write_text(json.dumps(manifest, indent=2))


def deployment(workload: Workload, replicas: int, folder: Path) -> dict[str, Any]:
    name = workload.name
    command = [folder / "worker", workload.broker, QUEUE, name, START_SECONDS, folder / name / "taken.csv"]
    container = {
        "name": "worker",
        "command": list(map(str, command)),
        "ports": [{"containerPort": 8080}],
        # Until it succeeds, "neap up" probes twice a second.
        "readinessProbe": {"tcpSocket": {"port": 8080}},
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container]}},
        },
    }


def scaled_object(workload: Workload, plan: Plan) -> dict[str, Any]:
    annotations = {"neap.dev/max-wait": f"{GOAL_SECONDS}s"} if workload.setting == GOAL else {}
    tuning = TUNING if plan.tuned and workload.setting != GOAL else {}
    return {
        "apiVersion": "keda.sh/v1alpha1",
        "kind": "ScaledObject",
        "metadata": {"name": workload.name, "annotations": annotations},
        "spec": {
            "scaleTargetRef": {"name": workload.name},
            "minReplicaCount": 1,
            "maxReplicaCount": PARTITIONS,
            "triggers": [trigger(workload)],
            **tuning,
        },
    }


def trigger(workload: Workload) -> dict[str, Any]:
    name = workload.name
    threshold = DEFAULT_THRESHOLD if workload.setting == GOAL else workload.setting.removeprefix("lag")
    if workload.broker == "kafka":
        fields = {"bootstrapServers": KAFKA, "topic": QUEUE, "lagThreshold": threshold, "offsetResetPolicy": "earliest"}
        return {"type": "kafka", "metadata": fields | {"consumerGroup": name}}
    fields = {"address": REDIS, "stream": QUEUE, "lagCount": threshold}
    return {"type": "redis-streams", "metadata": fields | {"consumerGroup": name}}
