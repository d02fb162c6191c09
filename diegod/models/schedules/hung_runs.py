"""Decides whether a run has blocked its schedule for so long that it is reported."""

from collections.abc import Iterable
from itertools import islice

from diegod.models.schedules import cron
from diegod.models.timestamps import seconds
from diegod.v1.record_pb2 import Task, TaskSchedule

_SKIPPED_RUNS, _BLOCKED_S = 3, 3600


def last_task_guids(schedule: TaskSchedule) -> list[str]:
    return [*filter(None, schedule.last_task_guids or [schedule.last_task_guid])]


def hung_task(schedule: TaskSchedule, last_tasks: Iterable[Task | None]) -> Task | None:
    """Return the unfinished task that has caused three skipped runs, or one after an hour."""
    unfinished = (x for x in last_tasks if x and x.state not in (Task.COMPLETED, Task.RESOLVING))
    if not schedule.cron or (task := next(unfinished, None)) is None:
        return None
    start, end = seconds(task.created_at), seconds(schedule.last_skipped_slot)
    if end <= start:
        return None
    skipped = islice(
        cron.slots_between(schedule.cron, schedule.time_zone, start, end), _SKIPPED_RUNS
    )
    return (
        task if end - seconds(task.slot) >= _BLOCKED_S or len([*skipped]) == _SKIPPED_RUNS else None
    )
