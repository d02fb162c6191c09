"""Instances with volumes run where their data is, wait for that cell, and never run twice."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.v1.record_pb2 import Cell, Volume, VolumeUse
from tests.unit.scheduler.core.worlds import BrainWorld, a_world

DRAINED_S = 600


@pytest.fixture
def world() -> BrainWorld:
    """An LRP of two instances, of which each has data on the cell where it runs."""
    world = a_world(cells=3, instances=0)
    volume = Volume(name="data", domain="default", size_mb=9)
    world.board.do("user/alice", create_volume=c.CreateVolume(volume=volume))
    use = VolumeUse(volume="data", per_instance=True, written=True, domain="default")
    world.actors.lrp("db", 2, volumes=[use])
    world.settle_in_time()
    for index in (0, 1):
        cell_id = world.instance("db", index).cell_id
        begin = c.UseVolume(name="data", index=index, work_domain="default", folder_id=f"f{index}")
        world.board.do(f"cell/{cell_id}", use_volume=begin)
    return world


def test_instance_waits_while_its_volumes_cell_is_missing(world: BrainWorld) -> None:
    before = world.instance("db", 0)
    world.actors.lose(before.cell_id)
    world.settle()
    waiting = world.instance("db", 0)
    assert not waiting.placed_cell_id
    assert waiting.placement_error == (
        f"0/2 cells available: 2 without volume data (it is on {before.cell_id}, which is missing)"
    )
    cell = world.board.cell(before.cell_id)
    assert cell is not None
    register = c.RegisterCell(cell=Cell(cell_id=cell.cell_id, capacity=cell.capacity))
    register.cell.rootfs_providers.extend(cell.rootfs_providers)
    world.board.do(f"cell/{cell.cell_id}", register_cell=register)
    world.settle()
    assert world.instance("db", 0).instance_guid == before.instance_guid, "it ran all the while"


def test_instance_waits_until_its_removed_volume_is_recreated(world: BrainWorld) -> None:
    before = world.instance("db", 0)
    world.actors.lose(before.cell_id, world.instance("db", 1).cell_id)
    world.board.do("user/alice", remove_volume=c.RemoveVolume(name="data", accept_loss=True))
    for cell_id in (before.cell_id, world.instance("db", 1).cell_id):
        world.actors.control_cell("ACCEPT_LOSS", cell_id)
    world.settle()
    assert (
        "it does not exist; create it with diegod volume create"
        in world.instance("db", 0).placement_error
    )
    volume = Volume(name="data", domain="default", size_mb=9)
    world.board.do("user/alice", create_volume=c.CreateVolume(volume=volume))
    world.settle()
    assert world.instance("db", 0).cell_id not in ("", before.cell_id)


def test_update_stops_the_old_instance_first_and_stays_on_its_cell(world: BrainWorld) -> None:
    where = world.instance("db", 0).cell_id
    world.actors.lrp("db", 2, "v2", volumes=world.board.desired_lrp("db").needs.volumes)
    for _ in range(20):
        world.converge()
        world.auction()
        assert len(world.states("db")) <= 2, "never two of one index"
        world.actors.run_cells()
        world.wait(10)
    rows = [world.instance("db", index) for index in (0, 1)]
    assert rows[0].cell_id == where
    assert len({row.definition_revision for row in rows}) == 1


def test_drain_leaves_an_instance_with_data_until_the_deadline(world: BrainWorld) -> None:
    cell_id = world.instance("db", 0).cell_id
    world.actors.control_cell("DRAIN", cell_id, DRAINED_S)
    world.settle()
    assert world.instance("db", 0).cell_id == cell_id
    world.wait(DRAINED_S + 1)
    world.settle()
    assert not world.instance("db", 0).cell_id


def test_an_lrp_that_only_reads_its_volume_is_updated(world: BrainWorld) -> None:
    reads = [VolumeUse(volume="data", domain="default")]
    world.actors.lrp("site", 1, volumes=reads)
    world.settle_in_time()
    before = world.instance("site", 0)
    world.actors.lrp("site", 1, "v2", volumes=reads)
    for _ in range(10):
        world.converge()
        world.auction()
        world.actors.run_cells()
        world.wait(10)
    assert len(world.states("site")) == 1
    assert world.instance("site", 0).definition_revision > before.definition_revision


def test_new_instance_does_not_take_the_cell_of_a_restarting_instance() -> None:
    """With `max_per_cell`, the instance whose data is on that cell could never start again."""
    world = a_world(cells=1, instances=0)
    volume = Volume(name="data", domain="default", size_mb=9)
    world.board.do("user/alice", create_volume=c.CreateVolume(volume=volume))
    use = VolumeUse(volume="data", per_instance=True, written=True, domain="default")
    world.actors.lrp("db", 2, volumes=[use], max_per_cell=1)
    world.settle()
    begin = c.UseVolume(name="data", index=0, work_domain="default", folder_id="f0")
    world.board.do("cell/cell-1", use_volume=begin)
    world.actors.crash(world.instance("db", 0))
    world.auction()
    assert not world.instance("db", 1).placed_cell_id
    world.settle()
    assert world.states("db") == ["0 RUNNING cell-1", "1 UNCLAIMED"]
