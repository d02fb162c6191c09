"""Runs the build or the release command of a deployment as a task, and reports its output."""

from codecs import getincrementaldecoder

from diegod.client import Client
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.events import BuildOutput
from diegod.deploy.waiting.pulls import pulls_reported
from diegod.deploy.waiting.task_follower import TaskFollower
from diegod.models.errors import DomainError
from diegod.status.failure_cause import SEARCHED_LINES, failure_cause
from diegod.status.workload_texts import failure_text
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task
from diegod.v1.stream_pb2 import LogChunk
from diegod.world import RandomIds


def new_task_guid(app: LockedApp, kind: str) -> str:
    return f"{app.name}-{kind}-{RandomIds().new_id()[:8]}"


async def run_task(app: LockedApp, definition: TaskDefinition) -> Task:
    """Return the finished task."""
    decoders = {
        int(each): getincrementaldecoder("utf-8")("replace") for each in LogChunk.Stream.values()
    }

    def write(stream: int, data: bytes) -> None:
        app.caller.report(BuildOutput(decoders[stream].decode(data)))

    reply = await app.client.tasks.desire(definition, app.cause, app_lock_token=app.lock.token)
    async with pulls_reported(app.caller, app.client, [reply.task.definition.rootfs]):
        return await TaskFollower(app.caller, app.client, reply.task.task_guid, write).follow()


async def read_failure_cause(client: Client, task: Task) -> str:
    """Return the line with the cause from a failed task's log, or "" if that has none."""
    if task.failure != Task.PROGRAM:
        return ""
    try:
        return failure_cause(await client.logs(task, tail_lines=SEARCHED_LINES).text())
    except DomainError:  # the failure is still reported, with its exit status
        return ""


async def explain_failure(client: Client, task: Task, definition: TaskDefinition) -> str:
    """Describe a failed task, with its cause. The caller supplies the subject."""
    parts = failure_text(task, definition), await read_failure_cause(client, task)
    return ": ".join(filter(None, parts))
