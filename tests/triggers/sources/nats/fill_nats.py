"""Gives the server at the given address a work queue with five waiting messages, and two that are delivered."""

import asyncio
import sys

import nats


async def fill():
    jetstream = (await nats.connect(sys.argv[1])).jetstream(timeout=180)
    await jetstream.add_stream(name="orders", subjects=["orders"], retention="workqueue")
    for _ in range(7):
        await jetstream.publish("orders", b"work")
    await (await jetstream.pull_subscribe("orders", "mail")).fetch(2, timeout=180)


asyncio.run(fill())
