"""Volume directories on a cell, with agent crashes at any step and with lost data."""

import shlex
import shutil
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TypeVar

import pytest

from diegod.cellruntime.core.keys import InstanceKey
from diegod.cellruntime.core.work import ContainerWork
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.contracts.backend import BackendError
from diegod.models.errors import DomainError, Reason
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import ListVolumesReply, VolumeStatus
from diegod.world import RandomIds
from tests.unit.models.samples import an_lrp

T = TypeVar("T")


async def at_once(function: Callable[[], T]) -> T:
    return function()


class Records:
    """A fake BBS with the record of one volume."""

    def __init__(self) -> None:
        self.volume = Volume(name="data", domain="default", volume_id=7)
        self.dies_at = ""
        self.absent_cells: Sequence[str] = ()

    async def statuses(self) -> Sequence[VolumeStatus]:
        return [VolumeStatus(volume=self.volume, absent_cells=self.absent_cells)]

    async def use(
        self,
        name: str,
        index: int,
        work_domain: str,
        folder_id: str,
        *,
        lost: bool = False,
        begun: bool = False,
    ) -> Volume:
        assert (name, work_domain) == ("data", "default")
        known = [folder for folder in self.volume.folders if folder.index == index]
        for folder in known if folder_id else ():
            folder.lost = lost
        if folder_id and not known:
            self.volume.folders.add(index=index, folder_id=folder_id)
        if folder_id and self.dies_at == "begin":
            raise DomainError(Reason.UNKNOWN_OUTCOME, "no answer")
        return self.volume

    async def listing(self) -> ListVolumesReply:
        return ListVolumesReply(volumes=[VolumeStatus(volume=each) for each in await self.list()])

    async def list(self) -> list[Volume]:
        return [self.volume]

    async def report_removed(self, name: str, folder_id: str) -> None:
        left = [folder for folder in self.volume.folders if folder.folder_id != folder_id]
        del self.volume.folders[:]
        self.volume.folders.extend(left)


class World:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.records = Records()

    @property
    def agent(self) -> CellVolumes:
        """A new agent on each access, so that only the state on disk persists."""
        return CellVolumes(self.folder, self.records, RandomIds(), at_once)

    async def start(self, index: int = 0) -> Path:
        """Set up the volume like the executor, and create a new directory like a backend."""
        mounts = [{"path": "/d", "volume": "data", "per_instance": True}]
        definition = an_lrp(domain="default", volume_mounts=mounts)
        given = await self.agent.provide(
            ContainerWork(InstanceKey("db", index, "guid"), definition)
        )
        folder = given["/d"]
        if folder.is_new:
            folder.path.mkdir(exist_ok=True)
        await self.agent.begin(given)
        return folder.path


@pytest.fixture
def world(tmp_path: Path) -> World:
    return World(tmp_path / "volumes")


async def test_each_index_has_its_own_stable_directory(world: World) -> None:
    first = await world.start()
    (first / "row").touch()
    assert await world.start() == first
    assert (first / "row").exists()
    assert await world.start(index=1) != first


async def test_a_lost_reply_does_not_create_a_second_directory(world: World) -> None:
    """The BBS has recorded the directory, but no container has started."""
    world.records.dies_at = "begin"
    with pytest.raises(BackendError, match="no answer"):
        await world.start()
    world.records.dies_at = ""
    await world.start()
    assert len(list(world.folder.iterdir())) == 1


@pytest.mark.parametrize("lost", ["data", "volume.json", "", "all"])
async def test_a_lost_directory_is_never_replaced_by_an_empty_one(world: World, lost: str) -> None:
    folder = (await world.start()).parent
    gone = world.folder if lost == "all" else folder / lost
    gone.unlink() if gone.is_file() else shutil.rmtree(gone)
    for _ in range(2):
        with pytest.raises(BackendError, match="the data of volume data is missing"):
            await world.start()
    assert world.records.volume.folders[0].lost


