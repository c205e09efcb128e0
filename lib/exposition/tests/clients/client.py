"""Prints the metrics that ../exposition/clients.rs expects: as text, and after a form feed as OpenMetrics."""

import math
import sys

from prometheus_client import REGISTRY, Counter, Gauge, Histogram, Summary, exposition
from prometheus_client.openmetrics import exposition as openmetrics

HELP = 'With "quotes", a \\ and\na second line.'
TRACE = {"trace_id": "a} 1"}

requests = Counter("requests", HELP, ["path", "pod", "empty"])
requests.labels('/a/{id},"b" \\n\n# é😀', "other", "").inc(3, TRACE)

waiting = Gauge("llm:waiting", HELP, ["kind"])
for kind, value in {"large": 1.5e300, "small": -2.5e-7, "nan": math.nan, "up": math.inf, "down": -math.inf}.items():
    waiting.labels(kind).set(value)

latency = Histogram("latency_seconds", HELP, buckets=[1e-5, 1, 2.5, 1e7])
size = Summary("size_bytes", HELP)
for seconds in [0.5, 2, 4]:
    latency.observe(seconds, TRACE)
    size.observe(7)

sys.stdout.buffer.write(exposition.generate_latest(REGISTRY) + b"\f" + openmetrics.generate_latest(REGISTRY))
