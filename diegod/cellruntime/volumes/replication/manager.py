"""Reads the records of this cell's replicated volumes, and passes them to the local copies."""

import asyncio
import shlex
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress

import structlog

from diegod.cellruntime.volumes.replication.interfaces import (
    STORAGE_ERRORS,
    DirectoryView,
    ReplicationParts,
    problem_of,
)
from diegod.cellruntime.volumes.replication.local_copy import LocalCopy
from diegod.cellruntime.volumes.replication.primary import PrimaryRole
from diegod.cellruntime.volumes.replication.record import CopyRecord
from diegod.cellruntime.volumes.replication.role_changes import (
    generation_of_set_aside,
    is_from_rollback,
)
from diegod.internal.v1.command_pb2 import Command, DropVolumeFolder, ReportPrimary, ReportSetAside
from diegod.models.errors import DomainError
from diegod.models.replication.directories import (
    awaits_conversion,
    cells_with_data,
    is_failing_over,
    is_replicated,
    replica_on,
)
from diegod.models.timestamps import seconds
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import SetAsideData, Volume, VolumeFolder
from diegod.v1.volume_pb2 import ReplicationStatus

_READ_EVERY_S, _URGENT_READ_EVERY_S = 1.0, 0.25
#: How long after its start a failover is followed closely. It may then wait for an operator.
_URGENT_FOR_S = 30.0
_MAINTAIN_EVERY_S = 5.0
_REPORT_MAX_S = 2.0
_FLUSH_MAX_S = 10.0

_log = structlog.get_logger("volumes")


