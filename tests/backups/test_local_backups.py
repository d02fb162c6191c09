"""A cell's local backups, with a real restic on a small disk. Only the time passes faster."""

import asyncio
import os
import shutil
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from diegod.cellruntime.volumes.backups.local import LocalVolumeBackups
from diegod.cellruntime.volumes.backups.local_space import LocalSpace
from diegod.cellruntime.volumes.backups.private_copies import PrivateCopies
from diegod.cellruntime.volumes.backups.repository import DomainRepositories
from diegod.cellruntime.volumes.backups.service import VolumeBackups
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.cellruntime.volumes.markers import Marker, Markers
from diegod.database_tools.layout import REPORT_NAME
from diegod.internal.v1.volume_backup_pb2 import OpenVolumeRepositoryReply
from diegod.models.backups.thinning import DAY_S, HOUR_S
from diegod.models.backups.volumes import VolumeBackupError
from diegod.models.errors import DomainError
from diegod.status.volume_alarms import local_backup_alarms
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import BackUpVolumeRequest, DeletedData, ListVolumesReply, VolumeStatus
from diegod.world import SystemClock
from tests.backups.restic_files import create_repository, use_cheap_key
from tests.small_disk import ext4

pytestmark = [pytest.mark.long, pytest.mark.root]
MB = 1 << 20


class FastClock(SystemClock):
    offset_s = 10.0

    def wall(self) -> float:
        return super().wall() + self.offset_s


class NoContainers:
    def mounts(self, written):
        return {}

    @asynccontextmanager
    async def paused(self, *_):
        yield


class Cell:
    """A cell's backups, and the records that the BBS would have. Its share is about 45 MB."""

    def __init__(self, disk: Path) -> None:
        self.disk, self.clock, self.listed, self.deleted = disk, FastClock(), {}, []
        self.offsite, self.offsite_reports = OpenVolumeRepositoryReply(), []
        self.start()

    def start(self) -> None:
        async def no_caches(_): ...

        async def access(_):
            return self.offsite

        work = self.disk / "volumes/.backup"
        volumes = CellVolumes(self.disk / "volumes", self, None, asyncio.to_thread)
        self.space = LocalSpace(work / "local", 2, 0, no_caches, self.clock)
        copies = PrivateCopies(volumes, NoContainers(), work, 5, self.clock)
        local = LocalVolumeBackups("c1", self.space, copies, self, self.clock, 0.0)
        self.backups = VolumeBackups(local, DomainRepositories(access, work / "cache", 0), self)

    async def statuses(self):
        return list(self.listed.values())

    recent_statuses = statuses

    async def listing(self):
        return ListVolumesReply(volumes=self.listed.values(), deleted=self.deleted)

    async def report_local_backups(self, report):
        volume = self.listed[report.name].volume
        del volume.local_backups[:]
        volume.local_backups.append(report.backups)

    async def report_backup(self, report):
        self.offsite_reports.append(report.backup)
        del self.listed[report.name].due_indexes[:]

    async def report_repository(self, report): ...

    def add(self, name: str) -> Path:
        volume = Volume(name=name, domain="shop", volume_id=len(self.listed) + 1)
        folder = volume.folders.add(cell_id="c1", folder_id=name)
        folder.since.FromSeconds(int(self.clock.wall()))
        self.listed[name] = VolumeStatus(volume=volume, gets_local_backups=True)
        Markers(self.disk / "volumes", None).write(name, Marker(name, volume.volume_id, 0, True))
        (data := self.disk / "volumes" / name / "data").mkdir()
        return data

    async def after(self, time_s: float) -> None:
        self.clock.offset_s += time_s
        await self.backups.run_due()
        for each in self.disk.glob("volumes/.backup/local/*/restic"):
            use_cheap_key(each, "local")

    def ids(self, name: str) -> list[str]:
        volume = self.listed[name].volume
        return [each.id for each in self.backups.local.backups("shop", volume.volume_id, 0)]

    def warnings(self, name: str) -> str:
        return " ".join(each.what for each in local_backup_alarms(self.listed[name].volume))

    def is_healthy(self, name: str) -> bool:
        return all(each.is_warning for each in local_backup_alarms(self.listed[name].volume))

    async def back_up(self, name: str) -> str:
        (backup,) = [x async for x in self.backups.back_up(BackUpVolumeRequest(name=name), None)]
        return backup.id

    async def restored(self, name: str, backup_id: str, domain: str = "shop") -> Path:
        folder = VolumeFolder(refill={"source": name, "snapshot_id": backup_id[:8]})
        beside = Volume(name="beside", domain=domain)
        return await self.backups.restore(beside, folder, self.disk.parent / "restored")

    def leave_free(self, free_mb: int) -> None:
        with (self.disk / "ballast").open("wb") as file:
            os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(self.disk).free - free_mb * MB)


