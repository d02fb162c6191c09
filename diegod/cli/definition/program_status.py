"""Derives the exit status and the error message of `task run` from a completed task. Pure."""

from collections.abc import Mapping

from diegod.cli.terminal.errors import (
    COULD_NOT_RUN,
    DONE,
    NO_SUCH_PROGRAM,
    NOT_EXECUTABLE,
    TIMED_OUT,
)
from diegod.status.workload_texts import has_own_status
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
