"""Lets `neap up` of a release decide, and keeps its history and what its API answered. See ../README.md.

Usage: history.py NEAP FOLDER
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from cluster import wait

# What the fake event source answers for each target. For others, it fails.
VALUES = {"web": 0, "cooling": 0, "formula": 1, "paused": 0, "invalid": 0}
SPECS: dict[str, dict[str, Any]] = {
    "web": {"cooldownPeriod": 3, "advanced": {"horizontalPodAutoscalerConfig": {"behavior": {"scaleDown": {"stabilizationWindowSeconds": 0}}}}},
    "cooling": {"cooldownPeriod": 1800},
    "failing": {"minReplicaCount": 1, "fallback": {"failureThreshold": 3, "replicas": 2}},
    "formula": {"minReplicaCount": 1, "advanced": {"scalingModifiers": {"formula": "load * 2", "target": "2"}}},
    "paused": {},
    "invalid": {},
}


class EventSource(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        value = VALUES.get(self.path[1:])
        self.send_response(500 if value is None else 200)
        self.end_headers()
        self.wfile.write(json.dumps({"value": value}).encode())

    def log_message(self, *_: object) -> None:
        pass


def manifests(port: int) -> str:
    objects = []
    for name, spec in SPECS.items():
        metadata, labels = {"name": name, "namespace": "shop"}, {"app": name}
        pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", "command": ["sleep", "600"]}]}}
        deployment = {"replicas": spec.get("minReplicaCount", 0), "selector": {"matchLabels": labels}, "template": pod}
        if name != "invalid":
            objects.append({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": deployment})
        fields = {"url": f"http://127.0.0.1:{port}/{name}", "valueLocation": "value", "targetValue": "1"}
        scaled = {"scaleTargetRef": {"name": name}, "pollingInterval": 1, "triggers": [{"type": "metrics-api", "name": "load", "metadata": fields}]}
        paused = {"annotations": {"autoscaling.keda.sh/paused-replicas": "2"}} if name == "paused" else {}
        objects.append({"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "metadata": metadata | paused, "spec": scaled | spec})
    return "\n---\n".join(map(json.dumps, objects))


def record_answers(address: str, folder: Path) -> None:
    def get(path: str) -> Any:
        return json.load(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"{address}/api/v1/{path}", timeout=10))

    def reach(**replicas: int) -> None:
        wait(str(replicas), lambda: replicas.items() <= {target["name"]: target["desired"] for target in get("targets")["targets"]}.items())

    reach(web=0, cooling=0, formula=1, paused=2, failing=2)
    for name, value in [("cooling", 1), ("formula", 2), ("web", 2), ("web", 3), ("web", 1), ("web", 0)]:
        VALUES[name] = value
        reach(**{name: value})
        # The cooldown keeps its replica.
        VALUES["cooling"] = 0
        time.sleep(2)
    answers = {name: get(f"targets/shop/{name}") for name in SPECS}
    for name, content in [("answers", answers), ("targets", get("targets")), ("status", get("status"))]:
        (folder / f"{name}.json").write_text(json.dumps(content))


def main(neap: str, folder: Path) -> None:
    folder.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as work, ThreadingHTTPServer(("127.0.0.1", 0), EventSource) as source:
        threading.Thread(target=source.serve_forever, daemon=True).start()
        Path(work, "manifests.yaml").write_text(manifests(source.server_port))
        with subprocess.Popen([neap, "up", work, "--json"], stdout=subprocess.PIPE, env=os.environ | {"XDG_RUNTIME_DIR": work}) as up:
            try:
                address = json.loads(up.stdout.readline())["http"].removeprefix("http://")
                record_answers(f"http://{address}", folder)
            finally:
                up.terminate()
                up.communicate()
        shutil.copy(next(Path(work).rglob("history.redb")), folder)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
