"""Computes a schedule's next and previous slots (scheduled times), for the brain and clients.

`cron` parses the expression. `diegod.scheduler.core.convergence.schedules` decides whether a slot
is run or skipped.
"""

from collections.abc import Iterator
from functools import lru_cache

from diegod.models.schedules.cron import problems, slots_between
from diegod.models.timestamps import seconds
from diegod.v1.record_pb2 import TaskSchedule

_DAY_S = 86_400.0
#: The growing search windows for a slot. The next 29 February can be 8 years away.
_WINDOWS_S = (3600.0, _DAY_S, 32 * _DAY_S, 367 * _DAY_S, 9 * 366 * _DAY_S)


def done_until(schedule: TaskSchedule) -> float:
    """Return the time of the schedule's last handled slot, or its creation time if later."""
    return max(seconds(schedule.last_slot), seconds(schedule.created_at))


def next_slot(schedule: TaskSchedule) -> float | None:
    """Return the time of the first unhandled slot, in seconds.

    Return None if there is no slot for years, or the schedule has no usable cron expression.
    """
    if not schedule.cron or parse_problem(schedule.cron, schedule.time_zone):
        return None
    return _first_slot(schedule.cron, schedule.time_zone, done_until(schedule))


@lru_cache(maxsize=10_000)
def _first_slot(cron: str, zone: str, after: float) -> float | None:
    """Return the first slot after a time. Cached, because the brain requests it on every pass."""
    for window_s in _WINDOWS_S:
        for slot in slots(cron, zone, after, after + window_s):
            return slot
    return None


def last_slot(cron: str, zone: str, after: float, until: float) -> float | None:
    """Return the last slot in the interval (`after`, `until`], or None."""
    for window_s in _WINDOWS_S:
        last = None
        for last in slots(cron, zone, max(after, until - window_s), until):  # noqa: B007
            pass
        if last is not None or until - window_s <= after:
            return last
    return None


def slots(cron: str, zone: str, after: float, until: float) -> Iterator[float]:
    """Return the slots in the interval (`after`, `until`] in order. The interval may be empty."""
    return iter(slots_between(cron, zone, after, until)) if until > after else iter(())


@lru_cache(maxsize=10_000)
def parse_problem(cron: str, zone: str) -> str:
    """Return why this machine cannot parse the schedule, or "".

    The schedule was validated on admission, but this machine may not know its time zone.
    """
    return "; ".join(f"{each.path}: {each.message}" for each in problems(cron, zone))
