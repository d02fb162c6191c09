"""A volume's cell is lost, and the volume is refilled while restores fail and agents crash."""

import asyncio
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.cellruntime.core.keys import InstanceKey, key_of_handle
from diegod.models.backups.volumes import VolumeBackupError
from diegod.raftbbs.api.resources.deleted_data import all_deleted
from diegod.v1 import lrp_pb2, volume_pb2
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import Volume, VolumeFolder
from tests.sim.roles import SimCell
from tests.sim.scenarios.stories import _is_registered, _write
from tests.sim.topology import CellPlan

if TYPE_CHECKING:
    from tests.sim.ring import Ring

_VOLUMES = ("data", "wal")


class RefillStory:
    """The LRP `db` mounts two volumes. Each has a file that names the origin of its data."""

    def __init__(self, ring: "Ring", directory: Path) -> None:
        self.ring, self.cells = ring, ring.cells[:3]
        self.restores = 0
        self.failures_left = 0
        self.can_finish = True
        for cell in ring.cells:
            cell.plan = CellPlan(cell.name, "z1", 1024, 20)
            cell.may_live = cell in self.cells
            cell.volumes_directory = directory / cell.name
            cell.restore_backup = self._restore

    async def _restore(self, volume: Volume, folder: VolumeFolder, scratch: Path) -> Path:
        self.restores += 1
        (files := scratch / "volume").mkdir(parents=True)
        (files / "origin").write_text("partial")
        await asyncio.sleep(3)
        while not self.can_finish:
            await asyncio.sleep(0.01)
        if self.failures_left:
            self.failures_left -= 1
            raise VolumeBackupError("the repository is unreachable")
        (files / "origin").write_text("backup")
        return files

    async def start(self) -> SimCell:
        ring = self.ring
        ring.start()
        await self.expect("the cells register", lambda: all(_is_registered(c) for c in self.cells))
        lrp = LrpDefinition(process_guid="db", rootfs="preloaded:busybox", memory_mb=64)
        lrp.action.run.path, lrp.instances = "/bin/server", 1
        for name in _VOLUMES:
            create = volume_pb2.CreateVolumeRequest(name=name, size_mb=1)
            await _write(ring, "Create", create, "Volume")
            lrp.volume_mounts.add(path=f"/{name}", volume=name)
        await _write(ring, "Desire", lrp_pb2.DesireLrpRequest(definition=lrp), "Lrp")
        await self.expect("db runs", self.serving)
        [home] = self.serving()
        for data in home.volumes_directory.glob("*/data"):
            (data / "origin").write_text("original")
        ring.on_starting = self._check_start
        return home

    def _check_start(self, cell: SimCell, handle: str) -> None:
        is_instance = isinstance(key_of_handle(handle), InstanceKey)
        if is_instance and self.origins(cell) not in (["original"] * 2, ["backup"] * 2):
            self.ring.complain(f"db starts on {cell.name} with the data {self.origins(cell)}")

    async def recover(self) -> None:
        await asyncio.sleep(15)  # the lease expires
        for name in _VOLUMES:
            await _write(self.ring, "Recover", volume_pb2.RecoverVolumeRequest(name=name), "Volume")
        await self.expect("both restores start", lambda: self.restores >= 2)

    async def expect(self, what: str, condition) -> None:
        if not await self.ring.until(lambda: bool(condition()), 120, step_s=0.05):
            self.ring.complain(f"timed out: {what}")

    def directory(self) -> VolumeFolder:
        state = self.ring.members[0].state()
        with state.transaction:
            return state.volume(_VOLUMES[-1]).folders[0]

    def serving(self) -> list[SimCell]:
        names = {row.cell_id for row in self.ring.history.rows.instances.values() if row.routable}
        return [cell for cell in self.cells if cell.name in names]

    def served(self) -> list[str]:
        return [origin for cell in self.serving() for origin in self.origins(cell)]

    def origins(self, cell: SimCell) -> list[str]:
        return [file.read_text() for file in cell.volumes_directory.glob("*/data/origin")]

    def target(self) -> SimCell:
        return next(cell for cell in self.cells if any(cell.volumes_directory.glob("*/refill")))

    def cut_off(self, cell: SimCell) -> None:
        for member in self.ring.members:
            self.ring.network.stall(cell.name, member.name)
            self.ring.network.stall(member.name, cell.name)


