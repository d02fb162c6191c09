"""The role of the copy that containers mount. It keeps the directory's record up to date."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress

from diegod.cellruntime.volumes.replication.handover import Handover
from diegod.cellruntime.volumes.replication.history import SnapshotId
from diegod.cellruntime.volumes.replication.interfaces import (
    STORAGE_ERRORS,
    DirectoryView,
    ReplicationParts,
)
from diegod.cellruntime.volumes.replication.record import CopyRecord
from diegod.cellruntime.volumes.replication.replica_links import ReplicaLinks
from diegod.cellruntime.volumes.replication.snapshots import SnapshotSource
from diegod.internal.v1.command_pb2 import Command, ReportPrimary, UseVolume
from diegod.models.limits import VOLUME_MAX_LOSS_MS
from diegod.models.replication.directories import is_failing_over
from diegod.v1.record_pb2 import VolumeReplica
from diegod.v1.volume_pb2 import ReplicationStatus

#: A container starts only if the lease lasts at least this long.
_START_LEASE_S = 3.0
_REPORT_SIZE_EVERY_S, _SAME_SIZE_SHARE = 60.0, 0.05
_POLL_S = 0.1
#: A measurement reads every directory, so it gets at most this share of the time.
_MEASURE_EVERY_S, _MEASURE_SHARE = 3.0, 0.01


class PrimaryRole:
    def __init__(
        self, parts: ReplicationParts, record: CopyRecord, snapshots: Sequence[SnapshotId]
    ) -> None:
        self._parts, self._record = parts, record
        self._storage = parts.pool.storage(record.folder_id)
        self.links = ReplicaLinks(parts, record)
        self.source = SnapshotSource(parts, record, snapshots)
        self.max_loss_ms = VOLUME_MAX_LOSS_MS
        self._handover = Handover(parts, self.source, 0)
        self._limit_mb = 0
        self._is_recorded = False
        self._report_size_at = 0.0

    @property
    def is_mountable(self) -> bool:
        has_lease = self._is_recorded and self.links.lease_left_s > _START_LEASE_S
        return has_lease and self._parts.fence.is_open(self._record.folder_id)

    def status(self) -> ReplicationStatus:
        return ReplicationStatus(
            index=self._record.index,
            path=str(self._storage.data_path()),
            replicas=self.links.lags(),
            used_mb=self._used_mb(),
        )

    def _used_mb(self) -> int:
        return max(0, self._parts.pool.used_mb(self._record.folder_id) - self._record.overhead_mb)

    async def keep(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._keep_measuring())
            await self.links.keep()

    async def _keep_measuring(self) -> None:
        """Space that a hole or an overwrite has not freed must not fill the volume."""
        record, now, pause_s = self._record, self._parts.clock.boottime, _MEASURE_EVERY_S
        while True:
            await asyncio.sleep(pause_s)
            started_at = now()
            if record.overhead_mb or 2 * self._used_mb() > record.size_mb:
                with suppress(*STORAGE_ERRORS):  # the other operations report a broken pool
                    record.overhead_mb = min(record.size_mb, await self._storage.overhead_mb())
            pause_s = max(_MEASURE_EVERY_S, (now() - started_at) / _MEASURE_SHARE)

    async def flush(self) -> None:
        """Wait until the replicas that respond have every write."""
        if links := [each for each in self.links.by_cell.values() if each.snapshot]:
            last = await self.source.current()
            while any((each.snapshot or last) < last for each in links):  # noqa: ASYNC110
                await asyncio.sleep(_POLL_S)

    async def claim(self, view: DirectoryView) -> None:
        """Correct a record that was restored from a backup."""
        record, state = self._record, view.folder.replication
        is_recorded = (view.folder.cell_id, state.generation) == (record.primary, record.generation)
        has_others = {each.cell_id for each in state.replicas} != record.promotable.keys()
        if record.generation > state.generation or (is_recorded and has_others):
            report = ReportPrimary(step=ReportPrimary.CLAIM, generation=record.generation)
            report.replicas.extend(VolumeReplica(cell_id=each) for each in record.promotable)
            await self._parts.report(view, report, "this cell has the newest writer generation")

    async def follow(self, view: DirectoryView) -> None:
        """Act on a record that names this cell as the primary. It sends at most one report."""
        folder, state, generation = view.folder, view.folder.replication, self._record.generation
        if not state.active:
            report = ReportPrimary(step=ReportPrimary.ACTIVATE, generation=generation)
            await self._parts.report(view, report, "the volume's data is in the pool")
        elif is_failing_over(folder) or folder.lost or state.generation != generation:
            report = ReportPrimary(step=ReportPrimary.RESUME, generation=generation)
            await self._parts.report(view, report, "the primary has returned with all its data")
        else:
            await self._maintain(view)

    async def _maintain(self, view: DirectoryView) -> None:
        record, folder = self._record, view.folder
        self.max_loss_ms = view.volume.max_loss_ms or VOLUME_MAX_LOSS_MS
        if self._limit_mb != (limit_mb := record.size_mb + record.overhead_mb):
            await self._storage.limit_size(limit_mb)
            self._limit_mb = limit_mb
        if not self._is_recorded:
            self._is_recorded = True
            await self._parts.plain.remove_plain(record.folder_id)
        await self.links.follow(view)
        listed = list(folder.replication.replicas)
        found = [self.links.state_of(each, self.max_loss_ms / 1000) for each in listed]
        if changed := [each for each in found if each not in listed]:
            report = ReportPrimary(step=ReportPrimary.REPLICAS, replicas=changed)
            await self._parts.report(view, report, _describe(changed[0]))
        elif folder.moving_to:
            if self._handover.move != folder.move:
                self._handover = Handover(self._parts, self.source, folder.move)
            await self._handover.advance(view, self.links.by_cell[folder.moving_to])
        else:
            await self._report_size(view)

    async def _report_size(self, view: DirectoryView) -> None:
        record, now, known_mb = self._record, self._parts.clock.boottime(), view.folder.used_mb
        used_mb = self._used_mb()
        is_different = used_mb and abs(used_mb - known_mb) > known_mb * _SAME_SIZE_SHARE
        if is_different and now >= self._report_size_at:
            self._report_size_at = now + _REPORT_SIZE_EVERY_S
            use = UseVolume(
                name=record.volume, index=record.index, folder_id=record.folder_id, used_mb=used_mb
            )
            cause = f"the volume uses {used_mb} MB"
            await self._parts.records.submit(Command(cause=cause, use_volume=use))


def _describe(replica: VolumeReplica) -> str:
    state = VolumeReplica.State.Name(replica.state).lower()
    what = "cannot receive snapshots" if replica.problem else f"is {state}"
    return f"the replica on {replica.cell_id} {what}"
