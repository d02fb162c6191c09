"""Provides volume directories to containers, and never replaces a used one with an empty one.

Each directory has an id (`folder_id`), and the cell stores a `volume.json` for it (`markers.py`).
Its driver provides a location (`drivers.py`) whose `data` subdirectory is mounted into containers.
The BBS records the id on first use. So a lost directory or an unmounted disk is detected before a
container starts with an empty volume:

    create volume.json and location -> the BBS records the id -> create data -> `begun` -> start

If the agent dies after any step, the next agent resumes from there. For a shared volume the BBS
records `begun`; until it does, only one cell may create the data.

Does not belong here: placement (the brain), how a directory is mounted into a container (the
backend), and a directory after its conversion to a replicated one (`replication/`).
"""

import os
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Protocol

import structlog

from diegod.cellruntime.core.keys import InstanceKey
from diegod.cellruntime.core.work import ContainerWork
from diegod.cellruntime.interfaces import RunBlocking
from diegod.cellruntime.volumes.backup_tasks import is_backup, refilled_volume
from diegod.cellruntime.volumes.deleted_data import DeletedCopies, DeletedRecords
from diegod.cellruntime.volumes.drivers import DataNotFoundError, VolumeDrivers
from diegod.cellruntime.volumes.folders import PooledDirectories, VolumeDirectory
from diegod.cellruntime.volumes.local import LocalDriver
from diegod.cellruntime.volumes.markers import Marker, Markers
from diegod.contracts.backend import BackendError
from diegod.internal.v1.command_pb2 import TakeVolumeFolder
from diegod.models.definitions.volume_locations import (
    UNFILLED,
    directory_of,
    generation_of,
    recover_command,
)
from diegod.models.errors import DomainError
from diegod.specs.volume_backups import RESTORE_DIRECTORY, SWAP_STEPS, VOLUME_PATH
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus
from diegod.world import Ids

_DATA = "data"
_ALARMS_MAX = 3
#: The fraction by which a volume's size may change before it is reported again.
_SAME_SHARE = 0.05

_log = structlog.get_logger(__name__)


class VolumeRecords(DeletedRecords, Protocol):
    """The BBS's volume records, which this cell reads and updates. Methods raise DomainError."""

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
        """Return the volume if this cell may use it.

        With `folder_id`, register that directory, or report it as `lost`.

        `begun` records that the data of a shared volume now exists.
        """

    async def report_size(self, name: str, index: int, folder_id: str, used_mb: int) -> None:
        """Reports the size of this directory."""

    async def list(self) -> Sequence[Volume]: ...

    async def report_removed(self, name: str, folder_id: str) -> None:
        """Reports that a directory of a volume that is being removed was deleted."""

    async def polled_statuses(self) -> Sequence[VolumeStatus]:
        """Like `statuses`, but a large cluster reports a change only after a few seconds."""

    async def statuses(self) -> Sequence[VolumeStatus]:
        """Like `list`, plus the addresses of the cells whose data is being moved."""

    async def take(self, take: TakeVolumeFolder) -> None:
        """Report that this cell has a copy, or the `problem` that prevented it."""


