"""Flask with its usual exporter, which has a series for each URL."""

import time

from flask import Flask, request
from pod import record
from prometheus_flask_exporter import PrometheusMetrics

app = Flask(__name__)
PrometheusMetrics(app)


@app.get("/items/<number>")
def item(number: str) -> tuple[str, int]:
    began = time.monotonic()
    status = int(request.args["status"])
    time.sleep(float(request.args["seconds"]))
    record(time.monotonic() - began, status)
    return number, status


@app.get("/healthz")
def health() -> str:
    return "ok"
