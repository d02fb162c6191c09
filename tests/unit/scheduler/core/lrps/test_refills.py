"""The brain restores a lost volume directory from a backup, on a cell that can run its instance."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.features import CELL_FEATURES
from diegod.scheduler.core.convergence.refills import awaited_refill
from diegod.v1.record_pb2 import Cell, PlacementNeeds, TaskSchedule, Volume, VolumeRefill, VolumeUse
from tests.unit.scheduler.core.worlds import BrainWorld, a_world

USE = VolumeUse(volume="data", per_instance=True, written=True, domain="default")


def join(world: BrainWorld, cell_id: str, memory_mb: int = 4096, features=CELL_FEATURES) -> None:
    capacity = {"memory_mb": memory_mb, "disk_mb": 99_999, "containers": 99}
    cell = Cell(cell_id=cell_id, capacity=capacity, features=sorted(features))
    cell.rootfs_providers.append("preloaded:busybox")
    world.board.do(f"cell/{cell_id}", register_cell=c.RegisterCell(cell=cell))
    world.settle()


def refill(world: BrainWorld) -> VolumeRefill:
    return world.board.volume("data").folders[0].refill


@pytest.fixture
def world() -> BrainWorld:
    world = a_world(cells=0, instances=0)
    for cell_id in "ab":
        join(world, cell_id)
    volume = Volume(name="data", domain="default", size_mb=9)
    world.board.do("user/alice", create_volume=c.CreateVolume(volume=volume))
    for index, cell_id in enumerate("ab"):
        use = c.UseVolume(name="data", index=index, work_domain="default", folder_id=cell_id)
        world.board.do(f"cell/{cell_id}", use_volume=use)
    world.actors.lose("a")
    needs = PlacementNeeds(constraints=["cell != excluded"])
    world.actors.lrp("db", 2, volumes=[USE], max_per_cell=1, more_needs=needs)
    world.board.do("user/alice", recover_volume=c.RecoverVolume(name="data"))
    world.settle()
    return world


def test_volume_restore_waits_for_a_cell_that_can_run_the_instance(world):
    join(world, "excluded")
    join(world, "old", features=())
    assert "no cell meets the placement rules" in world.instance("db", 0).placement_error
    join(world, "small", memory_mb=1)
    assert "free memory" in refill(world).problem
    join(world, "new")
    assert refill(world) == VolumeRefill(cell_id="new", by="user/alice")
    assert "being refilled from a backup on new" in world.instance("db", 0).placement_error


def test_volume_restore_pauses_only_the_backup_schedule_of_its_directory(world):
    def is_paused(rootfs: str, index: int) -> bool:
        schedule = TaskSchedule(task={"needs": {"rootfs_provider": rootfs, "volumes": [USE]}})
        schedule.task.needs.volumes[0].index = index
        return bool(awaited_refill(world.snapshot(), schedule))

    assert is_paused("preloaded:restic", 0)
    assert not is_paused("preloaded:restic", 1)
    assert not is_paused("preloaded:busybox", 0)