async def test_a_volume_works_again_once_its_missing_disk_is_mounted(world: World) -> None:
    first = await world.start()
    elsewhere = world.folder.rename(world.folder.with_name("elsewhere"))
    with pytest.raises(BackendError, match="is missing"):
        await world.start()
    elsewhere.rename(world.folder)
    assert await world.start() == first
    assert not world.records.volume.folders[0].lost


async def test_a_removed_volume_is_deleted_once_no_container_uses_it(world: World) -> None:
    first = await world.start()
    await world.agent.clean_up(())
    assert first.exists()
    world.records.volume.removing = True
    await world.agent.clean_up({"data"})
    assert first.exists(), "a container has it"
    await world.agent.clean_up(())
    assert not list(world.folder.iterdir())
    assert not world.records.volume.folders


async def test_existing_directories_are_reported_to_a_restored_bbs(world: World) -> None:
    first = await world.start()
    del world.records.volume.folders[:]
    await world.agent.clean_up(())
    assert world.records.volume.folders == [VolumeFolder(folder_id=first.parent.name)]
    del world.records.volume.folders[:]
    assert await world.start() == first, "also when it is asked before it has told"


async def test_data_of_another_volume_with_the_same_name_is_retained(world: World) -> None:
    first = await world.start()
    world.records.volume = Volume(name="data", domain="default", volume_id=8, removing=True)
    await world.agent.clean_up(())
    assert first.exists()
    world.records.volume.removing = False
    assert await world.start() != first


async def test_no_instance_starts_on_a_half_restored_volume(world: World) -> None:
    data = await world.start()
    (data / ".restoring/staging").mkdir(parents=True)
    await world.start()
    (data / ".restoring/staging").rename(data / ".restoring/ready")
    with pytest.raises(BackendError, match="only partly restored: run diegod volume restore data"):
        await world.start()


async def test_the_source_of_a_move_stays_while_the_target_is_missing_or_lost(world: World) -> None:
    """The source cell was down when the move finished."""
    data = await world.start()
    [folder] = world.records.volume.folders
    await world.agent.set_sent(folder.folder_id, is_sent=True)
    folder.CopyFrom(VolumeFolder(cell_id="c2", folder_id="copy", copied_from=folder.folder_id))
    world.records.absent_cells = ["c2"]
    await world.agent.clean_up([])
    assert data.exists()
    world.records.absent_cells = []
    await world.agent.clean_up([])
    assert not data.exists()


async def test_the_source_of_a_move_stays_if_a_container_has_used_it_since(world: World) -> None:
    """The BBS was restored twice, or the target's disk has an old copy."""
    data = await world.start()
    [folder] = world.records.volume.folders
    await world.agent.set_sent(folder.folder_id, is_sent=True)
    await world.start()
    folder.CopyFrom(VolumeFolder(cell_id="c2", folder_id="copy", copied_from=folder.folder_id))
    agent = world.agent
    await agent.clean_up([])
    assert data.exists()
    [alarm] = agent.alarms()
    subprocess.run(shlex.split(alarm.command), check=True)
    await agent.clean_up([])
    assert (data.exists(), [*agent.alarms()]) == (False, [])


async def test_a_cell_that_returns_during_a_removal_retains_data_declared_lost(
    world: World,
) -> None:
    """`--accept-loss` dropped this cell's directory. Another cell has yet to delete its own."""
    data = await world.start()
    world.records.volume.removing = True
    world.records.volume.folders[0].CopyFrom(VolumeFolder(index=1, cell_id="c2", folder_id="f2"))
    await world.agent.clean_up(())
    assert data.exists()


@pytest.mark.parametrize("replaced_first", [False, True])
async def test_a_directory_declared_lost_is_retained_but_not_reused(
    world: World, replaced_first: bool
) -> None:
    old, volume = await world.start(), world.records.volume
    del volume.folders[:]
    volume.given_up_indexes.append(0)
    if not replaced_first:
        await world.agent.clean_up(())
    new = await world.start()
    assert new != old
    volume.removing = True
    await world.agent.clean_up(())
    assert (old.exists(), new.exists()) == (True, False)
