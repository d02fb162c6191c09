"""A run that blocks its schedule is reported after three skipped runs, or after an hour."""

import pytest

from diegod.models.schedules.hung_runs import hung_task
from diegod.v1.record_pb2 import Task, TaskSchedule
from tests.unit.scheduler.core.rows import NOW, a_task, at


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
def test_a_run_that_blocks_its_schedule_is_hung(cron, skipped_after_s, state, is_hung):
    slot = NOW // 3600 * 3600
    schedule = TaskSchedule(name="job", cron=cron, last_skipped_slot=at(slot + skipped_after_s))
    task = a_task("n1", state=state, slot=at(slot), created_at=at(slot + 1))
    assert (hung_task(schedule, [task]) is not None) == is_hung
