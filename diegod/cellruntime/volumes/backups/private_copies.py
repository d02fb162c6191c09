"""Provides private copies of volume directories, which restic can read while containers write.

Directories that one container writes to are copied in the same pause, so that a database and its
log match. A replicated directory is read from a snapshot, without a pause.
"""

import asyncio
import shutil
import tempfile
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from diegod.cellruntime.volumes.backups.capture import CaptureResult, VolumeCapture
from diegod.cellruntime.volumes.backups.directories import OwnDirectory
from diegod.cellruntime.volumes.backups.mirror import DirectoryMirror
from diegod.cellruntime.volumes.backups.snapshots import TOP
from diegod.cellruntime.volumes.database_report import read_report
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.cellruntime.volumes.users import DirectoryUsers
from diegod.database_tools.layout import TABLE_DIRECTORY
from diegod.models.backups.volumes import VolumeBackupError
from diegod.status.database_alarms import has_complete_archive
from diegod.world import Clock

#: In the work directory: the cgroups that are frozen.
PAUSE_RECORD = "paused"


@dataclass(frozen=True)
class PrivateCopies:
    volumes: CellVolumes
    users: DirectoryUsers
    work_directory: Path
    pause_max_s: float
    clock: Clock

    @asynccontextmanager
    async def captured(
        self, group: Sequence[OwnDirectory], reserve_bytes: int
    ) -> AsyncIterator[tuple[list[Path], CaptureResult]]:
        """Provide a copy of each directory during the block. `reserve_bytes` stay free."""
        pooled, folder = self.volumes.pooled, group[0].folder
        if pooled is not None and folder.replication.active and len(group) == 1:
            async with pooled.exported(folder) as copy:
                yield [copy], CaptureResult()
            return
        keys, record = [each.key for each in group], self.work_directory / PAUSE_RECORD
        pause = partial(self.users.paused, keys, self.pause_max_s, record)
        async with self.scratch() as scratch:
            mirrors = [await self._mirror(each, scratch, reserve_bytes) for each in group]
            captured = await VolumeCapture(mirrors, pause, self.pause_max_s, self.clock).run()
            yield [each.target for each in mirrors], captured

    async def data_of(self, directory: OwnDirectory) -> Path:
        data = await self.volumes.data_of(directory.folder.folder_id)
        if data is None:
            raise VolumeBackupError(f"the data of volume {directory.volume.name} is missing")
        return data

    @asynccontextmanager
    async def scratch(self) -> AsyncIterator[Path]:
        scratch = self.work_directory / "scratch"
        await asyncio.to_thread(scratch.mkdir, mode=0o700, parents=True, exist_ok=True)
        try:
            yield scratch
        finally:
            await self.remove_scratch()

    async def remove_scratch(self) -> None:
        await asyncio.to_thread(shutil.rmtree, self.work_directory / "scratch", ignore_errors=True)

    async def _mirror(
        self, directory: OwnDirectory, scratch: Path, reserve_bytes: int
    ) -> DirectoryMirror:
        data = await self.data_of(directory)
        copy = Path(await asyncio.to_thread(tempfile.mkdtemp, dir=scratch))
        mirror = DirectoryMirror(data, copy / TOP, reserve_bytes)
        report = await asyncio.to_thread(read_report, data)
        if not directory.gets_local_backups and has_complete_archive(report, self.clock.wall()):
            mirror.optional = TABLE_DIRECTORY
            if 2 * report.data_bytes > report.disk_free_bytes:
                mirror.omit_optional()
        return mirror
