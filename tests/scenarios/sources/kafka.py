"""A real broker. The scenarios commit offsets in place of consumers."""

from subprocess import PIPE, Popen
from threading import Lock

from cluster import HOST
from scenario import scenario
from servers import SCRIPTS, folder, start_server
from target import trigger

ADDRESS = f"{HOST}:9092"
POLICIES = ["earliest", "latest"]
lock = Lock()


def start():
    global shell, log
    start_server(9092, SCRIPTS / "kafka", folder(), ADDRESS)
    log = folder() / "log"
    shell = Popen(SCRIPTS / "kafka-shell", stdin=PIPE, stdout=PIPE, stderr=log.open("w"), text=True)


class Topic:
    def __init__(self, target, partitions, suffix=""):
        self.name, self.group = target.name + suffix, target.name
        self.ends = [0] * partitions
        self.call("create", partitions)

    def call(self, command, *arguments):
        with lock:
            print(command, self.name, *arguments, file=shell.stdin, flush=True)
            assert shell.stdout.readline() == "ok\n", log.read_text()

    def send(self, count, partition=0):
        self.call("send", partition, count)
        self.ends[partition] += count

    def consume(self):
        for partition, end in enumerate(self.ends):
            self.call("commit", partition, self.group, end)

    def lag(self, **fields):
        defaults = {"bootstrapServers": ADDRESS, "consumerGroup": self.group, "topic": self.name, "lagThreshold": 1}
        return trigger("kafka", **defaults | fields)


@scenario(policy=POLICIES)
def offset_policy(target, policy):
    topic = Topic(target, 3)
    if policy == "latest":
        topic.send(5)
        topic.consume()
    target.create(topic.lag(offsetResetPolicy=policy, activationLagThreshold=1))
    topic.send(1)
    target.is_inactive(1)
    topic.send(1)
    target.has(2, value=2)
    topic.send(5)
    # No more replicas than partitions.
    target.has(3, value=3)
    topic.consume()
    target.is_inactive(0)


@scenario()
def all_topics_of_the_group(target):
    topics = [Topic(target, 3, suffix) for suffix in "ab"]
    for topic in topics:
        topic.consume()
    target.create(topics[0].lag(topic=""))
    target.is_inactive(0)
    for replicas, topic in enumerate(topics, 1):
        topic.send(1)
        target.has(replicas, value=replicas)


@scenario(policy=POLICIES)
def no_committed_offset(target, policy):
    topic = Topic(target, 1)
    topic.send(1)
    target.create(topic.lag(offsetResetPolicy=policy, scaleToZeroOnInvalidOffset="true"))
    target.is_inactive(0)
    target.scale_on(topic.lag(offsetResetPolicy=policy))
    target.has(1, value=1)
    topic.consume()
    target.is_inactive(0)


@scenario()
def persistent_lag(target):
    topic = Topic(target, 3)
    topic.consume()
    target.create(topic.lag(excludePersistentLag="true"))
    target.is_inactive(0)
    topic.send(5)
    target.has(1)
    target.eventually(lambda: target.metric("active") == 1)
    target.has(1, value=0)
    target.scale_on(topic.lag())
    target.has(3, value=3)


@scenario()
def only_partitions_with_lag(target):
    topic = Topic(target, 3)
    target.create(topic.lag(offsetResetPolicy="earliest", limitToPartitionsWithLag="true", activationLagThreshold=1))
    topic.send(1)
    target.is_inactive(1)
    for partition in [0, 1]:
        topic.send(5, partition)
        target.has(partition + 1, value=partition + 1)


@scenario()
def even_distribution(target):
    topic = Topic(target, 10)
    topic.send(1)
    lag = topic.lag(offsetResetPolicy="earliest", ensureEvenDistributionOfPartitions="true", activationLagThreshold=1)
    target.create(lag, maxReplicaCount=10)
    target.is_inactive(1)
    for messages, replicas in [(1, 2), (1, 5), (3, 10)]:
        topic.send(messages)
        target.has(replicas, value=replicas)
