"""Starts seven workflows in the queue `orders`, and two for the version `shop:v1` in the queue `mail`.

The first argument is the address. With a second one, `drain`, it only makes that version drain.
"""

import asyncio
import sys
from datetime import timedelta

from temporalio.api.workflowservice import v1 as api
from temporalio.client import Client
from temporalio.service import RPCError


async def fill():
    client = await Client.connect(sys.argv[1])
    service = client.workflow_service
    version = {"deployment_name": "shop", "build_id": "v1"}
    options = {**version, "worker_versioning_mode": "WORKER_VERSIONING_MODE_VERSIONED"}
    caller = {"namespace": "default", "identity": "test"}
    if sys.argv[2:] == ["drain"]:
        request = api.SetWorkerDeploymentCurrentVersionRequest(**caller, deployment_name="shop", ignore_missing_task_queues=True)
        await service.set_worker_deployment_current_version(request)
        return
    # A version exists once a worker has polled for it.
    for attempts_left in reversed(range(3)):
        try:
            poll = api.PollWorkflowTaskQueueRequest(**caller, task_queue={"name": "mail"}, deployment_options=options)
            await service.poll_workflow_task_queue(poll, timeout=timedelta(seconds=12))
            await service.set_worker_deployment_current_version(api.SetWorkerDeploymentCurrentVersionRequest(**caller, **version))
            break
        except RPCError:
            if not attempts_left:
                raise
    for number, queue in enumerate(["orders"] * 7 + ["mail"] * 2):
        await client.start_workflow("work", id=str(number), task_queue=queue)


asyncio.run(fill())
