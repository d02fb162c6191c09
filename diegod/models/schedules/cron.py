"""Validates cron expressions and computes their times. This is the only importer of `cronsim`.

An expression has five fields (minute, hour, day of month, month, day of week) or is a word like
@daily. Daylight saving changes are handled as in Debian's cron. A job with a fixed hour runs once;
if the clock skips its time, it runs at the first minute after the gap. A job that runs hourly or
more often follows elapsed time.

This module reads no clock. `diegod.raftbbs.core.schedules.commands` creates the tasks that are due.
"""

from collections.abc import Iterator
from datetime import UTC, datetime

from diegod.models.errors import Problem
from diegod.models.limits import CRON_BYTES_MAX
from diegod.models.schedules import time_zones

_WORDS = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_FIELDS = 5
#: A fixed start for the search for a first slot, so that validation does not depend on the date.
_ANY_DAY = datetime(2024, 1, 1, tzinfo=UTC)


def problems(expression: str, zone: str) -> list[Problem]:
    """Return the problems of an expression and a zone, for the fields `cron` and `time_zone`."""
    found = [Problem("cron", message) for message in _expression_problems(expression)]
    if zone and (zone_problem := time_zones.problem_of(zone)):
        found.append(Problem("time_zone", zone_problem))
    return found


def slots_between(expression: str, zone: str, after: float, until: float) -> Iterator[float]:
    """Yield the scheduled times in the interval (`after`, `until`], in order and once each.

    The expression and the zone must be valid. An empty zone is UTC.
    """
    from cronsim import CronSim

    zone_info = time_zones.zone_of(zone)
    if zone_info is None:
        raise ValueError(f"unknown time zone {zone!r}")
    last = after
    for due in CronSim(_expand_word(expression), datetime.fromtimestamp(after, zone_info)):
        at = due.timestamp()
        if at > until:
            return
        if at > last:  # times can repeat when daylight saving time ends
            yield at
            last = at


def _expression_problems(expression: str) -> Iterator[str]:
    size = len(expression.encode())
    if size > CRON_BYTES_MAX:
        yield f"is {size} bytes long, at most {CRON_BYTES_MAX} are allowed"
    elif expression.startswith("@"):
        if expression not in _WORDS:
            yield f'"{expression}" is not one of {", ".join(_WORDS)}'
    elif len(expression.split()) != _FIELDS:
        yield f'"{expression}" must have five fields: minute hour day-of-month month day-of-week'
    else:
        yield from _parser_problems(expression)


def _parser_problems(expression: str) -> Iterator[str]:
    from cronsim import CronSim, CronSimError  # imported here, because only schedules need it

    try:
        due = CronSim(expression, _ANY_DAY)
    except CronSimError as error:
        yield f'"{expression}": {str(error).lower()}'
        return
    if next(due, None) is None:
        yield f'"{expression}" never matches any date'


def _expand_word(expression: str) -> str:
    return _WORDS.get(expression, expression)
