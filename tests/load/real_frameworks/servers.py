"""Sends requests, and compares the late share that Neap reports with that in the server's own log."""

import asyncio
import itertools
import time
from contextlib import closing, suppress

import manifests
from cases import Server
from cluster import Cluster, free_ports, wait_until
from result import Result

PODS = 2
# So few that the probes would lower the late share by almost 3 points, if they counted.
REQUESTS_PER_SECOND = 5
URLS = 499
# In each run of this many requests, one is slow and one fails.
CYCLE = 20
TOLERANCE = 0.01
SAMPLE_INTERVAL = 5


async def run(case: Server, cluster: Cluster, seconds: float, extra_seconds: float = 0) -> Result:
    """Judges after `seconds`. If that fails, the load goes on until it passes, for at most `extra_seconds`."""
    port = next(free_ports)
    await deploy(case, cluster, port)
    judged_from = time.monotonic() + seconds
    async with asyncio.TaskGroup() as tasks:
        sending = tasks.create_task(send_all(case, port))
        while True:
            await asyncio.sleep(SAMPLE_INTERVAL)
            result = await judge(case, cluster)
            if time.monotonic() >= judged_from + (extra_seconds if result.failures else 0):
                break
        sending.cancel()
    await cluster.explain()
    return result


async def deploy(case: Server, cluster: Cluster, port: int) -> None:
    fields = {
        "readinessProbe": {
            "httpGet": {"path": "/healthz", "port": manifests.CONTAINER_PORT},
            "periodSeconds": 1,
            "timeoutSeconds": 10,
        },
        "resources": {"requests": {"cpu": "100m"}},
    }
    cluster.apply(manifests.service(case.name, port))
    cluster.apply(manifests.deployment(case.name, PODS, case.command, {"RECORD": str(cluster.record_path)}, **fields))
    await wait_until(lambda: len(cluster.start_times()) >= PODS, "the pods are ready")
    annotations = {"neap.dev/max-latency": f"{case.goal_seconds * 1000:.0f}ms"}
    trigger = {"type": "cpu", "metricType": "Utilization", "metadata": {"value": "50"}}
    cluster.apply(manifests.scaled_object(case.name, annotations, trigger, PODS, PODS))


async def send_all(case: Server, port: int) -> None:
    async with asyncio.TaskGroup() as requests:
        for number in itertools.count():
            seconds = 1.5 * case.goal_seconds if number % CYCLE == 0 else 0.01
            status = 500 if number % CYCLE == CYCLE // 2 else 200
            requests.create_task(request(port, f"/items/{number % URLS}?seconds={seconds}&status={status}"))
            await asyncio.sleep(1 / REQUESTS_PER_SECOND)


async def request(port: int, path: str) -> None:
    # A request that reaches no pod is in neither the log nor the histogram.
    with suppress(ConnectionError):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        with closing(writer):
            writer.write(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n".encode())
            await reader.read()


async def judge(case: Server, cluster: Cluster) -> Result:
    goal = (await cluster.decision()).get("latency") or {}
    are_late = [float(seconds) > case.goal_seconds or status != "200" for seconds, status in cluster.records()]
    if not are_late:
        return Result(case.name, failures=["no request has reached the server"])
    logged, reported = sum(are_late) / len(are_late), goal.get("late_share")
    result = Result(case.name, [f"its log: {logged:.2%} of {len(are_late)} requests were late"])
    if reported is None:
        result.failures.append(f"Neap reports no late share ({goal.get('status')})")
        return result
    verdict = goal.get("outcome", {}).get("verdict")
    result.notes.append(f"Neap: {reported:.2%}, {verdict}")
    result.figures["late_share_error"] = f"{100 * abs(reported - logged):.2f} points"
    if abs(reported - logged) > TOLERANCE:
        result.failures.append("the late shares differ by more than one point")
    if verdict != "Missed":
        result.failures.append("Neap does not report the missed goal")
    return result
