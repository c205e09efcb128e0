"""Real servers: a single one that a sentinel monitors, and a cluster of three."""

from functools import partial

from cluster import HOST, eventually, get
from scenario import scenario
from servers import folder, run, start_server
from target import trigger

SERVER, SENTINEL, NODES = 6379, 26379, [7001, 7002, 7003]
# The trigger type, the port for the trigger, and the port for writes.
DEPLOYMENTS = {
    "single": ("redis", SERVER, SERVER),
    "cluster": ("redis-cluster", NODES[0], NODES[0]),
    "sentinel": ("redis-sentinel", SENTINEL, SERVER),
}
LOGIN = {"password": "secret", "sentinelPassword": "secret", "sentinelMaster": "shop"}


def call(port, *words):
    return run("redis-cli", "-c", "--no-auth-warning", "-a", "secret", "-p", port, *words)


def start_redis(port, setting, *arguments):
    config = folder() / "config"
    config.write_text(f"port {port}\nrequirepass secret\n{setting}\n")
    start_server(port, "redis-server", config, *arguments)


def start():
    start_redis(SERVER, "notify-keyspace-events Kl")
    start_redis(SENTINEL, f"sentinel monitor shop {HOST} {SERVER} 2\nsentinel auth-pass shop secret", "--sentinel")
    for port in NODES:
        start_redis(port, "cluster-enabled yes")
    call(NODES[0], "--cluster", "create", *(f"{HOST}:{port}" for port in NODES), "--cluster-yes")
    eventually(lambda: all("cluster_state:ok" in call(port, "CLUSTER", "INFO") for port in NODES), lambda: "no cluster")


def append(port, key, count):
    call(port, "RPUSH", key, *range(count))


@scenario(deployment=DEPLOYMENTS)
def list_length(target, deployment):
    kind, port, writable = DEPLOYMENTS[deployment]
    length = trigger(kind, hostFromEnv="HOST", portFromEnv="PORT", listName=target.name, listLength=3, activationListLength=4)
    target.create(length, env={"HOST": HOST, "PORT": port}, login=LOGIN)
    target.follows_backlog(partial(append, writable, target.name), lambda: call(writable, "DEL", target.name))


@scenario(measure=["length", "lag", "pending"], deployment=DEPLOYMENTS)
def stream(target, measure, deployment):
    kind, port, writable = DEPLOYMENTS[deployment]
    redis, key, ids = partial(call, writable), target.name, []
    redis("XGROUP", "CREATE", key, "workers", 0, "MKSTREAM")
    deliver = partial(redis, "XREADGROUP", "GROUP", "workers", "one", "STREAMS", key, ">")

    def add(count):
        for _ in range(count):
            ids.append(len(ids) + 1)
            redis("XADD", key, ids[-1], "job", "work")
        if measure == "pending":
            deliver()

    fields, clear = {
        "length": ({"streamLength": 3}, lambda: redis("XDEL", key, *ids)),
        "lag": ({"consumerGroup": "workers", "lagCount": 3}, deliver),
        "pending": ({"consumerGroup": "workers", "pendingEntriesCount": 3}, lambda: redis("XACK", key, "workers", *ids)),
    }[measure]
    entries = trigger(f"{kind}-streams", addressFromEnv="ADDRESS", stream=key, activationLagCount=4, **fields)
    target.create(entries, env={"ADDRESS": f"{HOST}:{port}"}, login=LOGIN)
    target.follows_backlog(add, clear)


def pushed_length(target, deployment):
    kind, port, _ = DEPLOYMENTS[deployment]
    return trigger(kind, address=f"{HOST}:{port}", listName=target.name, listLength=1, pushKeyspaceEvents="true")


@scenario(deployment=["single", "sentinel"])
def push(target, deployment):
    target.create(pushed_length(target, deployment) | {"useCachedMetrics": True}, login=LOGIN, pollingInterval=3600)
    target.is_pushed(partial(append, SERVER, target.name))


@scenario()
def push_without_events_warns_and_polls(target):
    target.create(pushed_length(target, "cluster"), login=LOGIN)
    events = f"/api/v1/namespaces/{target.name}/events?fieldSelector=reason=PushFailed"
    target.eventually(lambda: "notify-keyspace-events must have K" in str(get(events)))
    append(NODES[0], target.name, 2)
    target.has(2, value=2)