class CellVolumes:
    def __init__(
        self,
        folder: Path,
        records: VolumeRecords,
        ids: Ids,
        run_blocking: RunBlocking,
        drivers: VolumeDrivers | None = None,
        cell_id: str = "",
    ) -> None:
        """`folder` is `volumes` in the cell's data directory.

        `drivers` defaults to only the local driver.
        """
        self._markers = Markers(folder, ids)
        self._records = records
        self._run_blocking = run_blocking
        self.drivers = drivers or VolumeDrivers(LocalDriver(folder))
        self._cell_id = cell_id
        self.pooled: PooledDirectories | None = None
        self.deleted = DeletedCopies(
            cell_id, self._markers, records, run_blocking, lambda: self.pooled
        )
        #: The directories that no container was using in the last pass.
        self._idle: set[str] = set()
        self._unmounted: set[str] = set()
        #: The directories with data that the cluster does not use.
        self._unused: dict[str, Marker] = {}

    async def shared(self) -> Collection[str]:
        """Return the names of the shared volumes that this cell has used."""
        markers = await self._run_blocking(lambda: dict(self._markers.all()))
        return {marker.volume for marker in markers.values() if marker.shared}

    async def provide(self, work: ContainerWork) -> Mapping[str, VolumeDirectory]:
        """Return the workload's volume directories by container path.

        Raises BackendError if one is unavailable.
        """
        given: dict[str, VolumeDirectory] = {}
        for mount in work.definition.volume_mounts:
            if not mount.HasField("volume"):
                continue
            index = work.key.index if isinstance(work.key, InstanceKey) else mount.index
            name, index = mount.volume, index if mount.per_instance else 0
            try:
                given[mount.path] = await self._provide(name, index, work.definition.domain)
            except DomainError as error:
                raise BackendError(error.message) from None
            if isinstance(work.key, InstanceKey):  # a task may inspect it, or be the next restore
                await self._run_blocking(
                    partial(reject_half_restored, name, given[mount.path].path)
                )
        if name := refilled_volume(work):
            given[VOLUME_PATH] = await self._provide_for_refill(name, work)
        elif self.pooled is not None and (source := _pooled_backup_source(work, given)):
            path = await self.pooled.create_export(source.folder_id, work.handle)
            given[VOLUME_PATH] = replace(source, path=path)
        return given

    async def snapshot_for_backup(
        self, work: ContainerWork, given: Mapping[str, VolumeDirectory]
    ) -> None:
        """Call this after the task's `run_before` command, so that the snapshot has its dump."""
        if self.pooled is not None and (source := _pooled_backup_source(work, given)):
            await self.pooled.fill_export(source.folder_id, work.handle)

    async def _provide_for_refill(self, name: str, work: ContainerWork) -> VolumeDirectory:
        try:
            volumes = await self._records.list()
        except DomainError as error:
            raise BackendError(error.message) from None
        for volume in (v for v in volumes if (v.name, v.domain) == (name, work.definition.domain)):
            for old in volume.folders:
                if (old.refill.task_guid, old.refill.cell_id) == (work.key.guid, self._cell_id):
                    marker = Marker.of(volume, old.index, old.folder_id, old.move)
                    folder_id, place, has_data = await self.copy_of(marker)
                    return VolumeDirectory(place / _DATA, not has_data, folder_id)
        raise BackendError(f"volume {name} does not await a refill by this task")

    async def begin(self, given: Mapping[str, VolumeDirectory]) -> None:
        """Mark the directories as used, because a container is about to start with them."""
        for each in given.values():
            marker = await self._run_blocking(partial(self._markers.read, each.folder_id))
            if marker is None:
                continue
            if marker.shared and each.is_new:
                await self._report_first_use(marker, each)
            if not marker.begun:
                begun = replace(marker, begun=True)
                await self._run_blocking(partial(self._markers.write, each.folder_id, begun))

    async def _report_first_use(self, marker: Marker, given: VolumeDirectory) -> None:
        """Reports that the data exists. Other cells rely on this, so failure prevents the start."""
        try:
            await self._records.use(
                marker.volume, marker.index, given.domain, given.folder_id, begun=True
            )
        except DomainError as error:
            raise BackendError(error.message) from None

    async def clean_up(self, in_use: Collection[str]) -> None:
        """Deletes the data of volumes that are being removed, and reports directories that the BBS
        lacks, as after a restore from a backup. `in_use`: names of volumes.
        """
        markers = await self._run_blocking(lambda: dict(self._markers.all()))
        if not (markers or self.drivers.any_shared or (self.pooled and self.pooled.has_copies())):
            self._unused = {}
            return
        listing = await self._records.listing()
        volumes = {each.volume.name: each.volume for each in listing.volumes}
        await self.deleted.follow(listing, in_use)
        markers = await self._without_deleted(markers, volumes)
        mounted = {*in_use, *(name for name, volume in volumes.items() if _moves(volume))}
        for folder_id, marker in markers.items():
            await self._release(folder_id, marker, mounted)
            volume = volumes.get(marker.volume)
            if volume is None or volume.volume_id != marker.volume_id:
                if marker.shared and folder_id in self._unmounted:  # the shared data is retained
                    await self._run_blocking(partial(self._markers.remove, folder_id))
                continue  # retain data whose owner is unknown
            with _log_failure(volume):
                await self._settle(folder_id, marker, volume, in_use)
        self._unused = {
            folder_id: marker
            for folder_id, marker in markers.items()
            if await self._is_unused(folder_id, marker, volumes.get(marker.volume, Volume()))
        }
        for volume in volumes.values():
            if volume.removing and volume.shared and volume.name not in in_use:
                with _log_failure(volume):
                    await self._remove_shared(volume)

    async def _without_deleted(
        self, markers: Mapping[str, Marker], volumes: Mapping[str, Volume]
    ) -> dict[str, Marker]:
        """Handle the directories of removed and undeleted volumes, and return the others."""
        owners = {x.folder_id: (volume, x) for volume in volumes.values() for x in volume.folders}
        others = {}
        for folder_id, marker in markers.items():
            if folder_id in owners:
                others[folder_id] = await self._relabelled(marker, *owners[folder_id])
            elif self.deleted.retains(folder_id):
                if marker.move and not marker.taken and self._markers.read(folder_id):
                    taken = _mark_taken(marker)
                    await self._run_blocking(partial(self._markers.write, folder_id, taken))
            elif _never_filled(marker, volumes) or self.deleted.is_left_over(folder_id, marker):
                with _log_failure(Volume(name=marker.volume)):
                    await self._remove(folder_id, marker)
            else:
                others[folder_id] = marker
        return others

    async def _relabelled(self, marker: Marker, volume: Volume, folder: VolumeFolder) -> Marker:
        """An undelete can give a directory to a volume with another name."""
        new = replace(marker, volume=volume.name, volume_id=volume.volume_id, index=folder.index)
        if new != marker:
            await self._run_blocking(partial(self._markers.write, folder.folder_id, new))
        return new

    async def _is_unused(self, folder_id: str, marker: Marker, volume: Volume) -> bool:
        if marker.driver or not marker.begun or (marker.move and not marker.taken):
            return False
        if volume.volume_id != marker.volume_id:
            return True
        known = directory_of(volume, marker.index)
        if known is None:
            return _is_abandoned(folder_id, marker, volume)
        if known.folder_id == folder_id or await self._is_superseded(folder_id, known):
            return False
        return await self._run_blocking(partial(self._markers.read, folder_id)) is not None

    def unused_directories(self) -> list[Path]:
        """Return the data that `alarms` reports."""
        return [self._markers.place(folder_id) for folder_id in self._unused]

    def alarms(self) -> Iterator[Alarm]:
        """Yield alarms about volume data that the cluster does not use.

        This happens when the disk or the BBS was restored, or a backup has replaced the data of a
        missing cell.
        """
        for folder_id, marker in islice(self._unused.items(), _ALARMS_MAX):
            place = self._markers.place(folder_id)
            yield Alarm(
                kind="volume_unused",
                what=f"{place} has data of volume {marker.volume} that the cluster does not use",
                fix="copy the files that you need, and then delete the data",
                command=f"rm -r {shlex.quote(str(place))}",
                is_warning=True,
            )

    async def measure(self, in_use: Collection[str]) -> None:
        """Reports the size of each volume to the BBS if it has changed significantly."""
        markers = await self._run_blocking(lambda: dict(self._markers.all()))
        volumes = {volume.name: volume for volume in await self._records.list()} if markers else {}
        for folder_id, marker in markers.items():
            volume = volumes.get(marker.volume, Volume())
            folder = directory_of(volume, marker.index)
            is_mounted = not marker.driver or marker.volume in in_use
            if folder is None or folder.folder_id != folder_id:
                continue
            if volume.removing or not is_mounted:
                continue
            try:
                used_mb = await self.drivers.used_mb(folder_id, marker)
            except BackendError as error:
                _log.info("volume.measure_failed", volume=marker.volume, why=str(error))
                continue
            if abs(used_mb - folder.used_mb) > folder.used_mb * _SAME_SHARE:
                await self._records.report_size(marker.volume, marker.index, folder_id, used_mb)

    async def _settle(
        self, folder_id: str, marker: Marker, volume: Volume, in_use: Collection[str]
    ) -> None:
        known = directory_of(volume, marker.index)
        if _is_abandoned(folder_id, marker, volume):
            return
        if known is not None and known.folder_id != folder_id:
            is_replaced = (known.cell_id, known.copied_from) == (self._cell_id, folder_id)
            if is_replaced or marker.volume not in in_use:
                await self._leave(folder_id, marker, known)
        elif marker.move and not marker.taken:
            await self._run_blocking(partial(self._markers.write, folder_id, _mark_taken(marker)))
        if volume.removing and not volume.shared and marker.volume not in in_use:
            await self._remove(folder_id, marker)
            await self._records.report_removed(volume.name, folder_id)
            _log.info("volume.removed", volume=volume.name, folder=folder_id)
        elif known is None and marker.begun and not volume.removing:
            await self._records.use(
                volume.name, marker.index, volume.domain, folder_id, begun=marker.shared
            )

    async def _remove_shared(self, volume: Volume) -> None:
        """Remove a shared volume.

        The designated cell does this even if it never used the volume.
        """
        for folder in list(volume.folders):
            if folder.cell_id == self._cell_id:
                await self._remove(folder.folder_id, Marker.of(volume, folder.index))
                await self._records.report_removed(volume.name, folder.folder_id)
                _log.info("volume.removed", volume=volume.name, folder=folder.folder_id)

    async def _release(self, folder_id: str, marker: Marker, in_use: Collection[str]) -> None:
        """Unmounts a volume that has been idle for two consecutive passes.

        One pass is not enough, because a container that is being created may not be in `in_use`
        yet.
        """
        if not marker.driver or marker.volume in in_use or folder_id in self._unmounted:
            self._idle.discard(folder_id)
        elif folder_id not in self._idle:
            self._idle.add(folder_id)
        else:
            self._idle.discard(folder_id)
            try:
                await self.drivers.unmount(folder_id, marker)
            except BackendError as error:
                _log.warning("volume.unmount_failed", volume=marker.volume, why=str(error))
            else:
                self._unmounted.add(folder_id)

    async def _leave(self, folder_id: str, marker: Marker, known: VolumeFolder) -> None:
        """Handle a local directory that is not the volume's current one.

        The volume has moved away, is being copied here, or was first used on another cell. The
        directory is deleted only if it cannot be the last copy.
        """
        has_moved_away = await self._is_superseded(folder_id, known)
        has_moved_away = has_moved_away and await self._is_reachable(marker, known)
        is_given_up = bool(marker.move) and not marker.taken and known.move != marker.move
        was_second = not marker.begun and not marker.move
        if has_moved_away or is_given_up or was_second:
            await self._remove(folder_id, marker)
            _log.info("volume.copy_removed", volume=marker.volume, folder=folder_id)
        elif known.lost and marker.taken and marker.copied_from == known.folder_id:
            await self._records.take(takeover_command(folder_id, marker))

    async def _is_superseded(self, folder_id: str, known: VolumeFolder) -> bool:
        """Whether `known` has all writes of this directory, or a user has replaced it."""
        if known.copied_from != folder_id:
            return False
        is_restored = known.cell_id == self._cell_id
        return is_restored or await self._run_blocking(partial(self._markers.is_sent, folder_id))

    async def _is_reachable(self, marker: Marker, folder: VolumeFolder) -> bool:
        """Whether the directory's cell is present and still has it.

        This cell may have been down since the move, and the target may have been lost in that time.
        """
        return any(
            status.volume.name == marker.volume and folder.cell_id not in status.absent_cells
            for status in await self._records.statuses()
        )

    async def _remove(self, folder_id: str, marker: Marker) -> None:
        """Delete a directory, and its marker last, so that the removal can be resumed.

        Raises BackendError.
        """
        await self.drivers.remove(folder_id, marker)
        await self._run_blocking(partial(self._markers.remove, folder_id))
        self._unmounted.discard(folder_id)

    # For moves, backups and refills.

    async def data_of(self, folder_id: str) -> Path | None:
        """Return the path of the data, or None if it is not on this cell."""
        in_pool = self.pooled.data_of(folder_id) if self.pooled is not None else None
        return in_pool or await self.plain_data(folder_id)

    async def is_retained(self, volume_id: int) -> bool:
        """Whether a volume exists, is set aside, or has a directory here. Raises DomainError."""
        markers = await self._run_blocking(lambda: dict(self._markers.all()))
        if any(each.volume_id == volume_id for each in markers.values()):
            return True
        listing = await self._records.listing()
        volumes = [each.volume for each in listing.volumes]
        volumes += (each.volume for each in listing.deleted if not each.is_purged)
        return any(each.volume_id == volume_id for each in volumes)

    async def set_sent(self, folder_id: str, *, is_sent: bool) -> None:
        await self._run_blocking(partial(self._markers.set_sent, folder_id, is_sent))

    async def plain_used_mb(self, folder_id: str) -> int:
        marker = await self._run_blocking(partial(self._markers.read, folder_id))
        return await self.drivers.used_mb(folder_id, marker) if marker is not None else 0

    async def remove_plain(self, folder_id: str) -> None:
        """Delete the original of a directory that has been converted."""
        if marker := await self._run_blocking(partial(self._markers.read, folder_id)):
            await self._remove(folder_id, marker)

    async def plain_data(self, folder_id: str) -> Path | None:
        marker = await self._run_blocking(partial(self._markers.read, folder_id))
        given = await self._open_directory(folder_id, marker) if marker is not None else None
        return given.path if given is not None and not given.is_new else None

    async def report_if_missing(self, volume: Volume, folder: VolumeFolder) -> None:
        """Report the directory as lost if this cell lacks it.

        A reinstalled machine has the name of the directory's cell, but not its data.
        """
        if self.pooled is not None and await self.pooled.has(folder):
            return
        if await self._run_blocking(partial(self._markers.read, folder.folder_id)) is None:
            await self._records.use(
                volume.name, folder.index, volume.domain, folder.folder_id, lost=True
            )

    async def copy_of(self, wanted: Marker) -> tuple[str, Path, bool]:
        """Return a copy's directory id, its location, and whether its data already exists.

        Raises BackendError.
        """
        folder_id = await self._run_blocking(partial(self._markers.find_or_create, wanted))
        await self.drivers.create(folder_id, wanted)
        place = await self._mount(folder_id, wanted)
        return folder_id, place, await self._run_blocking((place / _DATA).exists)

    async def keep_copy(self, folder_id: str, marker: Marker, data: Path) -> None:
        """Rename a complete copy into place, and record that in its marker."""

        def keep() -> None:
            data.rename(data.with_name(_DATA))
            self._markers.write(folder_id, replace(marker, begun=True))

        await self._run_blocking(keep)

    async def directory(self, name: str, index: int, domain: str) -> VolumeDirectory:
        """Return a directory as for a container. Raises DomainError and BackendError."""
        return await self._provide(name, index, domain)

    async def _provide(self, name: str, index: int, domain: str) -> VolumeDirectory:
        volume = await self._records.use(name, index, domain, "")
        known, marker = directory_of(volume, index), Marker.of(volume, index)
        if known is None:
            is_given_up = index in volume.given_up_indexes
            folder_id = await self._run_blocking(
                partial(self._markers.find_or_create, marker, unused=is_given_up)
            )
            await self.drivers.create(folder_id, marker)
            volume = await self._records.use(name, index, domain, folder_id)
            known = directory_of(volume, index)
        if known is None:
            raise BackendError(f"volume {name} was removed while it was being set up")
        self.deleted.note_use(known.folder_id)
        if volume.shared:
            return await self._open_shared_directory(known, marker, domain)
        if self.pooled is not None and await self.pooled.has(known):
            return await self.pooled.provide(name, known)
        noted = await self._run_blocking(partial(self._markers.read, known.folder_id))
        given = await self._open_directory(known.folder_id, noted) if noted is not None else None
        if known.lost != (given is None):
            await self._records.use(name, index, domain, known.folder_id, lost=given is None)
        if given is None:
            where = volume.driver or self._markers.place(known.folder_id)
            raise BackendError(
                f"the data of volume {name} is missing ({where}). Mount the disk that holds it, or "
                f"restore a backup: {recover_command(volume, index)}"
            )
        await self.set_sent(known.folder_id, is_sent=False)
        if self.pooled is not None and given.is_new and volume.replicas > 1:
            return await self.pooled.provide(name, known, given.path.parent)
        return replace(given, generation=generation_of(known))

    async def _open_directory(self, folder_id: str, marker: Marker) -> VolumeDirectory | None:
        """Returns None if data that existed earlier is missing."""
        try:
            path = await self._mount(folder_id, marker) / _DATA
        except DataNotFoundError:
            return None
        if marker.begun and not await self._run_blocking(path.is_dir):
            return None
        return VolumeDirectory(path, not marker.begun, folder_id)

    async def _open_shared_directory(
        self, folder: VolumeFolder, wanted: Marker, domain: str
    ) -> VolumeDirectory:
        """Missing data is an error on this cell only, because other cells may still see it."""
        if not await self._run_blocking(partial(self._markers.read, folder.folder_id)):
            await self._run_blocking(partial(self._markers.write, folder.folder_id, wanted))
        if not folder.begun:  # a lost cell may have registered it without creating it
            await self.drivers.create(folder.folder_id, wanted)
        path = await self._mount(folder.folder_id, wanted) / _DATA
        if folder.begun and not await self._run_blocking(path.is_dir):
            raise BackendError(
                f"the data of volume {wanted.volume} is missing: {path} does not exist"
            )
        return VolumeDirectory(
            path, not folder.begun, folder.folder_id, domain, generation_of(folder), is_shared=True
        )

    async def _mount(self, folder_id: str, marker: Marker) -> Path:
        self._idle.discard(folder_id)
        self._unmounted.discard(folder_id)
        return await self.drivers.mount(folder_id, marker)


