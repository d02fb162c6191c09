"""Runs the task of a step."""

from collections.abc import Callable

from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import last_lines
from diegod.raftbbs.controllers.databases.actions import Steps, Wait, blocked, call, ignoring, pages
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.rpc.methods.workloads import LogApi, TaskApi
from diegod.status.rollout.progress import is_refused
from diegod.status.workload_texts import failure_text, size_hint
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Cell, PlacementObstacle, Task
from diegod.v1.stream_pb2 import ReadLogsRequest
from diegod.v1.task_pb2 import CancelTaskRequest, DeleteTaskRequest, DesireTaskRequest

_TAIL_LINES = 30


def run_task(work: DatabaseWork, subject: str, start: Callable[[], Steps[None]]) -> Steps[Task]:
    """Return the step's successful task. It runs again if its cell is lost.

    `start` sets `task_guid`, and creates that task.
    """
    while True:
        task = work.state.task(work.stored.task_guid)
        if task is None or task.failure == Task.CELL_LOST:
            yield from start()
        try:
            return (yield from await_task(work, work.stored.task_guid, subject))
        except DeployError:
            if (work.state.task(work.stored.task_guid) or Task()).failure != Task.CELL_LOST:
                raise


def desire_task(work: DatabaseWork, task: TaskDefinition, prefix: str) -> Steps[None]:
    """Create the step's task, with a guid that no earlier attempt has had."""
    suffix = work.password(f"task {work.operation.revision}")[-8:]
    task.task_guid = work.stored.task_guid = prefix + suffix
    yield from call(TaskApi.DESIRE, DesireTaskRequest(definition=task))


def await_task(work: DatabaseWork, guid: str, subject: str) -> Steps[Task]:
    """Return the successful task, or raise DeployError with the end of its output."""
    while (task := work.state.task(guid)) and task.state in (Task.PENDING, Task.RUNNING):
        yield _wait_for(work, task, subject)
    if task is None:
        raise DeployError(Reason.FAILED, f"{subject} was deleted")
    if not task.failed:
        return task
    why = failure_text(task, TaskDefinition.FromString(work.state.task_definition(guid) or b""))
    try:
        replies = yield from pages(
            LogApi.READ, ReadLogsRequest(task_guid=guid, tail_lines=_TAIL_LINES)
        )
    except DomainError:
        replies = []
    output = b"".join(chunk.data for each in replies for chunk in each.chunks)
    raise DeployError(Reason.FAILED, f"{subject} {why}", last_lines(output))


def _wait_for(work: DatabaseWork, task: Task, subject: str) -> Wait:
    if is_refused(task):
        why = f"{subject} is pending: {task.placement_error}{size_hint(task)}. See diegod cell ls"
        is_full = task.placement_obstacle == PlacementObstacle.NO_ROOM  # until other tasks finish
        return Wait(why) if is_full else blocked(DomainError(Reason.NOT_PLACED, why))
    pulls = (work.state.cell(task.cell_id) or Cell()).pulls
    if any(each.work_guid == task.task_guid for each in pulls):
        return Wait(f"cell {task.cell_id} downloads the image of {subject}")
    return Wait(f"task {task.task_guid} runs on {task.cell_id}" if task.cell_id else "")


def discard_task(work: DatabaseWork, guid: str) -> Steps[None]:
    """Cancel and delete a task of the domain, if it exists."""
    if (work.state.task(guid) or Task()).domain == work.domain:
        done = Reason.RESOURCE_NOT_FOUND, Reason.INVALID_STATE_TRANSITION
        yield from ignoring(call(TaskApi.CANCEL, CancelTaskRequest(task_guid=guid)), *done)
        yield from ignoring(call(TaskApi.DELETE, DeleteTaskRequest(task_guid=guid)), *done)
