"""Detection of crash loops, missing instances and failed schedules."""

import pytest

from diegod.scheduler.core.alerts.alerting import find_problems
from diegod.scheduler.core.alerts.problems import (
    RECOVERED_AFTER_S,
    LastRunOutcome,
    is_looping,
    last_run_outcome,
    missing_instances,
    why_failed,
)
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Task, TaskSchedule
from tests.unit.scheduler.core.rows import NOW, a_snapshot, a_task, an_instance, an_lrp, at


@pytest.mark.parametrize(
    ("crashes", "state", "for_s", "expected"),
    [
        (2, ActualLrp.CRASHED, 0, False),
        (3, ActualLrp.CRASHED, 0, True),
        (9, ActualLrp.RUNNING, 1, True),  # it may crash again in a moment
        (9, ActualLrp.RUNNING, RECOVERED_AFTER_S, False),
        (200, ActualLrp.CRASHED, 86_400, True),
    ],
)
def test_crash_loop_ends_after_a_long_enough_run(
    crashes: int, state: ActualLrp.State, for_s: float, expected: bool
) -> None:
    row = an_instance("web", state=state, crash_count=crashes, since=at(NOW - for_s))
    assert is_looping(row, NOW) is expected


def test_missing_instances_are_counted_for_replicated_stopped_and_global_lrps() -> None:
    assert missing_instances(an_lrp("web", 3), rows=3, running=1, has_ready=True) == 2
    assert missing_instances(an_lrp("web", 3), rows=5, running=5, has_ready=True) == 0
    assert missing_instances(an_lrp("web", 3, stopped=True), rows=0, running=0, has_ready=True) == 0
    everywhere = an_lrp("logs", 1, mode=LrpDefinition.GLOBAL)
    assert missing_instances(everywhere, rows=4, running=3, has_ready=True) == 1


@pytest.mark.parametrize(
    ("task", "retries_left", "expected"),
    [
        ({"state": Task.RUNNING}, 0, LastRunOutcome.UNKNOWN),
        ({"state": Task.COMPLETED}, 0, LastRunOutcome.SUCCEEDED),
        ({"state": Task.COMPLETED, "failed": True}, 0, LastRunOutcome.FAILED),
        ({"state": Task.RESOLVING, "failed": True}, 0, LastRunOutcome.FAILED),
        (
            {"state": Task.COMPLETED, "failed": True},
            1,
            LastRunOutcome.UNKNOWN,
        ),  # a retry is pending
    ],
)
def test_schedule_outcome_follows_its_last_task_and_retries(
    task: dict[str, object], retries_left: int, expected: LastRunOutcome
) -> None:
    schedule = TaskSchedule(name="nightly", last_task_guid="n1", retries_left=retries_left)
    row = a_task("n1", completed_at=at(NOW - 5), failure_reason="exit status 1", **task)  # type: ignore[arg-type]
    outcome, ended_at = last_run_outcome(a_snapshot(schedule, row), schedule)
    assert outcome is expected
    assert ended_at == (0 if task["state"] == Task.RUNNING else NOW - 5)


def test_schedule_failure_reason_comes_from_the_first_failed_step() -> None:
    schedule = TaskSchedule(name="nightly", last_task_guids=["a", "b", "gone"])
    ended = {"state": Task.COMPLETED, "completed_at": at(NOW)}
    rows = a_task("a", **ended), a_task("b", failed=True, failure_reason="no disk", **ended)  # type: ignore[arg-type]
    assert why_failed(a_snapshot(schedule, *rows), schedule) == "no disk"


@pytest.mark.parametrize(
    ("cron", "skipped_after_s", "state", "is_hung"),
    [
        ("* * * * *", 120, Task.RUNNING, False),
        ("* * * * *", 180, Task.RUNNING, True),
        ("* * * * *", 180, Task.PENDING, True),
        ("* * * * *", 180, Task.COMPLETED, False),
        ("*/10 * * * *", 1200, Task.RUNNING, False),
        ("@hourly", 3600, Task.RUNNING, True),
        ("@hourly", -3600, Task.RUNNING, False),
    ],
)
def test_a_run_that_blocks_its_schedule_causes_an_alert(cron, skipped_after_s, state, is_hung):
    slot = NOW // 3600 * 3600
    skipped = at(slot + skipped_after_s)
    schedule = TaskSchedule(name="job", cron=cron, last_task_guid="n1", last_skipped_slot=skipped)
    snapshot = a_snapshot(
        schedule, a_task("n1", state=state, slot=at(slot), created_at=at(slot + 1))
    )
    assert (("DiegodScheduleHung", "job") in find_problems(snapshot, NOW, [])) == is_hung


def test_lrp_with_only_standbys_counts_as_missing_one_instance() -> None:
    lrp = an_lrp("db", 2)
    assert missing_instances(lrp, rows=2, running=2, has_ready=False) == 0
    lrp.update.allow_standbys = True
    assert missing_instances(lrp, rows=2, running=2, has_ready=True) == 0
    assert missing_instances(lrp, rows=2, running=2, has_ready=False) == 1
