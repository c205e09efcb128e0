"""A job for Dramatiq. As a program, this enqueues one for each line "NUMBER SECONDS" of its input."""

import os
import sys
import time

import dramatiq
from dramatiq.brokers.redis import RedisBroker
from pod import become_ready, record


class Readiness(dramatiq.Middleware):
    after_worker_boot = become_ready


dramatiq.set_broker(RedisBroker(url=os.environ["REDIS_URL"]))
dramatiq.get_broker().add_middleware(Readiness())


@dramatiq.actor
def work(number: str, seconds: str, sent: float) -> None:
    record(number, sent, time.time())
    time.sleep(float(seconds))


if __name__ == "__main__":
    for line in sys.stdin:
        work.send(*line.split(), time.time())
