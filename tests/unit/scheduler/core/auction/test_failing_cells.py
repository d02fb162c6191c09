"""An instance leaves the cells on which it keeps crashing, unless the LRP itself is at fault."""

from diegod.v1.record_pb2 import ActualLrp
from tests.unit.scheduler.core.worlds import BrainWorld


def with_cells(*memories_mb):
    world = BrainWorld()
    for number, memory_mb in enumerate(memories_mb):
        world.actors.cell(f"cell-{number}", memory_mb=memory_mb)
    return world


def crash_on(world, bad_cells, times):
    """Crash the instances on `bad_cells` repeatedly, and return the cells where they end up."""
    for _ in range(times):
        world.settle_in_time()
        for row in world.board.instances("web"):
            if row.state == ActualLrp.RUNNING and row.cell_id in bad_cells:
                world.actors.crash(row)
    world.settle_in_time()
    return sorted(row.cell_id for row in world.board.instances("web"))


def test_instance_that_crashes_on_two_empty_cells_moves_to_a_third_cell():
    world = with_cells(9000, 8000, 1000)
    world.actors.lrp("web", 1)
    assert crash_on(world, {"cell-0", "cell-1"}, 4) == ["cell-2"]


def test_crashing_instance_leaves_a_broken_cell_for_one_that_already_runs_its_lrp():
    world = with_cells(4096, 4096)
    world.actors.lrp("web", 2)
    assert crash_on(world, {"cell-0"}, 4) == ["cell-1", "cell-1"]


def test_crashing_instance_returns_to_its_cell_if_no_other_cell_exists():
    world = with_cells(4096)
    world.actors.lrp("web", 1)
    assert crash_on(world, {"cell-0"}, 8) == ["cell-0"]
    assert len(world.instance("web", 0).crashed_on_cell_ids) == 5


def test_instances_stay_spread_if_all_of_them_crash():
    world = with_cells(4096, 4096, 4096)
    world.actors.lrp("web", 3)
    cells = {"cell-0", "cell-1", "cell-2"}
    for _ in range(6):
        assert crash_on(world, cells, 1) == sorted(cells)


def test_cells_of_earlier_crashes_are_forgotten_after_a_long_run():
    world = with_cells(4096)
    world.actors.lrp("web", 1)
    crash_on(world, {"cell-0"}, 3)
    world.wait(3600)
    crash_on(world, {"cell-0"}, 1)
    assert list(world.instance("web", 0).crashed_on_cell_ids) == ["cell-0"]
