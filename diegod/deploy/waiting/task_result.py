"""Waits for a task whose output is shown only if it fails."""

import asyncio
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.waiting.task_follower import TaskFollower
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import last_lines
from diegod.status.workload_texts import failure_text
from diegod.v1.record_pb2 import Task

if TYPE_CHECKING:
    from diegod.client import Client

_TAIL_BYTES = 8192


async def await_task(
    caller: Caller, client: "Client", task: Task, subject: str, *, continues: bool = True
) -> Task:
    """Return the successful task, or raise DeployError with the end of its output."""
    tail = bytearray()

    def write(stream: int, data: bytes) -> None:
        tail[:] = (tail + data)[-_TAIL_BYTES:]

    try:
        await TaskFollower(caller, client, task.task_guid, write).follow()
    except asyncio.CancelledError:
        if continues:
            caller.note(f"{subject} continues. To finish, run the command again")
        raise
    task = await client.tasks.get(task.task_guid)
    if task.failed:
        why = failure_text(task, task.definition)
        raise DeployError(Reason.FAILED, f"{subject} {why}", last_lines(tail))
    return task
