"""Schedules with real brains: each slot fires once, even if a brain fails at that moment.

Replicated time starts at 1970-01-12T13:46:40Z, so the first whole minute is 20 s away.
"""

import asyncio

import pytest

from diegod.models.errors import Reason
from diegod.v1.record_pb2 import Task, TaskSchedule
from diegod.v1.task_pb2 import ControlScheduleRequest
from tests.unit.scheduler.test_brain import Cluster, play

FIRST_TICK_S = 20.0


def fired_slots(cluster: Cluster) -> list[str]:
    """Return the time of day of each slot's task, in order of creation."""
    tasks = [change.task for change in cluster.board.history if change.WhichOneof("row") == "task"]
    guids = dict.fromkeys(task.task_guid for task in tasks if task.schedule_name == "report")
    return [guid.removeprefix("report-19700112T") for guid in guids]


def row(cluster: Cluster) -> TaskSchedule:
    found = cluster.board.task_schedule("report")
    assert found is not None
    return found


async def tasks_end(cluster: Cluster) -> None:
    """Complete each task as soon as it runs."""
    while True:
        await asyncio.sleep(0.1)
        for task in cluster.board.all(Task):
            if task.state == Task.RUNNING:
                cluster.actors.complete_task(task.task_guid)


def a_cell_that_works(cluster: Cluster) -> asyncio.Task[None]:
    cluster.actors.cell("cell-1")
    return asyncio.create_task(tasks_end(cluster))


def test_each_slot_creates_its_task_on_time() -> None:
    async def scenario(cluster: Cluster) -> None:
        works = a_cell_that_works(cluster)
        cluster.start()
        cluster.actors.schedule("report", "* * * * *")
        await asyncio.sleep(FIRST_TICK_S - 0.1)
        assert fired_slots(cluster) == []
        await asyncio.sleep(0.3)
        assert fired_slots(cluster) == ["134700Z"]
        await asyncio.sleep(180)
        works.cancel()

    cluster = play(scenario)
    assert fired_slots(cluster) == ["134700Z", "134800Z", "134900Z", "135000Z"]
    assert (row(cluster).fired, row(cluster).skipped, row(cluster).missed) == (4, 0, 0)
    assert row(cluster).last_task_guid == "report-19700112T135000Z"


@pytest.mark.integration
def test_failover_at_the_slot_time_fires_the_slot_once() -> None:
    """The brain is killed just before, at or just after the slot, with or without a response."""
    for early_s in (0.05, 0.012, 0.005, -0.005, -0.015, -0.05):

        async def scenario(cluster: Cluster, early_s: float = early_s) -> None:
            works = a_cell_that_works(cluster)
            cluster.start("brain-1")
            cluster.actors.schedule("report", "* * * * *")
            await asyncio.sleep(FIRST_TICK_S - early_s)
            cluster.kill("brain-1")
            cluster.expire_lock()
            cluster.start("brain-2")
            await asyncio.sleep(10)
            works.cancel()

        cluster = play(scenario)
        assert fired_slots(cluster) == ["134700Z"], early_s
        assert row(cluster).fired == 1


def test_slot_fires_once_while_two_brains_believe_they_hold_the_lock() -> None:
    async def scenario(cluster: Cluster) -> None:
        works = a_cell_that_works(cluster)
        first = cluster.start("brain-1")
        await cluster.until(lambda: first.status().active, 1.0)
        cluster.actors.schedule("report", "* * * * *")
        await asyncio.sleep(FIRST_TICK_S - 5)
        cluster.expire_lock()  # the first one renews only every 3 s
        cluster.start("brain-2")
        await asyncio.sleep(70)
        works.cancel()

    assert fired_slots(play(scenario)) == ["134700Z", "134800Z"]


def test_slot_fires_once_if_the_response_is_lost() -> None:
    async def scenario(cluster: Cluster) -> None:
        works = a_cell_that_works(cluster)
        cluster.start()
        cluster.actors.schedule("report", "* * * * *")
        await asyncio.sleep(FIRST_TICK_S - 1)
        cluster.bbs["brain-1"].submit_fails = Reason.UNKNOWN_OUTCOME
        await asyncio.sleep(3)
        cluster.bbs["brain-1"].submit_fails = None
        await asyncio.sleep(30)
        works.cancel()

    assert fired_slots(play(scenario)) == ["134700Z"]


def test_slots_without_an_active_brain_are_recorded_as_missed() -> None:
    async def scenario(cluster: Cluster) -> None:
        works = a_cell_that_works(cluster)
        cluster.actors.schedule("report", "* * * * *")
        await asyncio.sleep(5 * 60)
        cluster.start()
        await asyncio.sleep(5)
        works.cancel()

    cluster = play(scenario)
    assert fired_slots(cluster) == ["135100Z"]
    assert (row(cluster).fired, row(cluster).missed) == (1, 4)
    assert row(cluster).last_skip_reason == ("4 runs were missed, the last at 1970-01-12T13:50:00Z")
    assert cluster.bbs["brain-1"].actions()[:2] == ["skip_slots", "fire_schedule"]


@pytest.mark.integration
def test_unfinished_task_causes_later_slots_to_be_skipped() -> None:
    async def scenario(cluster: Cluster) -> None:
        cluster.actors.cell("cell-1")
        cluster.start()
        cluster.actors.schedule("report", "* * * * *")
        await asyncio.sleep(FIRST_TICK_S + 130)
        cluster.actors.complete_task("report-19700112T134700Z")
        await asyncio.sleep(60)

    cluster = play(scenario)
    assert fired_slots(cluster) == ["134700Z", "135000Z"]
    assert (row(cluster).fired, row(cluster).skipped, row(cluster).missed) == (2, 2, 0)
    assert row(cluster).last_skip_reason == (
        "task report-19700112T134700Z from an earlier run has not finished"
    )


@pytest.mark.integration
def test_slots_during_a_pause_are_neither_fired_nor_missed() -> None:
    async def scenario(cluster: Cluster) -> None:
        works = a_cell_that_works(cluster)
        cluster.start()
        cluster.actors.schedule("report", "* * * * *")
        cluster.actors.control_schedule("report", ControlScheduleRequest.PAUSE)
        await asyncio.sleep(FIRST_TICK_S + 130)
        cluster.actors.control_schedule("report", ControlScheduleRequest.RESUME)
        await asyncio.sleep(5)
        assert fired_slots(cluster) == []
        await asyncio.sleep(60)
        works.cancel()

    cluster = play(scenario)
    assert fired_slots(cluster) == ["135000Z"]
    assert row(cluster).missed == 0
