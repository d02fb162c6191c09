"""Retains a cell's copies of removed and replaced data, and deletes them when they are purged.

The BBS records a purge before the cell deletes a file, so an undelete cannot race with it. The
exception is a disk so full that the BBS on this machine cannot work.
"""

import asyncio
import shutil
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Protocol

import structlog

from diegod.cellruntime.interfaces import RunBlocking
from diegod.cellruntime.volumes.folders import PooledDirectories
from diegod.cellruntime.volumes.markers import Marker, Markers
from diegod.contracts.backend import BackendError
from diegod.internal.v1.command_pb2 import Command, DropDeletedCopy, Outcome, PurgeDeletedData
from diegod.models.definitions.deleted_data import folder_ids
from diegod.models.errors import DomainError, Reason
from diegod.v1.record_pb2 import VolumeFolder
from diegod.v1.volume_pb2 import DeletedData, ListVolumesReply

#: It takes the place of `data` after a purge that the BBS has not recorded yet.
_PURGED = "purged"
#: With less free space, the BBS can be down because of this disk.
_EXHAUSTED_BYTES = 16 << 20
_BBS_TIMEOUT_S = 5.0

_log = structlog.get_logger("volumes")


class DeletedRecords(Protocol):
    """Methods raise DomainError."""

    async def listing(self) -> ListVolumesReply:
        """Return the volumes and the deleted data, from one revision."""

    async def submit(self, command: Command) -> Outcome: ...


class DeletedCopies:
    def __init__(
        self,
        cell_id: str,
        markers: Markers,
        records: DeletedRecords,
        run_blocking: RunBlocking,
        pooled: Callable[[], PooledDirectories | None],
    ) -> None:
        self._cell_id = cell_id
        self._markers = markers
        self._records = records
        self._run_blocking = run_blocking
        self._pooled = pooled
        self._known: Sequence[DeletedData] = ()
        #: The directories that a container may use, although they were last known as deleted.
        self._mounted: set[str] = set()
        self._lock = asyncio.Lock()

    def note_use(self, folder_id: str) -> None:
        self._mounted.add(folder_id)

    def retains(self, folder_id: str) -> bool:
        return folder_id in folder_ids(self._known, self._cell_id)

    def is_left_over(self, folder_id: str, marker: Marker) -> bool:
        """Whether this is an incomplete copy of a removed volume, or the source of its move."""
        wanted = marker.volume, marker.volume_id
        for each in (x for x in self._known if (x.volume.name, x.volume.volume_id) == wanted):
            folders = each.volume.folders
            if each.kind == DeletedData.DIRECTORY or folder_id in (x.folder_id for x in folders):
                continue
            if any(x.copied_from == folder_id for x in folders):
                return bool(each.copies or each.purging) and self._markers.is_sent(folder_id)
            return not marker.taken if marker.move else not marker.begun
        return False

    async def follow(self, listing: ListVolumesReply, in_use: Collection[str]) -> None:
        """Delete the purged copies. `in_use` has the names of the volumes that containers mount."""
        live = {each.volume.name for each in listing.volumes}
        async with self._lock:
            self._known, busy = listing.deleted, {*in_use} - live
            self._mounted = {
                copy.folder_id for x in self._known if x.volume.name in busy for copy in x.copies
            }
            for each in (x for x in self._known if x.volume.name not in busy):
                try:
                    await self._follow(each)
                except (BackendError, OSError) as error:
                    _log.warning("volume.cleanup_failed", volume=each.volume.name, why=str(error))

    async def _follow(self, deleted: DeletedData) -> None:
        for copy in self._own(deleted.copies):
            if await self._run_blocking((self._markers.place(copy.folder_id) / _PURGED).exists):
                await self._claim(deleted, copy)
        for copy in self._own(deleted.purging):
            await self._delete(deleted, copy)

    async def free_space(self, free_bytes: Callable[[], int], wanted_bytes: int) -> None:
        """Purge this cell's oldest copies until enough space is free."""
        async with self._lock:
            with suppress(DomainError, TimeoutError):
                async with asyncio.timeout(_BBS_TIMEOUT_S):
                    self._known = (await self._records.listing()).deleted
            for deleted in self._known:
                for copy in self._own((*deleted.purging, *deleted.copies)):
                    if free_bytes() >= wanted_bytes:
                        return
                    if copy.folder_id not in self._mounted and await self._frees_space(copy):
                        await self._purge(deleted, copy, free_bytes() < _EXHAUSTED_BYTES)

    async def _frees_space(self, copy: VolumeFolder) -> bool:
        pooled, deleted = self._pooled(), {*folder_ids(self._known, self._cell_id)}
        if pooled is not None and pooled.returns_space(copy.folder_id, deleted):
            return True
        return await self._run_blocking(partial(_is_on_disk, self._markers.place(copy.folder_id)))

    async def _purge(self, deleted: DeletedData, copy: VolumeFolder, is_exhausted: bool) -> None:
        try:
            await self._claim(deleted, copy)
        except DomainError as error:
            is_undeleted = error.reason is Reason.RESOURCE_NOT_FOUND
            if is_undeleted or not is_exhausted or copy.folder_id in self._mounted:
                return
            await self._run_blocking(partial(_purge_files, self._markers.place(copy.folder_id)))
        else:
            with suppress(DomainError, BackendError):  # `follow` repeats it
                await self._delete(deleted, copy)
        _log.warning("volume.purged", volume=deleted.volume.name, why="the disk is full")

    async def _claim(self, deleted: DeletedData, copy: VolumeFolder) -> None:
        purge = PurgeDeletedData(name=deleted.volume.name, id=deleted.id, folder_id=copy.folder_id)
        await self._submit(Command(cause="the disk is full", purge_deleted_data=purge))

    async def _delete(self, deleted: DeletedData, copy: VolumeFolder) -> None:
        if pooled := self._pooled():
            await pooled.delete(copy.folder_id)
        place = self._markers.place(copy.folder_id)
        if await self._run_blocking(partial(self._markers.read, copy.folder_id)):
            await self._run_blocking(partial(_purge_files, place))
            await self._run_blocking(partial(self._markers.remove, copy.folder_id))
        _log.info("volume.removed", volume=deleted.volume.name, folder=copy.folder_id)
        drop = DropDeletedCopy(name=deleted.volume.name, id=deleted.id, folder_id=copy.folder_id)
        await self._submit(Command(cause="the volume's data was deleted", drop_deleted_copy=drop))

    async def _submit(self, command: Command) -> None:
        try:
            async with asyncio.timeout(_BBS_TIMEOUT_S):
                await self._records.submit(command)
        except TimeoutError:
            raise DomainError(Reason.UNKNOWN_OUTCOME, "the BBS has not responded") from None

    def _own(self, copies: Iterable[VolumeFolder]) -> Iterator[VolumeFolder]:
        return (each for each in copies if each.cell_id == self._cell_id)


def _is_on_disk(place: Path) -> bool:
    """Whether the files are on the file system of the cell's data directory."""
    data = place / "data"
    return data.exists() and data.stat().st_dev == place.parents[1].stat().st_dev


def _purge_files(place: Path) -> None:
    """The rename comes first, so that no container can get a part of the files."""
    if (place / "data").exists():
        (place / "data").rename(place / _PURGED)
    if (place / _PURGED).exists():
        shutil.rmtree(place / _PURGED)
        (place / _PURGED).mkdir()
