"""The API server of the bed, and what all scenarios observe: their Deployments, and the metrics of the coordinator."""

import json
import os
import re
import ssl
import time
from collections import defaultdict
from threading import Event, Thread
from urllib.parse import urlsplit
from urllib.request import Request, urlopen

BED, API_SERVER = os.environ["BED"], os.environ["API_SERVER"]
# The address at which pods reach the servers.
HOST = urlsplit(API_SERVER).hostname
# Seconds. Long enough for a busy machine; a scenario that passes never waits for it.
DEADLINE = 300

# The bed has no route to a proxy.
os.environ["no_proxy"] = "*"
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
tls.load_verify_locations(f"{BED}/certs/ca.crt")
tls.load_cert_chain(f"{BED}/certs/admin.crt", f"{BED}/certs/admin.key")

ending = Event()
# By namespace: the requested and the ready replicas of each version of its worker.
history = defaultdict(list)
# By namespace and metric: what the coordinator reports for the first trigger.
metrics = {}


def get(path):
    return json.load(urlopen(API_SERVER + path, context=tls))


def path_of(version, kind, namespace, name):
    scope = f"namespaces/{namespace}/" if namespace else ""
    return f"/{'api' if version == 'v1' else 'apis'}/{version}/{scope}{kind.lower()}s/{name}"


def apply(version, kind, namespace, name, labels=None, **fields):
    url = f"{API_SERVER}{path_of(version, kind, namespace, name)}?fieldManager=scenarios&force=true"
    body = {"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": labels or {}}, **fields}
    headers = {"Content-Type": "application/apply-patch+yaml"}
    urlopen(Request(url, json.dumps(body).encode(), headers, method="PATCH"), context=tls).close()


def eventually(condition, describe):
    deadline = time.monotonic() + DEADLINE
    while not condition():
        assert time.monotonic() < deadline and not ending.wait(0.5), describe()


def follow():
    for task in [follow_deployments, follow_metrics]:
        Thread(target=task, daemon=True).start()


def follow_deployments():
    for line in urlopen(f"{API_SERVER}/apis/apps/v1/deployments?watch=1&fieldSelector=metadata.name=worker", context=tls):
        worker = json.loads(line)["object"]
        history[worker["metadata"]["namespace"]].append((worker["spec"]["replicas"], worker["status"].get("readyReplicas", 0)))


def follow_metrics():
    global metrics
    address = get("/api/v1/namespaces/neap-system/pods/neap-coordinator-0")["status"]["podIP"]
    request = Request(f"http://{address}:9702/metrics", headers={"Authorization": f"Bearer {os.environ['METRICS_TOKEN']}"})
    while not ending.wait(1):
        text = urlopen(request).read().decode()
        series = re.findall(r'^keda_scaler_(\w+)\{namespace="(.*?)".*triggerIndex="0".* (\S+)$', text, re.MULTILINE)
        metrics = {(namespace, name): float(value) for name, namespace, value in series}
