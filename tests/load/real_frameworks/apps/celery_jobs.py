"""A job for Celery. As a program, this enqueues one for each line "NUMBER SECONDS" of its input."""

import os
import sys
import time

from celery import Celery, signals
from pod import become_ready, record

app = Celery("celery_jobs", broker=os.environ["REDIS_URL"])
signals.worker_ready.connect(become_ready)


@app.task
def work(number: str, seconds: str, sent: float) -> None:
    record(number, sent, time.time())
    time.sleep(float(seconds))


if __name__ == "__main__":
    for line in sys.stdin:
        work.delay(*line.split(), time.time())
