"""Derives the exit status and the error message of `task run` from a completed task. Pure."""

from collections.abc import Mapping

from diegod.cli.terminal.errors import (
    COULD_NOT_RUN,
    DONE,
    NO_SUCH_PROGRAM,
    NOT_EXECUTABLE,
    TIMED_OUT,
)
from diegod.deploy.texts import has_own_status
from diegod.v1.record_pb2 import Task

_STATUSES: Mapping[Task.Failure.ValueType, int] = {
    Task.TIMED_OUT: TIMED_OUT,
    Task.PROGRAM_NOT_FOUND: NO_SUCH_PROGRAM,
    Task.PROGRAM_NOT_EXECUTABLE: NOT_EXECUTABLE,
}


def program_status(task: Task) -> int:
    """The exit status of a completed task, as `docker run` and shells number them."""
    if task.failure in _STATUSES:
        return _STATUSES[task.failure]
    if task.outcome_unknown:
        return COULD_NOT_RUN
    if has_own_status(task):
        return task.exit_status
    return COULD_NOT_RUN if task.failed else DONE


def failure_line(task: Task) -> str:
    """One line on a task whose exit status alone does not tell how it ended; else ""."""
    guid, reason = task.task_guid, task.failure_reason
    match task.failure:
        case Task.TIMED_OUT:
            return f"task {guid} timed out after {task.execution_timeout_ms / 1000:g} s"
        case Task.DRAINED:
            return f"task {guid} was stopped because cell {task.cell_id} was drained"
        case Task.CANCELLED:
            return f"task {guid} was cancelled"
        case Task.OUT_OF_MEMORY if task.needs.may_exceed_memory:
            return f"task {guid} {reason}"
        case Task.OUT_OF_MEMORY:
            limit = task.needs.resources.memory_mb
            return f"task {guid}: out of memory (limit {limit} MB). Raise the limit with -m"
    if task.outcome_unknown:
        where = f" on {task.cell_id} (attempt {task.attempt})" if task.cell_id else ""
        return f"task {guid}: outcome unknown: {reason}{where}. It will not be run again"
    if has_own_status(task) or not task.failed:
        return ""
    if task.exit_status_known:
        return f"task {guid} failed: {reason}"
    return f"task {guid} could not be run: {reason}"
