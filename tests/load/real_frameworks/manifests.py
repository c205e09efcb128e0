"""The objects of a case."""

from typing import Any

Json = dict[str, Any]

CONTAINER_PORT = 8080


def deployment(name: str, replicas: int, command: str, variables: dict[str, str], **fields: object) -> Json:
    env = [{"name": key, "value": value} for key, value in variables.items()]
    container = {"name": "app", "command": command.split(), "env": env, "ports": [{"containerPort": CONTAINER_PORT}], **fields}
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container]}}
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def service(name: str, port: int) -> Json:
    spec = {"selector": {"app": name}, "ports": [{"port": port, "targetPort": CONTAINER_PORT}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


def scaled_object(name: str, annotations: dict[str, str], trigger: Json, minimum: int, maximum: int) -> Json:
    spec = {"scaleTargetRef": {"name": name}, "minReplicaCount": minimum, "maxReplicaCount": maximum, "triggers": [trigger]}
    metadata = {"name": name, "annotations": annotations}
    return {"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "metadata": metadata, "spec": spec}
