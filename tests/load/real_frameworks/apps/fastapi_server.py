"""FastAPI with its usual exporter."""

import asyncio
import time

from fastapi import FastAPI, Response
from pod import record
from prometheus_fastapi_instrumentator import Instrumentator

app = FastAPI()
Instrumentator().instrument(app).expose(app)


@app.get("/items/{number}")
async def item(number: int, seconds: float, status: int) -> Response:
    began = time.monotonic()
    await asyncio.sleep(seconds)
    record(time.monotonic() - began, status)
    return Response(str(number), status)


@app.get("/healthz")
async def health() -> str:
    return "ok"
