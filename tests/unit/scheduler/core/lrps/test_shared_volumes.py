"""Instances with shared volumes leave a lost or drained cell, and never run twice."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.v1.record_pb2 import Cell, Volume, VolumeDriver, VolumeUse
from tests.unit.scheduler.core.worlds import BrainWorld, a_world

CELLS = ("cell-1", "cell-2", "cell-3")


def register(world: BrainWorld, cell_id: str, *drivers: VolumeDriver) -> None:
    cell = world.board.cell(cell_id)
    assert cell is not None
    register = c.RegisterCell(
        cell=Cell(
            cell_id=cell_id,
            capacity=cell.capacity,
            rootfs_providers=cell.rootfs_providers,
            volume_drivers=drivers,
        )
    )
    world.board.do(f"cell/{cell_id}", register_cell=register)


@pytest.fixture
def world() -> BrainWorld:
    """A world with one instance, whose volume the first two of three cells can mount."""
    world = a_world(cells=3, instances=0)
    for cell_id in CELLS[:2]:
        register(world, cell_id, VolumeDriver(name="nfs", shared=True))
    volume = Volume(name="data", domain="default", size_mb=9, driver="nfs", shared=True)
    world.board.do("user/alice", create_volume=c.CreateVolume(volume=volume))
    use = VolumeUse(volume="data", written=True, domain="default")
    world.actors.lrp("db", 1, volumes=[use])
    world.settle_in_time()
    begin = c.UseVolume(name="data", work_domain="default", folder_id="f", begun=True)
    world.board.do(f"cell/{world.instance('db', 0).cell_id}", use_volume=begin)
    return world


def test_instance_moves_when_its_cell_is_lost(world: BrainWorld) -> None:
    before = world.instance("db", 0).cell_id
    assert before in CELLS[:2]
    world.actors.lose(before)
    world.settle()
    [other] = {*CELLS[:2]} - {before}
    assert world.instance("db", 0).cell_id == other


def test_instance_waits_if_no_cell_has_a_working_driver(world: BrainWorld) -> None:
    broken = VolumeDriver(name="nfs", shared=True, problem="nothing is mounted")
    before = world.instance("db", 0).cell_id
    [other] = {*CELLS[:2]} - {before}
    register(world, other, broken)
    world.actors.lose(before)
    world.settle()
    assert world.instance("db", 0).placement_error == (
        "0/2 cells available: 2 without volume data (its driver nfs cannot be used: "
        "nothing is mounted)"
    )


def test_drain_stops_the_old_instance_before_starting_the_new_one(world: BrainWorld) -> None:
    before = world.instance("db", 0).cell_id
    world.actors.control_cell("DRAIN", before, 600)
    for _ in range(20):
        world.converge()
        world.auction()
        assert len(world.states("db")) <= 1, "never two of one index"
        world.actors.run_cells()
        world.wait(1)
    assert world.instance("db", 0).cell_id not in ("", before)


def test_volume_is_tied_to_one_cell_during_creation(world: BrainWorld) -> None:
    """Any other cell would be rejected, and tasks have few placement attempts."""
    world.actors.lrp("more", 3, volumes=[VolumeUse(volume="new", domain="default")])
    volume = Volume(name="new", domain="default", size_mb=9, driver="nfs", shared=True)
    world.board.do("user/alice", create_volume=c.CreateVolume(volume=volume))
    use = c.UseVolume(name="new", work_domain="default", folder_id="g")
    world.board.do("cell/cell-2", use_volume=use)
    world.settle()
    assert {world.instance("more", index).cell_id for index in range(3)} == {"cell-2"}
    world.actors.lose("cell-2")
    world.settle()
    assert {world.instance("more", index).cell_id for index in range(3)} == {"cell-1"}