@pytest.fixture
def cell(tmp_path):
    with ext4(tmp_path / "disk", 2400) as disk:
        yield Cell(disk)


@pytest.mark.ci
async def test_changed_files_are_backed_up_hourly_and_thinned_over_a_week(cell):
    rows = cell.add("data") / "rows"
    rows.write_text("first")
    await cell.after(200)
    assert cell.ids("data") == []
    await cell.after(100)
    [first] = cell.ids("data")

    rows.with_name(REPORT_NAME).write_text("{}")
    cell.start()
    await cell.after(HOUR_S)
    assert cell.ids("data") == [first]
    for text in ("second", "third"):
        rows.write_text(text)
        await cell.after(HOUR_S / 2)
        await cell.after(HOUR_S / 2)
    _, second, third = cell.ids("data")
    assert ((await cell.restored("data", second)) / "rows").read_text() == "second"
    with pytest.raises(VolumeBackupError, match="no backup"):
        await cell.restored("data", second, domain="another")

    assert await cell.back_up("data") == third
    rows.unlink()
    await cell.after(6 * DAY_S)
    assert third in cell.ids("data")
    await cell.after(2 * DAY_S)
    assert cell.ids("data")[:-1] == [third]  # it has the state of a week ago
    assert ((await cell.restored("data", third)) / "rows").read_text() == "third"
    assert (cell.listed["data"].volume.local_backups[0].count, cell.warnings("data")) == (2, "")


@pytest.mark.ci
async def test_local_backups_give_way_and_report_it(cell):
    large, small = cell.add("large") / "file", cell.add("small") / "file"
    for number in range(4):
        large.write_bytes(os.urandom(12 * MB))
        small.write_text(str(number))
        await cell.after(HOUR_S)
    await cell.space.enforce_share()
    await cell.after(0)
    assert (len(cell.ids("large")), len(cell.ids("small")), cell.warnings("small")) == (3, 4, "")
    assert "early, for lack of disk space. The oldest one is from" in cell.warnings("large")

    cell.leave_free(0)
    await cell.backups.free_space(30 * MB)
    assert cell.space.free_bytes() >= 30 * MB
    assert (cell.ids("large"), len(cell.ids("small"))) == ([], 4)
    await cell.after(HOUR_S)
    assert "needs another" in cell.warnings("large")
    assert large.stat().st_size == 12 * MB

    (cell.disk / "ballast").unlink()
    cell.start()
    assert ((await cell.restored("large", await cell.back_up("large"))) / "file").exists()


async def test_a_backup_in_progress_gives_way(cell):
    (cell.add("data") / "file").write_bytes(os.urandom(20 * MB))
    running = asyncio.create_task(cell.after(HOUR_S))
    watching = asyncio.create_task(cell.backups.keep_space())
    while not [*cell.disk.glob("volumes/.backup/local/*/catalog")]:
        await asyncio.sleep(0.01)
    cell.leave_free(100)
    await running
    watching.cancel()
    assert (cell.ids("data"), "lacks the disk space" in cell.warnings("data")) == ([], True)
    assert not [*cell.disk.glob("volumes/.backup/scratch"), *cell.disk.glob("**/restic")]


async def test_a_volume_above_the_share_is_not_copied_and_displaces_nothing(cell):
    (cell.add("small") / "file").write_text("rows")
    (cell.add("huge") / "file").write_bytes(b"x" * 60 * MB)
    await cell.after(HOUR_S)
    assert (len(cell.ids("small")), cell.ids("huge")) == (1, [])
    assert "share of the disk" in cell.warnings("huge")
    with pytest.raises(DomainError, match="share of the disk"):
        await cell.back_up("huge")
    await cell.space.free_space_if_enough(100_000 * MB)
    assert len(cell.ids("small")) == 1
    await cell.after(3 * DAY_S)
    assert cell.is_healthy("huge")


