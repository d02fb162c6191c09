"""One copy of a replicated directory on this cell. It takes the role that the BBS assigns to it."""

import asyncio
from contextlib import suppress
from pathlib import Path

import structlog

from diegod.cellruntime.volumes.replication.history import SnapshotId
from diegod.cellruntime.volumes.replication.interfaces import (
    STORAGE_ERRORS,
    DirectoryView,
    PoolError,
    ReplicationParts,
    problem_of,
)
from diegod.cellruntime.volumes.replication.primary import PrimaryRole
from diegod.cellruntime.volumes.replication.record import CopyRecord
from diegod.cellruntime.volumes.replication.replica import ReplicaRole
from diegod.cellruntime.volumes.replication.role_changes import (
    become_primary,
    leave_generation,
    read_history,
    set_aside_unless_inherited,
)
from diegod.internal.v1.command_pb2 import ReportPrimary
from diegod.models.errors import DomainError
from diegod.models.replication.directories import (
    awaits_conversion,
    has_complete_replica,
    is_failing_over,
    replica_on,
)
from diegod.models.replication.promotion import order_of
from diegod.v1.record_pb2 import VolumeFolder, VolumeReplica

_CLEAN_EVERY_S = 2.0
_PROMOTION_ATTEMPTS = 5

_log = structlog.get_logger("volumes")


