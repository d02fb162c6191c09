"""Summarizes the outcomes of a task array's elements. Each outcome is stored as one byte."""

from collections.abc import Sequence
from enum import IntEnum

from diegod.models.arrays.indexes import format_indexes, parse_indexes
from diegod.models.lifecycle.dependencies import has_completed
from diegod.v1.record_pb2 import ArrayStatus, Task


class ElementOutcome(IntEnum):
    """The outcome of one element. The numbers are stored, so they must not change."""

    UNFINISHED = 0
    SUCCEEDED = 1
    FAILED = 2
    CANCELLED = 3
    UNKNOWN = 4


def outcome_of(task: Task) -> ElementOutcome:
    if not has_completed(task):
        return ElementOutcome.UNFINISHED
    if task.outcome_unknown:
        return ElementOutcome.UNKNOWN
    if task.failure == Task.CANCELLED:
        return ElementOutcome.CANCELLED
    return ElementOutcome.FAILED if task.failed else ElementOutcome.SUCCEEDED


def update_counts(array: Task, created_outcomes: bytes | bytearray) -> None:
    """Set the element counts in `array.array` from the outcomes of the elements created so far."""
    status, outcomes = array.array, _all_outcomes(array, created_outcomes)
    status.active = created_outcomes.count(ElementOutcome.UNFINISHED)
    status.waiting = outcomes.count(ElementOutcome.UNFINISHED) - status.active
    status.succeeded = outcomes.count(ElementOutcome.SUCCEEDED)
    status.failed = outcomes.count(ElementOutcome.FAILED)
    status.cancelled = outcomes.count(ElementOutcome.CANCELLED)
    status.unknown = outcomes.count(ElementOutcome.UNKNOWN)


def add_index_lists(array: Task, created_outcomes: bytes) -> None:
    """Set the lists of failed, cancelled and unknown indexes. `array.definition` must be set."""
    indexes = parse_indexes(array.definition.array.indexes)
    outcomes = _all_outcomes(array, created_outcomes)

    def indexes_with(outcome: ElementOutcome) -> str:
        pairs = zip(indexes, outcomes, strict=True) if outcome in outcomes else ()
        return format_indexes(index for index, each in pairs if each == outcome)

    array.array.failed_indexes = indexes_with(ElementOutcome.FAILED)
    array.array.cancelled_indexes = indexes_with(ElementOutcome.CANCELLED)
    array.array.unknown_indexes = indexes_with(ElementOutcome.UNKNOWN)


def unsuccessful_indexes(array: Task) -> Sequence[int]:
    """Return the indexes of the elements that failed, were cancelled or have an unknown outcome.

    `array` must come from `tasks.get` or `tasks.wait`, because list and watch replies omit the
    indexes.
    """
    status = array.array
    lists = (status.failed_indexes, status.cancelled_indexes, status.unknown_indexes)
    return parse_indexes(",".join(filter(None, lists))) if any(lists) else ()


def summary_text(status: ArrayStatus) -> str:
    """Return text such as "90 of 100 succeeded, 2 failed, 8 active"."""
    others = ("failed", "cancelled", "unknown", "active", "waiting")
    parts = [f"{status.succeeded} of {status.size} succeeded"]
    parts += [f"{count} {name}" for name in others if (count := getattr(status, name))]
    return ", ".join(parts) + ("; being deleted" if status.removing else "")


def _all_outcomes(array: Task, created_outcomes: bytes | bytearray) -> bytes:
    """Return each element's outcome. An element that was not created has the array's outcome."""
    return bytes(created_outcomes).ljust(array.array.size, bytes([outcome_of(array)]))
