"""Flask with OpenTelemetry. The arguments are the ports for requests and for metrics."""

import sys
import time

from flask import Flask, Response
from opentelemetry.exporter.prometheus import PrometheusMetricReader
from opentelemetry.instrumentation.flask import FlaskInstrumentor
from opentelemetry.sdk.metrics import MeterProvider
from prometheus_client import start_http_server

app = Flask(__name__)
FlaskInstrumentor().instrument_app(app, meter_provider=MeterProvider([PrometheusMetricReader()]))


@app.get("/healthz")
@app.get("/status/<int:code>")
def status(code: int = 200) -> Response:
    return Response(status=code)


@app.get("/slow")
def slow() -> str:
    time.sleep(2.6)
    return "data: done\n\n"


@app.get("/throw")
def throw() -> str:
    raise RuntimeError


@app.get("/stream")
def stream() -> Response:
    return Response((slow() for _ in range(1)), mimetype="text/event-stream")


start_http_server(int(sys.argv[2]), "127.0.0.1")
app.run("127.0.0.1", int(sys.argv[1]))