class LocalCopy:
    def __init__(
        self, parts: ReplicationParts, record: CopyRecord, group: asyncio.TaskGroup
    ) -> None:
        """`group` runs the background task of the role."""
        self._parts, self._group = parts, group
        self.record = record
        self.storage = parts.pool.storage(record.folder_id)
        self.role: PrimaryRole | ReplicaRole | None = None
        self.set_aside: list[str] = []
        self.problem = ""
        #: The `rootfs` of the primary's most recent instances, if this copy is a replica.
        self.standby_rootfs: list[str] = []
        #: The location of a new plain directory that a container is waiting for.
        self.first_use: Path | None = None
        #: The names of the exports that the agent itself is reading.
        self.exports: set[str] = set()
        #: Held while the copy acts on a view.
        self.lock = asyncio.Lock()
        self.is_removed = False
        self._running: asyncio.Task[None] | None = None
        self._view: DirectoryView | None = None
        self._is_deleted = record.is_deleted
        self._has_news = asyncio.Event()
        self._failed_promotions = 0

    async def load(self) -> None:
        """Continue in the recorded role, so that leases are renewed without the BBS."""
        record, contents = self.record, await self.storage.contents()
        self.set_aside = list(contents.set_aside)
        if record.snapshot not in contents.snapshots:
            record.snapshot = None
        if record.is_deleted:
            await self._parts.pool.reserve(record.folder_id, 0)
        elif record.primary == self._parts.cell_id:
            if contents.has_live:
                self._start(PrimaryRole(self._parts, record, contents.snapshots))
        elif record.primary and not contents.has_live:  # otherwise the next view decides
            self._start(ReplicaRole(self._parts, record))

    def observe(self, view: DirectoryView) -> None:
        """Views must arrive in the order of their reads."""
        if isinstance(self.role, PrimaryRole):
            self.role.links.renew_from_bbs(view)
        self._view, self._is_deleted = view, False
        self._has_news.set()

    def observe_deletion(self) -> None:
        self._view, self._is_deleted = None, True
        self._has_news.set()

    async def keep(self) -> None:
        """Run until the copy is removed."""
        while not self.is_removed:
            with suppress(TimeoutError):
                async with asyncio.timeout(_CLEAN_EVERY_S):
                    await self._has_news.wait()
            async with self.lock:
                self._has_news.clear()
                view, self._view = self._view, None
                if not self.is_removed:
                    await self._step(view)

    async def _step(self, view: DirectoryView | None) -> None:
        try:
            try:
                if view is not None:
                    await self._resume(view)
                    await self._follow(view)
                    self.problem = ""
                elif self._is_deleted and (self.role or not self.record.is_deleted):
                    await self._suspend()
            finally:
                await self._clean_up()
        except DomainError as error:
            _log.debug("volume.report_failed", volume=self.record.volume, why=error.message)
        except STORAGE_ERRORS as error:
            if problem_of(error) != self.problem:
                _log.warning("volume.replication_failed", volume=self.record.volume, why=str(error))
            self.problem = problem_of(error)

    async def _suspend(self) -> None:
        """Stop as if the agent had exited, and release the reserved space."""
        await self._stop()
        self.record.is_deleted, self.problem = True, ""
        await self.storage.save(self.record)
        await self.load()

    async def _resume(self, view: DirectoryView) -> None:
        """Continue after an undelete, which can have given the directory to another volume."""
        record, volume = self.record, view.volume
        index = view.folder.index if view.folder.folder_id else record.index
        owner = volume.name, volume.volume_id, index
        if record.is_deleted or (record.volume, record.volume_id, record.index) != owner:
            await self._stop()
            record.volume, record.volume_id, record.index = owner
            record.is_deleted, record.size_mb = False, 0
            await self.storage.save(record)
            await self.load()

    async def _clean_up(self) -> None:
        if isinstance(self.role, PrimaryRole):
            await self.role.source.prune(self.role.links.by_cell)
        users = self._parts.users
        await self.storage.retain_exports(
            lambda name: name in self.exports or users.may_exist(name)
        )

    async def _follow(self, view: DirectoryView) -> None:
        folder, cell_id = view.folder, self._parts.cell_id
        if view.volume.removing:
            if not self._parts.users.is_mounted((self.record.volume, self.record.index)):
                await self.remove()
            return
        if folder.replication.unconfirmed:
            if isinstance(self.role, PrimaryRole):
                await self.role.claim(view)
            return
        for each in view.volume.set_aside:
            if each.discarding and each.id in self.set_aside:
                await self.storage.delete(each.id)
                self.set_aside.remove(each.id)
        if folder.cell_id == cell_id:
            await self._as_primary(view)
        elif (listed := replica_on(folder, cell_id)) is not None:
            await self._as_replica(view, listed)
        else:
            await self._as_unlisted(view)

    async def _as_primary(self, view: DirectoryView) -> None:
        state = view.folder.replication
        if self.role and has_complete_replica(view.folder) and self._parts.pool.is_read_only:
            await self._report_lost(view, "the cell's pool is read-only")
            raise PoolError("the pool is read-only")
        if isinstance(self.role, PrimaryRole) and self.record.generation >= state.generation:
            await self.role.follow(view)
            await self._reserve(view)
        elif not state.active:
            await self._convert(view)
        elif snapshot := self._promoted_snapshot(view):
            await self._promote_or_give_up(view, snapshot)
        else:
            await self._leave(view)
            await self._report_lost(view, "the volume's data is missing")

    async def _promote_or_give_up(self, view: DirectoryView, snapshot: SnapshotId) -> None:
        """Try to promote this replica.

        The attempts continue until another replica has been promoted.
        """
        try:
            await self._promote(view, snapshot)
        except STORAGE_ERRORS as error:
            self._failed_promotions += 1
            if self._failed_promotions >= _PROMOTION_ATTEMPTS and has_complete_replica(view.folder):
                await self._report_lost(view, f"the promotion failed: {problem_of(error)}")
            raise

    async def _report_lost(self, view: DirectoryView, cause: str) -> None:
        if not view.folder.lost:
            await self._parts.report(view, ReportPrimary(step=ReportPrimary.LOST), cause)

    def _promoted_snapshot(self, view: DirectoryView) -> SnapshotId | None:
        """Return the snapshot that the generation starts from, if this copy has not started it."""
        state, snapshot = view.folder.replication, self.record.snapshot
        if snapshot is None or not state.ancestors or self.record.generation >= state.generation:
            return None
        generation, sequence = order_of(state.ancestors[-1])
        return (
            snapshot
            if snapshot.generation == generation and snapshot.sequence >= sequence
            else None
        )

    async def _promote(self, view: DirectoryView, source: SnapshotId | Path) -> None:
        await self._stop()
        self.record = await become_primary(self._parts, self.record, view, source)
        await self.load()

    async def _convert(self, view: DirectoryView) -> None:
        if self.record.primary:  # the BBS was restored to a state before the conversion
            await self._leave(view)
        if self.first_use is not None:
            await self._reserve(view)
            await self._promote(view, self.first_use)
        elif not awaits_conversion(view.volume, view.folder):
            await self._as_unlisted(view)
        elif data := await self._parts.plain.plain_data(self.record.folder_id):
            try:
                await self._convert_data(view, data)
            except STORAGE_ERRORS as error:
                report = ReportPrimary(step=ReportPrimary.ABORT, problem=problem_of(error))
                await self._parts.report(view, report, "the conversion failed")

    async def _convert_data(self, view: DirectoryView, data: Path) -> None:
        """Convert a plain directory to a replicated one.

        The checks come first, so that a conversion that must fail stops no instance.
        """
        parts, key = self._parts, (self.record.volume, self.record.index)
        if self.record.size_mb != view.volume.size_mb:
            used_mb = await parts.plain.plain_used_mb(self.record.folder_id)
            if used_mb >= view.volume.size_mb:
                size = f"{view.volume.size_mb} MB"
                raise PoolError(f"it uses {used_mb} MB, but its size is {size}: raise --size")
            await self._reserve(view)
        if view.folder.replication.quiescing:
            if task := parts.users.task_using(key):  # it started just before the quiesce
                report = ReportPrimary(step=ReportPrimary.ABORT)
                await parts.report(view, report, f"the conversion waits for task {task}")
            elif not parts.users.is_mounted(key):
                await self._promote(view, data.parent)
        elif not parts.users.task_using(key):
            report = ReportPrimary(step=ReportPrimary.QUIESCE)
            await parts.report(view, report, "the volume is ready for its conversion")

    async def _as_replica(self, view: DirectoryView, listed: VolumeReplica) -> None:
        role, wanted = self.role, (view.folder.cell_id, view.folder.replication.generation)
        if (
            not isinstance(role, ReplicaRole)
            or (self.record.primary, self.record.generation) != wanted
        ):
            await self._leave(view)
            self.record.primary, self.record.generation = wanted
            self.record.withholds_leases = is_failing_over(view.folder)
            self._start(role := ReplicaRole(self._parts, self.record))
        await role.follow(view, listed)
        self.set_aside = list((await self.storage.contents()).set_aside)
        await self._reserve(view)

    async def _as_unlisted(self, view: DirectoryView) -> None:
        if self.record.primary or self.record.size_mb or not self.set_aside:
            await self._leave(view)
            if self.record.snapshot and _is_primary_in_doubt(view.folder):
                return  # this may be the last copy
            if self.record.snapshot:
                history = await read_history(self._parts, view)
                await set_aside_unless_inherited(self._parts, self.record, history)
                self.set_aside = list((await self.storage.contents()).set_aside)
            if not self.set_aside:
                await self._remove_from_pool()
                return
            self.record.snapshot = None
            await self.storage.retain_only(())
            await self._parts.pool.reserve(self.record.folder_id, 0)
            self.record.size_mb = 0
            await self.storage.save(self.record)

    async def remove(self) -> None:
        """Delete everything, including the data that was set aside."""
        await self._stop()
        await self._parts.fence.release(self.record.folder_id)
        await self._remove_from_pool()

    async def _remove_from_pool(self) -> None:
        await self._parts.pool.remove(self.record.folder_id)
        self.is_removed = True

    async def _leave(self, view: DirectoryView) -> None:
        await self._stop()
        self.record = await leave_generation(self._parts, self.record, view)
        self.set_aside = list((await self.storage.contents()).set_aside)

    async def _reserve(self, view: DirectoryView) -> None:
        if self.record.size_mb != view.volume.size_mb:
            await self._parts.pool.reserve(self.record.folder_id, view.volume.size_mb)
            self.record.size_mb = view.volume.size_mb
            await self.storage.save(self.record)

    def _start(self, role: PrimaryRole | ReplicaRole) -> None:
        self.role, self._running = role, self._group.create_task(role.keep())
        self._failed_promotions = 0

    async def _stop(self) -> None:
        role, self.role = self.role, None
        if self._running is not None:
            self._running.cancel()
            await asyncio.wait([self._running])
        if isinstance(role, PrimaryRole):
            await role.source.close()


def _is_primary_in_doubt(folder: VolumeFolder) -> bool:
    return folder.lost or is_failing_over(folder)