class VolumeReplication:
    def __init__(
        self,
        parts: ReplicationParts,
        cell_lease_until: Callable[[], float],
        set_supported: Callable[[bool], None],
    ) -> None:
        """`set_supported` reports whether this cell can store replicated volumes."""
        self.parts = parts
        self.copies: dict[str, LocalCopy] = {}
        #: Why the pool cannot be opened.
        self.problem = ""
        #: Set after the first attempt to open the pool.
        self.loaded = asyncio.Event()
        #: Set by a container that waits for its volume.
        self.is_awaited = asyncio.Event()
        self._cell_lease_until = cell_lease_until
        self._set_supported = set_supported
        self._group = asyncio.TaskGroup()
        self._is_open = False
        self._unknown: list[LocalCopy] = []
        set_supported(not parts.pool.host_problem())

    async def keep(self) -> None:
        """Run until cancelled. Start it before the cell registers, because leases are expiring."""
        async with self._group:
            self._group.create_task(self.parts.fence.keep())
            self._group.create_task(self._keep_maintaining())
            await self.loaded.wait()
            while True:
                pause_s = _READ_EVERY_S
                try:
                    if await self._is_involved() and await self._read():
                        pause_s = _URGENT_READ_EVERY_S
                except DomainError as error:
                    _log.debug("volumes.read_failed", why=error.message)
                self.is_awaited.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(pause_s):
                        await self.is_awaited.wait()

    async def flush(self) -> None:
        """Send the last writes before the machine shuts down, so that its failover loses none."""
        with suppress(TimeoutError):
            async with asyncio.timeout(_FLUSH_MAX_S):
                flushing = (primary.flush() for _, primary in self.primaries())
                await asyncio.gather(*flushing, return_exceptions=True)

    def primaries(self) -> Iterator[tuple[CopyRecord, PrimaryRole]]:
        for copy in list(self.copies.values()):
            if isinstance(copy.role, PrimaryRole):
                yield copy.record, copy.role

    def measurements(self) -> Iterator[tuple[str, int, ReplicationStatus]]:
        """Yield the volume's name, its `max_loss_ms` and the status of each primary."""
        for record, primary in self.primaries():
            yield record.volume, primary.max_loss_ms, primary.status()

    def standby_rootfs(self) -> set[str]:
        replicas = (
            c for c in self.copies.values() if c.role and not isinstance(c.role, PrimaryRole)
        )
        return {rootfs for copy in replicas for rootfs in copy.standby_rootfs}

    def alarms(self) -> Iterator[Alarm]:
        if self.problem:
            what = f"cannot open the pool of replicated volumes: {self.problem}"
            yield Alarm(kind="pool", what=what, command="diegod doctor")
        for copy in self.copies.values():
            if copy.problem and copy.record.primary == self.parts.cell_id:
                yield Alarm(kind="pool", what=f"volume {copy.record.volume}: {copy.problem}")
        for copy in self._unknown[:1]:
            directory = copy.storage.data_path().parents[1]
            yield Alarm(
                kind="pool",
                what=f"{directory} has data of volume {copy.record.volume}, which no longer exists",
                fix="copy the files that you need, and then delete the data",
                command=f"btrfs subvolume delete $(find {shlex.quote(str(directory))} -inum 256)",
                is_warning=True,
            )

    async def _keep_maintaining(self) -> None:
        pool = self.parts.pool
        while True:
            if not self._is_open:
                await self._open()
            try:
                await pool.maintain()
                await self._forget_deleted()
            except STORAGE_ERRORS as error:
                _log.warning("pool.maintenance_failed", why=str(error))
            self._set_supported(self._is_open and not pool.host_problem())
            await asyncio.sleep(_MAINTAIN_EVERY_S)

    async def _open(self) -> None:
        try:
            for record in await self.parts.pool.open():
                if record.folder_id not in self.copies:
                    copy = LocalCopy(self.parts, record, self._group)
                    await copy.load()
                    self._add(copy)
        except STORAGE_ERRORS as error:
            self.problem = problem_of(error)
        else:
            self._is_open, self.problem = True, ""
        self.loaded.set()

    async def _forget_deleted(self) -> None:
        """Remove the empty copies of unknown volumes.

        Only an operator deletes their data, because the BBS may be older than that data.
        """
        for copy in self._unknown:
            async with copy.lock:
                if not (copy.is_removed or any(await copy.storage.contents())):
                    await copy.remove()

    def _add(self, copy: LocalCopy) -> None:
        self.copies[copy.record.folder_id] = copy
        self._group.create_task(copy.keep())

    async def _is_involved(self) -> bool:
        """Whether this cell needs to read the replication records.

        A cell without replicated volumes sends no additional requests.
        """
        if self.copies or self.is_awaited.is_set():
            return True
        if self._cell_lease_until() < self.parts.clock.boottime():
            return False
        volumes = (each.volume for each in await self.parts.records.recent_statuses())
        replicated = (each for each in volumes if is_replicated(each) or each.set_aside)
        return any(self.parts.cell_id in cells_with_data(each) for each in replicated)

    async def _read(self) -> bool:
        """Return whether stopped workloads are waiting for the next step."""
        clock = self.parts.clock
        sent_at, cell_lease_until = clock.boottime(), self._cell_lease_until()
        self.copies = {key: each for key, each in self.copies.items() if not each.is_removed}
        unknown = dict(self.copies)
        names = sorted({each.record.volume for each in unknown.values()})
        reply = await self.parts.records.list_replicated(names)
        offset, reports = seconds(reply.now) - clock.boottime(), []
        deleted = {*reply.deleted_folder_ids}
        for folder_id in sorted(deleted & unknown.keys()):
            unknown.pop(folder_id).observe_deletion()
        for volume in reply.volumes:
            copies = [x for x in self._copies_of(volume) if x.record.folder_id not in deleted]
            for copy in copies:
                unknown.pop(folder_id := copy.record.folder_id, None)
                found = (each for each in volume.folders if each.folder_id == folder_id)
                folder, addresses = next(found, VolumeFolder()), reply.cell_addresses
                copy.observe(
                    DirectoryView(volume, folder, addresses, sent_at, cell_lease_until, offset)
                )
            reports += list(self._reports(volume, copies))
        self._unknown = list(unknown.values())
        with suppress(TimeoutError):  # the next read renews the leases
            async with asyncio.timeout(_REPORT_MAX_S):
                for command in reports:
                    await self.parts.records.submit(command)
        folders = (folder for volume in reply.volumes for folder in volume.folders)
        return any(_is_urgent(each, seconds(reply.now)) for each in folders)

    def _copies_of(self, volume: Volume) -> list[LocalCopy]:
        """Create the copies that the volume's record requires."""
        cell_id = self.parts.cell_id
        for folder in volume.folders if self._is_open and not volume.removing else ():
            is_pooled = folder.replication.active or awaits_conversion(volume, folder)
            is_here = folder.cell_id == cell_id or replica_on(folder, cell_id) is not None
            if is_pooled and is_here and folder.folder_id not in self.copies:
                record = CopyRecord(volume.name, volume.volume_id, folder.index, folder.folder_id)
                self._add(LocalCopy(self.parts, record, self._group))
        wanted = volume.name, volume.volume_id
        listed = {each.folder_id for each in volume.folders}
        listed |= {each.folder_id for each in volume.set_aside}
        return [
            copy
            for folder_id, copy in self.copies.items()
            if folder_id in listed or (copy.record.volume, copy.record.volume_id) == wanted
        ]

    def _reports(self, volume: Volume, copies: Sequence[LocalCopy]) -> Iterator[Command]:
        """Yield the reports that concern no single copy, or a copy that does not exist."""
        cell_id, name, revision = self.parts.cell_id, volume.name, volume.provenance.revision
        own = [f for f in volume.folders if f.cell_id == cell_id and f.replication.active]
        if not self._is_open:
            for folder in (each for each in own if not each.lost):
                lost = ReportPrimary(
                    name=name, row_revision=revision, index=folder.index, step=ReportPrimary.LOST
                )
                yield Command(cause="the cell cannot open its pool", report_primary=lost)
        elif volume.removing:
            for folder in () if copies else own:
                drop = DropVolumeFolder(name=name, folder_id=folder.folder_id)
                yield Command(cause="the volume's data was deleted", drop_volume_folder=drop)
        else:
            entries = [_entry(copy, each) for copy in copies for each in copy.set_aside]
            listed = {each.id for each in volume.set_aside if each.cell_id == cell_id}
            if (found := {each.id for each in entries}) != listed:
                what = "set aside" if found - listed else "discarded"
                report = ReportSetAside(name=name, row_revision=revision, entries=entries)
                yield Command(cause=f"unreplicated writes were {what}", report_set_aside=report)


def _entry(copy: LocalCopy, set_aside_id: str) -> SetAsideData:
    return SetAsideData(
        id=set_aside_id,
        index=copy.record.index,
        folder_id=copy.record.folder_id,
        generation=generation_of_set_aside(set_aside_id),
        path=str(copy.storage.data_path(set_aside_id)),
        is_rollback=is_from_rollback(set_aside_id),
    )


def _is_urgent(folder: VolumeFolder, now: float) -> bool:
    is_recent = now - seconds(folder.replication.failover.since) < _URGENT_FOR_S
    return folder.replication.quiescing or (is_failing_over(folder) and is_recent)
