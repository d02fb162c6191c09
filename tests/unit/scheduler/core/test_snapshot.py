"""The incrementally updated snapshot, compared with one that is built from scratch."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.scheduler.core.indexes.keys import CELL, PROCESS, TASK, Key
from diegod.scheduler.core.indexes.occupancy import CellLoad
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Change, PlacementObstacle, Resources, Task
from tests.unit.scheduler.core.worlds import BrainWorld
from tests.unit.scheduler.in_memory_bbs import as_created, needs


def task_change(revision: int, state: int, placed: str = "", cell: str = "") -> Change:
    row = Task(
        task_guid="backup", state=state, placed_cell_id=placed, cell_id=cell, needs=needs(128)
    )
    return Change(revision=revision, verb=Change.CHANGED, task=row)


def test_task_uses_capacity_from_placement_until_completion() -> None:
    snapshot = ClusterSnapshot()
    free, starting = CellLoad(), CellLoad(128, 256, 1, starting=1, tasks=1, pids=1024)
    running = CellLoad(128, 256, 1, starting=0, tasks=1, pids=1024)
    for change, expected in [
        (task_change(1, Task.PENDING), free),
        (task_change(2, Task.PENDING, placed="cell-1"), starting),
        (task_change(3, Task.RUNNING, placed="cell-1", cell="cell-1"), running),
        (task_change(4, Task.COMPLETED, placed="cell-1", cell="cell-1"), free),
    ]:
        snapshot.apply_changes([change])
        assert snapshot.occupancy.load("cell-1") == expected


def test_only_a_completion_reports_freed_capacity() -> None:
    snapshot = ClusterSnapshot()
    grew = [
        snapshot.apply_changes([change]).capacity_grew
        for change in [
            task_change(1, Task.PENDING),
            task_change(2, Task.PENDING, placed="cell-1"),
            task_change(3, Task.RUNNING, placed="cell-1", cell="cell-1"),
            task_change(4, Task.COMPLETED, placed="cell-1", cell="cell-1"),
        ]
    ]
    assert grew == [False, False, False, True]


def test_apply_changes_returns_the_key_of_each_changed_task_lrp_and_cell() -> None:
    world = BrainWorld()
    world.actors.cell("cell-1")
    world.actors.lrp("web")
    world.actors.task("backup")
    touched = ClusterSnapshot().apply_changes(world.board.history)
    assert touched.keys == (Key(CELL, "cell-1"), Key(PROCESS, "web"), Key(TASK, "backup"))


def test_keys_on_returns_the_workloads_of_a_cell() -> None:
    world = BrainWorld()
    world.actors.cell("cell-1")
    world.actors.cell("cell-2")
    world.actors.lrp("web", 4)
    world.actors.task("backup")
    world.settle()
    snapshot = world.snapshot()
    assert Key(PROCESS, "web") in snapshot.occupancy.keys_on("cell-1")
    assert sum(len(snapshot.occupancy.keys_on(c)) for c in ("cell-1", "cell-2")) == 3
    world.actors.remove_lrp("web")
    world.settle()
    keys = snapshot.occupancy.keys_on("cell-1") + snapshot.occupancy.keys_on("cell-2")
    assert keys == [Key(TASK, "backup")]


def test_stopping_containers_count_against_cell_capacity() -> None:
    world = BrainWorld()
    world.actors.cell("cell-1", memory_mb=500, leaving=Resources(memory_mb=300, containers=2))
    world.actors.task("big", memory_mb=300)
    assert [each.obstacle for each in world.auction().rejections] == [PlacementObstacle.NO_ROOM]
    world.actors.cell("cell-1", memory_mb=500)
    assert len(world.auction().placements) == 1


def test_suspect_instance_keeps_its_capacity_on_the_missing_cell() -> None:
    world = BrainWorld()
    world.actors.cell("cell-1")
    world.actors.lrp("web")
    world.settle()
    world.actors.lose("cell-1")
    world.converge()
    assert world.snapshot().occupancy.load("cell-1").containers == 1
    assert world.snapshot().instances_by_cell("web") == ({}, {}, {})


STEPS = st.lists(st.tuples(st.sampled_from("tlcrxsowduamg"), st.integers(0, 2)), max_size=25)


@pytest.mark.integration
@settings(max_examples=100, deadline=None)
@given(STEPS)
def test_incremental_snapshot_equals_a_freshly_loaded_one(
    steps: list[tuple[str, int]],
) -> None:
    world = BrainWorld()
    for step, number in steps:
        _step(world, step, number)
    incremental = world.snapshot()
    fresh = ClusterSnapshot()
    fresh.apply_changes([as_created(row) for row in world.board.rows.values()])
    assert visible(incremental) == visible(fresh)


def visible(snapshot: ClusterSnapshot) -> tuple[object, ...]:
    cells = sorted(snapshot.cells)
    return (
        sorted(snapshot.tasks),
        sorted(snapshot.instances),
        snapshot.processes(),
        sorted(snapshot.pending),
        sorted(snapshot.instance_index.unclaimed),
        [snapshot.occupancy.load(cell) for cell in cells],
        [snapshot.occupancy.keys_on(cell) for cell in cells],
        [snapshot.is_present(cell) for cell in cells],
        snapshot.missing,
        (snapshot.present_count, snapshot.missing_count),
        (sorted(snapshot.steady), sorted(snapshot.everywhere)),
        sorted(snapshot.instance_index.awaiting_freshness("default", snapshot.desired)),
        [snapshot.instance_index.instance_count(p) for p in snapshot.processes()],
        [
            [row.instance_guid for row in snapshot.instance_index.instances_of(p)]
            for p in snapshot.processes()
        ],
    )


def _step(world: BrainWorld, step: str, number: int) -> None:
    match step:
        case "t":
            world.actors.task(f"task-{number}")
        case "l":
            world.actors.lrp(f"web-{number}", number)
        case "c":
            world.actors.cell(f"cell-{number}")
        case "x" if world.board.cell(f"cell-{number}"):
            world.actors.lose(f"cell-{number}")
        case "r" if world.board.desired_lrp(f"web-{number}"):
            world.actors.remove_lrp(f"web-{number}")
        case "s":
            world.converge()
            world.auction()
        case "o":
            world.actors.run_cells()
        case "w":
            world.wait(20)
        case "d" if world.board.cell(f"cell-{number}"):
            world.actors.control_cell("DRAIN", f"cell-{number}")
        case "u" if world.board.cell(f"cell-{number}"):
            world.actors.control_cell("UNCORDON", f"cell-{number}")
        case "a" if not world.snapshot().is_present(f"cell-{number}"):
            if world.board.cell(f"cell-{number}"):
                world.actors.control_cell("ACCEPT_LOSS", f"cell-{number}")
        case "m" if not world.snapshot().is_present(f"cell-{number}"):
            if world.board.cell(f"cell-{number}"):
                world.actors.control_cell("REMOVE", f"cell-{number}")
        case "g":
            world.actors.lrp("agent", mode=LrpDefinition.GLOBAL)


def test_instance_order_does_not_depend_on_arrival_order() -> None:
    rows = [
        ActualLrp(process_guid="web", index=index, instance_guid=guid, presence=presence)
        for index, guid, presence in [(1, "b", 0), (0, "d", 2), (0, "c", 0), (1, "a", 2)]
    ]
    orders = []
    for arrival in (rows, rows[::-1]):
        snapshot = ClusterSnapshot()
        snapshot.apply_changes([Change(verb=Change.CREATED, actual_lrp=row) for row in arrival])
        orders.append([row.instance_guid for row in snapshot.instance_index.instances_of("web")])
    assert orders == [["c", "d", "b", "a"]] * 2


def test_workload_without_a_container_count_uses_one_container() -> None:
    change = task_change(1, Task.PENDING, placed="cell-1")
    change.task.needs.resources.CopyFrom(Resources(memory_mb=1))
    snapshot = ClusterSnapshot()
    snapshot.apply_changes([change])
    assert snapshot.occupancy.load("cell-1").containers == 1
