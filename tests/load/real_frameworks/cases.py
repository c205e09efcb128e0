"""The workers and servers. Their code is in the folder "apps"."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Framework:
    command: str
    producer: str
    list_name: str
    concurrency: int


@dataclass(frozen=True)
class Worker:
    name: str
    framework: Framework
    job_seconds: float

    @property
    def pod_rate(self) -> float:
        return self.framework.concurrency / self.job_seconds


@dataclass(frozen=True)
class Server:
    name: str
    command: str
    # The end of one of its default buckets.
    goal_seconds: float


# These options only fix defaults that depend on the number of processors, or for Sidekiq on Debian's version.
CELERY = Framework("celery --app celery_jobs worker --concurrency 4", "python celery_jobs.py", "celery", 4)
DRAMATIQ = Framework("dramatiq dramatiq_jobs --processes 2", "python dramatiq_jobs.py", "dramatiq:default", 16)
BULLMQ = Framework("node bullmq_jobs.js", "node bullmq_jobs.js send", "bull:jobs:wait", 1)
SIDEKIQ = Framework("sidekiq --require ./sidekiq_jobs.rb --concurrency 10", "ruby sidekiq_jobs.rb", "queue:default", 10)

# With the long jobs, Celery and Dramatiq prefetch 16 s of work. They come first, because they need the most rounds.
WORKERS = [
    Worker("celery-long", CELERY, 4),
    Worker("dramatiq-long", DRAMATIQ, 16),
    Worker("sidekiq-long", SIDEKIQ, 16),
    Worker("bullmq-long", BULLMQ, 4),
    Worker("celery-short", CELERY, 1),
    Worker("dramatiq-short", DRAMATIQ, 4),
    Worker("sidekiq-short", SIDEKIQ, 2),
    Worker("bullmq-short", BULLMQ, 0.5),
]

FASTAPI = Server("fastapi", "uvicorn fastapi_server:app --port $(PORT)", 1)
SERVERS = [
    FASTAPI,
    Server("flask", "gunicorn flask_server:app", 0.25),
    Server("express", "node express_server.js", 0.3),
    Server("go", "go_server", 0.25),
]
