"""Preemption moves as few instances as possible, only if they fit elsewhere, and never a task."""

from dataclasses import replace
from typing import Any

from diegod.internal.v1.command_pb2 import EvacuateInstance
from diegod.scheduler.core.auction.cell_table import CellTable
from diegod.scheduler.core.auction.pending_work import pending_instances
from diegod.scheduler.core.auction.placement_plan import PlacementRejection
from diegod.scheduler.core.rebalancing.preemption import preemption
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.v1.record_pb2 import ActualLrp, PlacementObstacle, Resources, Rollout, Task
from tests.unit.scheduler.core.auction.test_work_queue import Brain, placed
from tests.unit.scheduler.core.auction_inputs import RULES
from tests.unit.scheduler.core.rows import (
    NOW,
    a_cell,
    a_change,
    a_snapshot,
    a_task,
    an_instance,
    an_lrp,
    at,
)


def cell(cell_id: str, memory_mb: int = 1000) -> Any:
    capacity = Resources(memory_mb=memory_mb, disk_mb=100_000, containers=100)
    return a_cell(cell_id, capacity=capacity)


def lrp(guid: str, cell_id: str, memory_mb: int, priority: int = 50) -> list[Any]:
    """Return the rows of an LRP with one running, routable instance."""
    desired, row = an_lrp(guid), an_instance(guid, 0, ActualLrp.RUNNING, cell_id=cell_id)
    desired.rollout.state = Rollout.DONE
    row.routable = True
    for each in (desired, row):
        each.needs.resources.memory_mb = memory_mb
        each.needs.priority = priority
    return [desired, row]


def urgent(memory_mb: int, **fields: Any) -> Task:
    row = a_task("urgent", created_at=at(NOW - 1), **fields)
    row.needs.resources.memory_mb = memory_mb
    row.needs.priority, row.needs.preempt = 80, True
    return row


def movers(snapshot: ClusterSnapshot) -> list[str]:
    (plan,) = Brain(snapshot).round(everything=True)
    assert not plan.placements
    decisions = preemption(snapshot, plan.rejections, RULES, lambda: CellTable.of(snapshot, NOW))
    evacuated = [each.action for each in decisions if isinstance(each.action, EvacuateInstance)]
    assert len(decisions) == 2 * len(evacuated), "each has its replacement"
    assert {each.makes_way_for for each in evacuated} <= {"urgent"}
    return sorted(snapshot.instances[each.instance_guid].process_guid for each in evacuated)


def test_preemption_moves_the_fewest_instances_that_fit_elsewhere() -> None:
    rows = [*lrp("a", "c1", 300), *lrp("b", "c1", 200), *lrp("c", "c1", 400), *lrp("d", "c2", 300)]
    assert movers(a_snapshot(cell("c1"), cell("c2"), urgent(800), *rows)) == ["a", "c"]
    assert movers(a_snapshot(cell("c1"), cell("c2", 900), urgent(650), *rows)) == ["b", "c"]
    rows = [*lrp("a", "c1", 300), *lrp("b", "c1", 200), *lrp("d", "c2", 600)]
    assert movers(a_snapshot(cell("c1"), cell("c2"), urgent(650), *rows)) == ["b"]


def test_no_instance_moves_if_none_fits_elsewhere() -> None:
    rows = [*lrp("a", "c1", 900), *lrp("b", "c2", 900)]
    assert movers(a_snapshot(cell("c1"), cell("c2"), urgent(500), *rows)) == []


def test_equal_priorities_and_tasks_are_never_preempted() -> None:
    equal = [*lrp("a", "c1", 600, priority=80), *lrp("b", "c2", 300, priority=80)]
    assert movers(a_snapshot(cell("c1"), cell("c2"), urgent(800), *equal)) == []
    task = a_task("t", Task.RUNNING, cell_id="c1")
    task.needs.resources.memory_mb = 600
    full = lrp("b", "c2", 600, priority=80)
    assert movers(a_snapshot(cell("c1"), cell("c2"), urgent(800), task, *full)) == []


def test_freed_capacity_is_reserved_for_the_preempting_task() -> None:
    leaving = an_instance("a", 0, ActualLrp.RUNNING, cell_id="c1", makes_way_for="urgent")
    leaving.presence = ActualLrp.EVACUATING
    leaving.needs.resources.memory_mb = 400
    new = an_instance("a", 0, ActualLrp.UNCLAIMED)
    new.instance_guid = "new"
    new.needs.resources.memory_mb = 400
    small = a_task("small", created_at=at(NOW - 99))
    small.needs.resources.memory_mb = 100
    snapshot = a_snapshot(
        cell("c1"), cell("c2", 400), an_lrp("a"), leaving, new, urgent(700), small
    )
    brain = Brain(snapshot)
    (plan,) = brain.round(everything=True)
    assert {each.work_item.title: each.cell_id for each in plan.placements} == {"a/0": "c2"}
    gone = a_change(leaving, 99)
    gone.verb = gone.REMOVED
    snapshot.apply_changes([gone])
    assert placed(brain.round(capacity_grew=True))[0] == "urgent"


def test_no_instance_moves_if_a_filter_fails_after_the_auction() -> None:
    class Failing:
        def admits(self, cells, work):
            raise TimeoutError

    rows = [*lrp("a", "c1", 300), *lrp("b", "c1", 200), *lrp("d", "c2", 600)]
    snapshot = a_snapshot(cell("c1"), cell("c2"), urgent(650), *rows)
    (plan,) = Brain(snapshot).round(everything=True)
    rules = replace(RULES, filters={**RULES.filters, "failing": Failing()})
    assert preemption(snapshot, plan.rejections, rules, lambda: CellTable.of(snapshot, NOW)) == []


def test_task_that_can_never_fit_does_not_block_preemption_for_others() -> None:
    rows = [*lrp("a", "c1", 300), *lrp("b", "c1", 200), *lrp("d", "c2", 600)]
    giant = urgent(50_000)
    giant.task_guid, giant.needs.priority = "giant", 90
    assert movers(a_snapshot(cell("c1"), cell("c2"), giant, urgent(650), *rows)) == ["b"]


def test_preemption_also_frees_cpu() -> None:
    small, rows, task = cell("c1"), lrp("a", "c1", 10), urgent(10)
    small.capacity.cpu_percent = rows[1].needs.resources.cpu_percent = 100
    task.needs.resources.cpu_percent, task.needs.cell_id = 50, "c1"
    assert movers(a_snapshot(small, cell("c2"), task, *rows)) == ["a"]


def test_lrp_at_max_per_cell_does_not_block_preemption_for_an_lrp_of_equal_size() -> None:
    rows = [*lrp("a", "c1", 600), *lrp("full", "c1", 1, 90), *lrp("d", "c2", 400, 90)]
    rows[2].instances = 2
    waiting = [an_instance("full", 1, ActualLrp.UNCLAIMED), urgent(650)]
    waiting[0].needs.CopyFrom(waiting[1].needs)
    snapshot = a_snapshot(cell("c1"), cell("c2"), *rows, *waiting)
    rejections = [
        PlacementRejection(replace(each, work=work), "", PlacementObstacle.NO_ROOM)
        for each in pending_instances(snapshot, "full")
        for guid in ("full", "other")
        for work in [replace(each.work, guid=guid, max_per_cell=1)]
    ]
    evacuate, _ = preemption(snapshot, rejections, RULES, lambda: CellTable.of(snapshot, NOW))
    assert snapshot.instances[evacuate.action.instance_guid].process_guid == "a"
