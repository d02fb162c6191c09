"""Decides whether and when a schedule's failed run is retried, for the BBS, brain and clients.

A retry creates new tasks, because a task that has run never runs again.
`diegod.scheduler.core.convergence.slot_retries` sends the retry command, and
`diegod.raftbbs.core.schedules` creates the tasks.
"""

from collections.abc import Iterator, Sequence

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.timestamps import seconds
from diegod.models.validation import field_rules as rules
from diegod.models.validation.defaults import DEFAULT_RETENTION_MS, DEFAULT_RETRY_BACKOFF_MS
from diegod.v1.definition_pb2 import TaskScheduleDefinition
from diegod.v1.record_pb2 import Task, TaskSchedule

_FINISHED = (Task.COMPLETED, Task.RESOLVING)


def problems(definition: TaskScheduleDefinition) -> Iterator[Problem]:
    if not definition.retries:
        if definition.HasField("retry_backoff_ms"):
            yield Problem("retry_backoff_ms", "requires retries to be 1 or more")
        return
    if not definition.cron:
        why = "requires cron: dispatched tasks are not retried automatically"
        yield Problem("retries", why)
    backoff_ms = DEFAULT_RETRY_BACKOFF_MS
    if definition.HasField("retry_backoff_ms"):
        backoff_ms = definition.retry_backoff_ms
    bad = [
        *rules.between("retries", definition.retries, 0, limits.RETRIES_MAX),
        *rules.between("retry_backoff_ms", backoff_ms, 0, limits.BACKOFF_MS_MAX),
    ]
    yield from bad
    if not bad:
        yield from _retention_problems(definition, backoff_ms)


def _retention_problems(definition: TaskScheduleDefinition, backoff_ms: int) -> Iterator[Problem]:
    """Reject a retention period that would delete a task's result before the last retry."""
    pauses_ms = sum(pause_ms(backoff_ms, number) for number in range(1, definition.retries + 1))
    tasks = [(f"steps[{place}].task", each.task) for place, each in enumerate(definition.steps)]
    for path, task in tasks or [("task", definition.task)]:
        given = task.HasField("retention_ms")
        if (task.retention_ms if given else DEFAULT_RETENTION_MS) < pauses_ms:
            message = f"must be at least {pauses_ms}, the total delay before all retries"
            yield Problem(f"{path}.retention_ms", message)


def pause_ms(backoff_ms: int, number: int) -> int:
    """Return the delay before the retry with this number. The first retry has number 1."""
    return min(backoff_ms << (number - 1), limits.BACKOFF_MS_MAX)


def tasks_to_retry(schedule: TaskSchedule, tasks: Sequence[Task | None]) -> list[str]:
    """Return the guids of the tasks to retry from the schedule's last run.

    A task is retried if it failed, or did not run because another task failed. `tasks` are the
    records of `last_task_guids`. Return [] if no retries are left or a task is unfinished. Also
    return [] if a task was cancelled, or if its record was deleted, so that its outcome is unknown.
    """
    if not schedule.retries_left:
        return []
    failed = []
    for task in tasks:
        if task is None or task.state not in _FINISHED or task.failure == Task.CANCELLED:
            return []
        if task.failed:
            failed.append(task.task_guid)
    return failed


def next_retry_at(schedule: TaskSchedule, tasks: Sequence[Task | None]) -> float | None:
    """Return the time of the next retry in seconds, or None if there is nothing to retry yet."""
    if not tasks_to_retry(schedule, tasks):
        return None
    ended_at = max(seconds(task.completed_at) for task in tasks if task is not None)
    return ended_at + pause_ms(schedule.retry_backoff_ms, schedule.last_retry + 1) / 1000
