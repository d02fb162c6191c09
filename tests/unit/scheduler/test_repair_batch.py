"""The repairs of many LRPs share a write, and none waits long for the others."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.scheduler.core.convergence.repair_batch import RepairBatch
from diegod.scheduler.core.decision import Decision, process_key, task_key
from diegod.scheduler.pace import Pace
from diegod.v1.record_pb2 import ActualLrp
from tests.unit.scheduler.test_brain import play

REPAIR = Decision(c.CreateInstance(process_guid="web"), "", process_key("web"))
EXTENSION = Decision(c.ExtendArray(task_guid="array"), "", task_key("array"))


@pytest.mark.parametrize(("write_s", "wait_s"), [(0.125, 0.125), (10, 0.5)])
def test_batch_is_delayed_by_the_duration_of_a_write_up_to_a_limit(write_s, wait_s):
    batch = RepairBatch(size=3)
    batch.note_write(write_s)
    batch.add([], 0)
    batch.add([REPAIR], 1)
    batch.add([REPAIR], 1.1)
    assert not batch.is_due(1 + wait_s - 0.01)
    assert batch.is_due(1 + wait_s)


@pytest.mark.parametrize("decisions", [[REPAIR] * 3, [REPAIR, EXTENSION]])
def test_batch_is_sent_at_once_if_it_is_full_or_contains_a_task_repair(decisions):
    batch = RepairBatch(size=3)
    batch.note_write(1)
    batch.add(decisions, 0)
    assert batch.is_due(0)
    assert (batch.take(), batch.take()) == (decisions, [])


def test_lrps_of_a_lost_cell_are_repaired_in_at_most_three_writes(monkeypatch):
    monkeypatch.setattr(Pace, "rows", lambda self: 1)

    async def scenario(cluster):
        def all_run():
            return [row.state for row in cluster.board.all(ActualLrp)] == [ActualLrp.RUNNING] * 20

        def all_moved():
            return all(row.cell_id != "cell-1" for row in cluster.board.all(ActualLrp))

        cluster.actors.cell("cell-1")
        for number in range(20):
            cluster.actors.lrp(f"web-{number}", 1)
        cluster.start(lag_s=0.1)
        await cluster.until(all_run, 30)
        for name in ("cell-2", "cell-3", "cell-4"):
            cluster.actors.cell(name)
        await cluster.stays(all_run, 15)
        calls = cluster.bbs["brain-1"].calls
        calls.clear()
        cluster.board.do("bbs/bbs-1", expire_cell=c.ExpireCell(cell_id="cell-1", incarnation=1))
        await cluster.until(lambda: all_moved() and all_run(), 30)
        assert len(calls) <= 3, "create the replacements, place them, and remove the lost ones"

    play(scenario)
