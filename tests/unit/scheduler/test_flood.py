"""A flood of new LRPs waits in a queue, behind repairs and the LRPs of other domains."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.scheduler import auctioneer, term
from diegod.scheduler.core.auction import claim_window
from diegod.scheduler.core.convergence import held_placements
from diegod.scheduler.core.convergence.new_lrps import NewLrpQueue
from diegod.scheduler.core.decision import process_key
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.v1.definition_pb2 import UpdatePolicy
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp, Rollout
from tests.unit.scheduler.test_brain import play


@pytest.fixture(autouse=True)
def _small_batches(monkeypatch):
    monkeypatch.setattr(auctioneer, "_BATCH_MIN", 1)
    monkeypatch.setattr(auctioneer, "_BATCH_PER_CELL", 0)
    monkeypatch.setattr(claim_window, "UNCLAIMED_MAX", 1)


def test_new_lrps_are_admitted_by_priority_and_then_round_robin_by_domain():
    rows = [
        DesiredLrp(process_guid=g, domain=g[0], instances=2) for g in ("a1", "a2", "a3", "b1", "c1")
    ]
    rows[-1].needs.priority = 99
    snapshot, queue = ClusterSnapshot(), NewLrpQueue()
    keys = snapshot.apply_changes(Change(desired_lrp=row) for row in rows).keys
    assert [*queue.without_new(snapshot, [*keys, process_key("gone")])] == [process_key("gone")]
    batches = [[key.guid for key in queue.admit(snapshot, limit, 0)] for limit in (0, 4, 9)]
    assert batches == [["c1"], ["a1", "b1"], ["a2", "a3"]]


def test_many_new_lrps_neither_delay_a_repair_nor_fail_while_queued():
    async def scenario(cluster):
        board = cluster.board
        cluster.actors.cell("cell-1")
        cluster.start()
        cluster.actors.lrp("web", 1)
        await cluster.until(cluster.runs("web", 1), 5)
        for name in ("cell-2", "cell-3", "cell-4"):
            cluster.actors.cell(name)
        update = UpdatePolicy(progress_deadline_ms=15_000, min_healthy_ms=1000)
        for number in range(25):
            cluster.actors.lrp(f"new-{number:02}", 1, update=update)
        await cluster.stays(lambda: len(board.all(ActualLrp)) < 8, 2)
        board.do("bbs/bbs-1", expire_cell=c.ExpireCell(cell_id="cell-1", incarnation=1))
        await cluster.until(lambda: board.instances("web")[0].cell_id != "cell-1", 8)
        assert not board.instances("new-24")
        rows = lambda: board.all(DesiredLrp)  # noqa: E731
        await cluster.until(lambda: all(r.rollout.state == Rollout.DONE for r in rows()), 60)

    play(scenario, cell_poll_s=1.0)


def test_small_lrp_is_placed_during_a_large_one_without_taking_its_reserved_capacity(monkeypatch):
    monkeypatch.setattr(auctioneer, "_BATCH_MIN", 100)
    monkeypatch.setattr(held_placements, "IMMEDIATE_MAX", 5)
    monkeypatch.setattr(term, "_COMMANDS_MAX", 1)

    async def scenario(cluster):
        cluster.actors.cell("cell-1")
        cell = cluster.board.cell("cell-1")
        cell.capacity.containers = 31
        cluster.board.do("cell/cell-1", register_cell=c.RegisterCell(cell=cell))
        cluster.actors.lrp("large", 30)
        cluster.start()
        await cluster.until(lambda: any(row.cell_id for row in cluster.board.all(ActualLrp)), 5)
        cluster.actors.lrp("small", 2)
        await cluster.until(lambda: any(r.cell_id for r in cluster.board.instances("small")), 15)
        assert not cluster.runs("large", 30)()
        await cluster.until(cluster.runs("large", 30), 40)
        assert [row.cell_id for row in cluster.board.instances("small")] == ["cell-1", ""]

    play(scenario, cell_poll_s=1.0)


def test_unclaimed_placements_delay_further_placements_but_do_not_stop_them():
    async def scenario(cluster):
        def placed():
            return sum(bool(row.placed_cell_id) for row in cluster.board.all(ActualLrp))

        cluster.cells_run = False
        cluster.actors.cell("cell-1")
        cluster.start()
        cluster.actors.lrp("web", 2)
        await cluster.stays(lambda: placed() <= 1, claim_window.COUNTED_S - 1)
        await cluster.until(lambda: placed() == 2, 3)

    play(scenario)
