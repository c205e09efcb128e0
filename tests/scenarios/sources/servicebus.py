"""A fake of Azure Service Bus. It checks only that requests have a signature."""

from collections import Counter
from urllib.parse import urlsplit

from cluster import HOST
from scenario import scenario
from servers import serve
from target import trigger

LOGIN = {"connection": f"Endpoint=sb://{HOST}:8900;SharedAccessKeyName=a;SharedAccessKey=b;UseDevelopmentEmulator=true"}
ENTRY = "<entry><title>{}</title><CountDetails><ActiveMessageCount>{}</ActiveMessageCount></CountDetails></entry>"
# The messages of each entity, by the path of its list.
lists = {"/$Resources/queues": Counter(), "/events/subscriptions": Counter()}
queues, subscriptions = lists.values()


def answer(request):
    if not request.headers.get("Authorization", "").startswith("SharedAccessSignature "):
        return None
    path = urlsplit(request.path).path
    if path in lists:
        return f"<feed>{''.join(ENTRY.format(*entity) for entity in list(lists[path].items()))}</feed>"
    parent, _, name = path.rpartition("/")
    return ENTRY.format(name, (lists[parent] if parent else queues)[name])


def start():
    serve(8900, answer)


def select(entity, name):
    """Returns the messages of all queues or subscriptions, and the fields of the trigger."""
    if entity == "queue":
        return queues, {"queueName": name}
    return subscriptions, {"topicName": "events", "subscriptionName": name}


@scenario(entity=["queue", "topic"])
def messages(target, entity):
    counts, fields = select(entity, target.name)
    target.create(trigger("azure-servicebus", messageCount=3, activationMessageCount=4, **fields), login=LOGIN)
    target.follows_backlog(lambda count: counts.update({target.name: count}), lambda: counts.pop(target.name))


@scenario(entity=["queue", "topic"])
def pattern(target, entity):
    counts, fields = select(entity, "mail-.*")
    counts.update({"mail-a": 1, "mail-b": 3, "other": 9})
    fields |= {"useRegex": "true", "messageCount": 1}
    target.create(trigger("azure-servicebus", **fields), login=LOGIN)
    for operation, replicas in [("sum", 4), ("max", 3), ("avg", 2)]:
        target.scale_on(trigger("azure-servicebus", operation=operation, **fields))
        target.has(replicas, value=replicas)
    counts["mail-a"] = counts["mail-b"] = 0
    target.is_inactive(0)