@contextmanager
def _log_failure(volume: Volume) -> Iterator[None]:
    """Logs a driver's failure for one volume, so that it blocks no other. It is retried later."""
    try:
        yield
    except (BackendError, OSError) as error:
        _log.warning("volume.cleanup_failed", volume=volume.name, why=str(error))


def _pooled_backup_source(
    work: ContainerWork, given: Mapping[str, VolumeDirectory]
) -> VolumeDirectory | None:
    source = given.get(VOLUME_PATH)
    return source if source and source.is_pooled and not source.is_new and is_backup(work) else None


def reject_half_restored(name: str, data: Path) -> None:
    if any(os.path.lexists(data / RESTORE_DIRECTORY / step) for step in SWAP_STEPS):
        raise BackendError(
            f"volume {name} is only partly restored: run diegod volume restore {name} again"
        )


def takeover_command(folder_id: str, marker: Marker) -> TakeVolumeFolder:
    return TakeVolumeFolder(
        name=marker.volume,
        index=marker.index,
        folder_id=folder_id,
        copied_from=marker.copied_from,
        move=marker.move,
    )


def _is_abandoned(folder_id: str, marker: Marker, volume: Volume) -> bool:
    """Whether `--accept-loss` has abandoned this directory. Its files remain, unused."""
    known = directory_of(volume, marker.index)
    was_given_up = marker.index in volume.given_up_indexes
    if known is None:
        return marker.begun and (was_given_up or volume.removing)
    is_same_data = folder_id in (known.folder_id, known.copied_from)
    is_copy = marker.copied_from == known.folder_id
    return marker.begun and was_given_up and not (is_same_data or is_copy)


def _never_filled(marker: Marker, volumes: Mapping[str, Volume]) -> bool:
    """Whether this is the unfinished first refill of a volume that was removed meanwhile."""
    is_removed = volumes.get(marker.volume, Volume()).volume_id != marker.volume_id
    return is_removed and marker.copied_from == UNFILLED and not marker.taken


def _moves(volume: Volume) -> bool:
    """Whether one of the volume's directories is being moved or refilled."""
    return any(folder.moving_to or folder.HasField("refill") for folder in volume.folders)


def _mark_taken(marker: Marker) -> Marker:
    return replace(marker, begun=True, taken=True)
