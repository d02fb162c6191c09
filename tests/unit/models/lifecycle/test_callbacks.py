"""When a completion callback is pending or due, and how long it keeps the task's record."""

import pytest

from diegod.models.lifecycle import callbacks
from diegod.v1.record_pb2 import Callback, Task

SECOND = 1_000_000_000


def a_task(**policy: object) -> Task:
    task = Task(task_guid="t1")
    task.callback.MergeFrom(Callback(url="http://ci.example.com", **policy))  # type: ignore[arg-type]
    task.completed_at.seconds = 1000
    return task


def test_task_without_a_url_has_no_pending_callback() -> None:
    task = Task(task_guid="t1")
    assert not callbacks.is_open(task)
    assert not callbacks.holds_record(task)
    assert not task.HasField("callback")


@pytest.mark.parametrize("ended", [{"delivered": True}, {"given_up": True}])
def test_delivered_or_abandoned_callback_is_not_pending(ended: dict[str, bool]) -> None:
    assert callbacks.is_open(a_task())
    assert not callbacks.is_open(a_task(**ended))


def test_only_a_pending_callback_with_a_time_limit_keeps_the_record() -> None:
    assert callbacks.holds_record(a_task(give_up_after_ms=1))
    assert not callbacks.holds_record(a_task(give_up_after_ms=0))
    assert not callbacks.holds_record(a_task(give_up_after_ms=1, delivered=True))


def test_time_limit_is_measured_from_task_completion() -> None:
    task = a_task(give_up_after_ms=5000)
    assert not callbacks.is_expired(task, 1005 * SECOND - 1)
    assert callbacks.is_expired(task, 1005 * SECOND)
    assert not callbacks.is_expired(a_task(), 10**18)


@pytest.mark.parametrize(
    ("tries", "wait_s"), [(0, 1), (1, 1), (2, 2), (5, 16), (9, 60), (10**6, 60)]
)
def test_retry_delay_doubles_up_to_the_maximum(tries: int, wait_s: int) -> None:
    callback = Callback(backoff_ms=1000, max_backoff_ms=60_000, tries=tries)
    assert callbacks.next_try_ns(callback, 7) == 7 + wait_s * SECOND
