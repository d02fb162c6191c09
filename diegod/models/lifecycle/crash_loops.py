"""Decides whether an instance is in a crash loop, whatever its restart policy.

`crash_count` is not enough, because a policy can reset it after a run of a few seconds.
"""

from diegod.models.timestamps import seconds
from diegod.v1.record_pb2 import ActualLrp

#: A crash loop has this many crashes, either consecutively or within `_WITHIN_S`.
LOOPING_FROM = 3
_WITHIN_S = 600.0
#: An instance that has had no crash for this long is no longer in a crash loop.
RECOVERED_AFTER_S = 300.0


def is_looping(row: ActualLrp, now: float) -> bool:
    if row.crash_count >= LOOPING_FROM:
        return row.state != ActualLrp.RUNNING or now - seconds(row.since) < RECOVERED_AFTER_S
    if len(row.crashed_at) < LOOPING_FROM or row.finished:
        return False
    first, last = seconds(row.crashed_at[0]), seconds(row.crashed_at[-1])
    return last - first <= _WITHIN_S and now - last < RECOVERED_AFTER_S


def crashes_of(row: ActualLrp) -> int:
    """Return how often the instance has crashed. A crash before format 8 may not be included."""
    return max(row.crash_count, row.total_crashes)
