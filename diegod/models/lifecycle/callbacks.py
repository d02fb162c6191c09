"""Completion callbacks of tasks: whether one is pending, and when its next attempt is due.

The brain, which sends callbacks, and `diegod.raftbbs.core.tasks.callbacks`, which records the
attempts, both use this module. The HTTP request and the checks of its address are in
`diegod.scheduler.callbacks`.
"""

from diegod.models.timestamps import nanoseconds
from diegod.v1.record_pb2 import Callback, Task

_MS = 1_000_000
#: After this many doublings, even a delay of 1 ms exceeds every allowed maximum.
_DOUBLINGS_MAX = 40


def is_open(task: Task) -> bool:
    """Return whether the task has a callback that is neither delivered nor abandoned."""
    callback = task.callback
    return task.HasField("callback") and not (callback.delivered or callback.given_up)


def holds_record(task: Task) -> bool:
    """Return whether a pending callback delays the deletion of the task's record.

    Only a callback with a time limit keeps the record beyond its retention period. A callback
    without a time limit is retried until the record is deleted, so it must not delay the deletion.
    """
    return is_open(task) and task.callback.give_up_after_ms != 0


def next_try_ns(callback: Callback, at_ns: int) -> int:
    """Return the time of the next attempt after an attempt failed at `at_ns`.

    `callback.tries` must already count the failed attempt.
    """
    doublings = min(max(callback.tries - 1, 0), _DOUBLINGS_MAX)
    wait_ms = min(callback.max_backoff_ms, callback.backoff_ms << doublings)
    return at_ns + wait_ms * _MS


def is_expired(task: Task, at_ns: int) -> bool:
    """Return whether the callback's `give_up_after_ms` has elapsed since the task completed."""
    after_ms = task.callback.give_up_after_ms
    return after_ms != 0 and at_ns >= nanoseconds(task.completed_at) + after_ms * _MS
