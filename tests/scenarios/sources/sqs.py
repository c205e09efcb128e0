"""The emulator moto."""

import sys

import boto3

from cluster import HOST
from scenario import scenario
from servers import start_server
from target import trigger

ENDPOINT, REGION = f"http://{HOST}:5000", "eu-west-1"


def start():
    start_server(5000, sys.executable, "-m", "moto.server", "-H", "0.0.0.0", "-p", 5000)


@scenario()
def queue_length(target):
    queue = boto3.Session("id", "secret", region_name=REGION).resource("sqs", endpoint_url=ENDPOINT).create_queue(QueueName=target.name)
    length = trigger("aws-sqs-queue", queueURL=queue.url, awsRegion=REGION, awsEndpoint=ENDPOINT, queueLength=3, activationQueueLength=4)
    target.create(length, login={"awsAccessKeyID": "id", "awsSecretAccessKey": "secret"})

    def add(count):
        queue.send_messages(Entries=[{"Id": str(number), "MessageBody": "work"} for number in range(count)])

    target.follows_backlog(add, queue.purge)
