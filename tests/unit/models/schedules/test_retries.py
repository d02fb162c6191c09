"""Which tasks of a failed slot are retried, and when."""

import pytest

from diegod.models.limits import DAY_MS
from diegod.models.schedules.retries import next_retry_at, pause_ms, tasks_to_retry
from diegod.models.timestamps import stamp
from diegod.models.validation import admission
from diegod.v1.record_pb2 import Task, TaskSchedule
from tests.unit.models.samples import a_schedule

SCHEDULE = TaskSchedule(retries=3, retries_left=2, last_retry=1, retry_backoff_ms=60_000)


def ended(guid: str, at_s: int = 0, **fields: object) -> Task:
    fields = {"state": Task.COMPLETED, "failed": True} | fields
    return Task(task_guid=guid, completed_at=stamp(at_s * 10**9), **fields)  # type: ignore[arg-type]


FAILED, DONE = ended("failed"), ended("done", failed=False)


@pytest.mark.parametrize(
    ("tasks", "again"),
    [
        ([FAILED], ["failed"]),
        ([DONE], []),
        ([FAILED, DONE], ["failed"]),
        ([FAILED, ended("for want of it", failure=Task.DEPENDENCY)], ["failed", "for want of it"]),
        ([ended("unknown", outcome_unknown=True, failure=Task.CELL_LOST)], ["unknown"]),
        ([ended("told", state=Task.RESOLVING)], ["told"]),
        ([FAILED, ended("x", failure=Task.CANCELLED)], []),
        ([FAILED, Task(state=Task.RUNNING)], []),
        ([FAILED, Task(state=Task.PENDING)], []),
        ([FAILED, None], []),
        ([], []),
    ],
)
def test_failed_tasks_are_retried_once_the_whole_slot_has_finished(
    tasks: list[Task | None], again: list[str]
) -> None:
    assert tasks_to_retry(SCHEDULE, tasks) == again
    assert (next_retry_at(SCHEDULE, tasks) is not None) == bool(again)
    assert tasks_to_retry(TaskSchedule(retries=3), tasks) == []


def test_retry_delay_starts_at_the_last_completion_and_doubles() -> None:
    assert next_retry_at(SCHEDULE, [ended("a", 100), ended("b", 30)]) == 100 + 120
    assert [pause_ms(60_000, number) for number in (1, 2, 3)] == [60_000, 120_000, 240_000]
    assert pause_ms(DAY_MS, 10) == pause_ms(DAY_MS // 2, 3) == DAY_MS
    assert pause_ms(0, 5) == 0


@pytest.mark.parametrize(
    ("fields", "faults"),
    [
        ({"retries": 3}, {}),
        ({"retries": 10, "retry_backoff_ms": 0}, {}),
        ({"retry_backoff_ms": 5}, {"retry_backoff_ms": "requires retries"}),
        ({"retries": 1, "cron": ""}, {"retries": "requires cron"}),
        (
            {"retries": 11, "retry_backoff_ms": DAY_MS + 1, "max_running": 2},
            {"max_running": "allow_overlap", "retries": "10", "retry_backoff_ms": "86400000"},
        ),
        (
            {"retries": 10, "retry_backoff_ms": DAY_MS},  # ten days; a record is kept for seven
            {"task.retention_ms": "must be at least 864000000"},
        ),
    ],
)
def test_all_retry_problems_are_reported_together(
    fields: dict[str, object], faults: dict[str, str]
) -> None:
    found = {each.path: each.message for each in admission.problems(a_schedule(**fields))}
    assert list(found) == list(faults)
    assert all(part in found[path] for path, part in faults.items())


def test_retention_must_cover_all_retry_delays() -> None:
    schedule = a_schedule(retries=2)
    schedule.task.retention_ms = 179_999
    assert [each.path for each in admission.problems(schedule)] == ["task.retention_ms"]
    schedule.task.retention_ms = 180_000
    assert admission.problems(schedule) == []


def test_retry_backoff_is_filled_in_only_with_retries() -> None:
    """A document that predates retries must not count as changed when it is applied again."""
    without, with_retries = a_schedule(), a_schedule(retries=1)
    for each in (without, with_retries):
        admission.fill_defaults(each)
        assert admission.problems(each) == []
    assert not without.HasField("retry_backoff_ms")
    assert with_retries.retry_backoff_ms == 60_000
    row = admission.schedule_row(with_retries)
    assert (row.retries, row.retry_backoff_ms) == (1, 60_000)


def test_retries_lower_the_maximum_length_of_step_names() -> None:
    schedule = a_schedule(name="n" * 90)
    schedule.ClearField("task")
    schedule.steps.add(name="s" * 15).task.CopyFrom(a_schedule().task)
    assert admission.problems(schedule) == []
    schedule.retries = 1
    [problem] = admission.problems(schedule)
    assert (problem.path, "at most 12 bytes" in problem.message) == ("steps[0].name", True)