async def test_failing_backups_are_a_problem_after_two_intervals_until_one_succeeds(cell):
    (cell.add("data") / "file").write_text("rows")
    cell.leave_free(100)
    await cell.after(3 * DAY_S)  # the machine was off
    await cell.after(HOUR_S / 2)
    assert ("needs another" in cell.warnings("data"), cell.is_healthy("data")) == (True, True)
    await cell.after(HOUR_S / 2)
    assert not cell.is_healthy("data")
    cell.start()
    await cell.after(5)
    assert not cell.is_healthy("data")
    (cell.disk / "ballast").unlink()
    await cell.after(HOUR_S)
    assert (len(cell.ids("data")), cell.warnings("data")) == (1, "")


async def test_a_damaged_repository_is_repaired_and_reported(cell):
    (cell.add("data") / "file").write_bytes(content := os.urandom(MB))
    await cell.after(HOUR_S)
    [damaged] = cell.ids("data")
    packs = cell.disk.glob("volumes/.backup/local/*/restic/data/*/*")
    max(packs, key=lambda each: each.stat().st_size).unlink()
    await cell.after(DAY_S)
    await cell.after(5)
    [new] = cell.ids("data")
    assert (new != damaged, "damaged" in cell.warnings("data")) == (True, True)
    assert ((await cell.restored("data", new)) / "file").read_bytes() == content


async def test_backups_outlive_a_move_by_a_week_but_not_the_deletion_of_the_files(cell):
    for name in ("moved", "deleted"):
        (cell.add(name) / "file").write_text(name)
    await cell.after(HOUR_S)
    cell.listed["moved"].volume.folders[0].cell_id = "c2"
    cell.deleted.append(DeletedData(volume=cell.listed.pop("deleted").volume))
    for name in ("moved", "deleted"):  # a replicated volume has no such directory either
        shutil.rmtree(cell.disk / "volumes" / name)
    await cell.after(0)
    await cell.after(6 * DAY_S)
    assert len(cell.space.all()) == 2
    cell.deleted[0].is_purged = True
    await cell.after(60)
    assert (len(cell.space.all()), len(cell.ids("moved"))) == (1, 1)
    await cell.after(DAY_S)
    assert not [*cell.disk.glob("volumes/.backup/local/*")]
    assert cell.listed["moved"].volume.local_backups[0].count == 0


async def test_one_capture_serves_both_repositories_and_each_has_its_own_result(cell, tmp_path):
    (cell.add("data") / "file").write_text("rows")
    create_repository(tmp_path / "domain-shop", "pw")
    cell.offsite.repository.address = str(tmp_path / "domain-shop")
    cell.offsite.repository.password = "wrong"
    cell.listed["data"].due_indexes.append(0)
    await cell.after(HOUR_S)
    await cell.after(5)
    assert ("wrong password" in cell.offsite_reports[-1].problem, cell.warnings("data")) == (
        True,
        "",
    )
    assert len(cell.ids("data")) == 1

    cell.offsite.repository.password = "pw"
    (cell.disk / "volumes/data/data/file").write_text("more rows")
    cell.listed["data"].due_indexes.append(0)
    await cell.after(60)
    assert (cell.offsite_reports[-1].problem, len(cell.ids("data"))) == ("", 2)


async def test_allocated_files_stay_allocated(cell):
    data = cell.add("data")
    (data / "zeros").write_bytes(bytes(4 * MB))
    with (data / "redo").open("wb") as redo, (data / "sparse").open("wb") as sparse:
        os.posix_fallocate(redo.fileno(), 0, 8 * MB)
        sparse.truncate(30 * MB)
    files = await cell.restored("data", await cell.back_up("data"))
    allocated = {each.name: each.stat().st_blocks * 512 // MB for each in files.iterdir()}
    assert allocated == {"zeros": 4, "redo": 8, "sparse": 0}
