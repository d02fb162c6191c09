"""Runs the build or the release command of a deployment as a task, and reports its output."""

from codecs import getincrementaldecoder

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.events import BuildOutput
from diegod.deploy.texts import has_own_status
from diegod.deploy.waiting.pulls import pulls_reported
from diegod.deploy.waiting.task_follower import TaskFollower
from diegod.models.hints.printable import one_line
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


def failure_text(task: Task, definition: TaskDefinition) -> str:
    """Describe a failed task. The caller supplies the subject, such as "the build"."""
    match task.failure:
        case Task.TIMED_OUT:
            return f"timed out after {task.execution_timeout_ms / 1000:g} s"
        case Task.OUT_OF_MEMORY if limit_mb := definition.container.memory_limit_mb:
            return f"ran out of memory (limit {limit_mb} MB, or what cell {task.cell_id} had free)"
        case Task.OUT_OF_MEMORY:
            return f"ran out of memory (limit {task.needs.resources.memory_mb} MB)"
        case Task.CANCELLED:
            return "was cancelled"
        case Task.CELL_LOST:
            return f"was running on cell {task.cell_id}, which was lost"
        case Task.PROGRAM if has_own_status(task) and task.exit_status:
            return f"failed with exit status {task.exit_status}"
    return f"failed: {one_line(task.failure_reason)}"
