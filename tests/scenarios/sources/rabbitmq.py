"""A real server. The scenarios publish and consume through its management API."""

import json
import os
from base64 import b64encode
from pathlib import Path
from urllib.request import Request, urlopen

from cluster import HOST
from scenario import scenario
from servers import SCRIPTS, folder, start_server
from target import MAXIMUM, trigger

PORTS = {"amqp": 5672, "http": 15672}
VHOSTS = {"default": "%2F", "vhost": "shop"}
LENGTH = {"mode": "QueueLength", "value": 3, "activationValue": 4}


def call(method, path, **body):
    headers = {"Authorization": b"Basic " + b64encode(b"neap:secret"), "Content-Type": "application/json"}
    urlopen(Request(f"http://127.0.0.1:{PORTS['http']}/api/{path}", json.dumps(body).encode(), headers, method=method)).close()


def start():
    start_server(4369, Path(os.environ["NEAP_RABBITMQ"]).with_name("epmd"))
    start_server(PORTS["amqp"], SCRIPTS / "rabbitmq", folder())
    call("PUT", "vhosts/shop")


def url(protocol, place="default", login="neap:secret@"):
    return f"{protocol}://{login}{HOST}:{PORTS[protocol]}/{VHOSTS[place]}"


class Queue:
    def __init__(self, name, place="default"):
        self.name, self.vhost = name, VHOSTS[place]
        self.path = f"queues/{self.vhost}/{name}"
        call("PUT", self.path)
        call("POST", f"bindings/{self.vhost}/e/amq.direct/q/{name}", routing_key=name)

    def add(self, count=1):
        message = {"routing_key": self.name, "payload": "work", "payload_encoding": "string", "properties": {}}
        for _ in range(count):
            call("POST", f"exchanges/{self.vhost}/amq.direct/publish", **message)

    def take(self):
        call("POST", f"{self.path}/get", count=1, ackmode="ack_requeue_false", encoding="auto")

    def clear(self):
        call("DELETE", f"{self.path}/contents")


@scenario(protocol=PORTS, place=VHOSTS)
def length(target, protocol, place):
    queue = Queue(target.name, place)
    target.create(trigger("rabbitmq", hostFromEnv="URL", queueName=queue.name, **LENGTH), env={"URL": url(protocol, place)})
    target.follows_backlog(queue.add, queue.clear)


@scenario(protocol=PORTS)
def login_from_variables(target, protocol):
    queue = Queue(target.name)
    fields = {"host": url(protocol, login=""), "usernameFromEnv": "USER", "passwordFromEnv": "PASSWORD"}
    target.create(trigger("rabbitmq", queueName=queue.name, **fields, **LENGTH), env={"USER": "neap", "PASSWORD": "secret"})
    target.follows_backlog(queue.add, queue.clear)


@scenario(field=["username", "password"], protocol=PORTS)
def wrong(target, field, protocol):
    queue, login = Queue(target.name), {"username": "neap", "password": "secret"}
    queue.add(5)
    # The Secret overrides the valid login in the URL.
    target.create(trigger("rabbitmq", host=url(protocol), queueName=queue.name, **LENGTH), login=login | {field: "wrong"})
    target.eventually(lambda: "refused the login" in str(target.conditions()))
    target.has(0)
    target.log_in(**login)
    target.has(2, value=5)


@scenario(place=VHOSTS)
def pattern(target, place):
    first, second, other = (Queue(f"{target.name}-{suffix}", place) for suffix in ["1", "2", "other"])
    (elsewhere,) = set(VHOSTS) - {place}
    for queue, count in [(first, 2), (second, 3), (other, 4), (Queue(first.name, elsewhere), 4)]:
        queue.add(count)
    target.create(trigger("rabbitmq", host=url("http", place), queueName=f"^{target.name}-[0-9]$", useRegex="true", **LENGTH))
    target.has(2, value=5)
    first.clear()
    target.is_inactive(3)


@scenario(mode=["MessageRate", "DeliverGetRate", "PublishedToDeliveredRatio", "ExpectedQueueConsumptionTime"])
def rate(target, mode):
    queue = Queue(target.name)
    target.create(trigger("rabbitmq", "Value", host=url("http"), queueName=queue.name, mode=mode, value=0.2, activationValue=0.1))
    target.is_inactive(0)
    target.repeat(queue.add, per_second=2)
    target.repeat(queue.take, per_second=1)
    target.has(MAXIMUM)
    target.stop_load()
    queue.clear()
    target.is_inactive(0)


@scenario()
def push(target):
    queue = Queue(target.name)
    pushed = trigger("rabbitmq", host=url("amqp"), queueName=queue.name, queueLength=1, pushExchange="amq.direct")
    target.create(pushed | {"useCachedMetrics": True}, pollingInterval=3600)
    target.is_pushed(queue.add)