def _destroy(cell: SimCell) -> None:
    cell.may_live = False
    cell.lose_machine()
    shutil.rmtree(cell.volumes_directory)


async def refill_survives_faults(ring: "Ring", directory: Path) -> float:
    story = RefillStory(ring, directory)
    _destroy(await story.start())
    story.failures_left = 3
    await story.recover()
    _destroy(story.target())
    await story.expect("another cell restores", lambda: story.restores >= 4)
    for role in (story.target(), *ring.brains):
        role.kill()
        role.start()
    await story.expect("db runs on the backup", lambda: story.served() == ["backup"] * 2)
    return 0.0


async def cell_returns_during_the_refill(ring: "Ring", directory: Path) -> float:
    """The reports of the finished restores are delayed until after the cancellation."""
    story = RefillStory(ring, directory)
    story.cut_off(home := await story.start())
    story.can_finish, original = False, story.directory()
    await story.recover()
    target = story.target()
    await asyncio.sleep(3)
    ring.network.heal()
    for member in ring.members:
        ring.network.stall(target.name, member.name)
    story.can_finish = True
    await story.expect("the refill is cancelled", lambda: not story.directory().HasField("refill"))
    ring.network.heal()
    await asyncio.sleep(20)
    if story.serving() != [home] or story.served() != ["original"] * 2:
        ring.complain(f"db does not continue with its own data: {story.served()}")
    if story.directory() != original:
        ring.complain("a cancelled refill has replaced the directory")
    if any(target.volumes_directory.iterdir()):
        ring.complain("the files of the cancelled refill remain")
    return 0.0


async def cell_returns_after_the_refill(ring: "Ring", directory: Path) -> float:
    """The returning cell's instance still runs, and no brain is available to replace it."""
    story = RefillStory(ring, directory)
    story.cut_off(home := await story.start())
    await story.recover()
    ring.availability.with_replaced_volume = {c.key.guid for c in home.agent.running().values()}
    for brain in ring.brains:
        brain.may_live = False
        brain.kill()
    await asyncio.sleep(5)
    ring.network.heal()
    await story.expect("the old instance stops", lambda: not home.agent.running())
    for brain in ring.brains:
        brain.may_live = True
        brain.start()
    await story.expect("db runs on the backup", lambda: story.served() == ["backup"] * 2)
    await asyncio.sleep(12)
    if story.origins(home) != ["original"] * 2:
        ring.complain("the cell that returned has deleted its files")
    return 0.0


async def replaced_and_removed_files_stay(ring: "Ring", directory: Path) -> float:
    """A restore, a removal and two undeletes, between crashes. Only a purge deletes the files."""
    story = RefillStory(ring, directory)
    home, name = await story.start(), _VOLUMES[-1]
    ring.on_starting = lambda cell, handle: None
    await _write(ring, "Remove", lrp_pb2.RemoveLrpRequest(process_guid="db"), "Lrp")
    await story.expect("db stops", lambda: not ring.history.rows.instances)
    original = story.directory().folder_id

    async def newest_after_crashes() -> int:
        for role in (home, *ring.members):
            role.kill()
            role.start()
        await asyncio.sleep(30)
        if sorted(story.origins(home)) != ["backup", "original", "original"]:
            ring.complain(f"files were deleted before their purge: {story.origins(home)}")
        state = ring.members[0].state()
        with state.transaction:
            return all_deleted(state)[-1].id

    replace = volume_pb2.RecoverVolumeRequest(name=name, refill={"replace": True})
    await _write(ring, "Recover", replace, "Volume")
    await story.expect("the restore ends", lambda: story.directory().folder_id != original)
    await _write(ring, "Remove", volume_pb2.RemoveVolumeRequest(name=name), "Volume")
    for _ in ("the volume", "its replaced directory"):
        undelete = volume_pb2.UndeleteVolumeRequest(deleted_name=name)
        undelete.id = await newest_after_crashes()
        await _write(ring, "Undelete", undelete, "Volume")
    purge = volume_pb2.PurgeDeletedDataRequest(name=name, id=await newest_after_crashes())
    await _write(ring, "Purge", purge, "Volume")
    await story.expect("the purge", lambda: story.origins(home) == ["original"] * 2)
    if story.directory().folder_id != original:
        ring.complain("the undelete has not brought back the original directory")
    return 0.0
