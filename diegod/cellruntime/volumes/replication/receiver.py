"""Pulls snapshots from the primary. A replica retains its last one until the next is on disk."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, suppress
from typing import cast

import structlog

from diegod.cellruntime.volumes.backups.failures import PROBLEM_CHARACTERS_MAX
from diegod.cellruntime.volumes.replication.history import SnapshotId, history_of
from diegod.cellruntime.volumes.replication.interfaces import (
    STORAGE_ERRORS,
    PoolError,
    PoolFullError,
    ReplicationParts,
    problem_of,
)
from diegod.cellruntime.volumes.replication.record import CopyRecord
from diegod.cellruntime.volumes.replication.role_changes import set_aside_unless_inherited
from diegod.internal.v1.volume_replication_pb2 import PullSnapshotReply, PullSnapshotRequest
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.invisible_characters import in_one_line
from diegod.models.limits import SET_ASIDE_MAX
from diegod.models.replication.timing import SNAPSHOT_EVERY_S, WRITE_LEASE_S
from diegod.rpc.methods.internal import VolumeReplicaApi

#: The first reply waits for a snapshot, which flushes the primary's cached writes.
_FIRST_REPLY_MAX_S, _SILENCE_MAX_S = 120.0, 30.0
_POLL_S, _RETRY_S, _RETRY_MAX_S = 0.25, 1.0, 30.0
_VERIFY_EVERY_S = 24 * 3600.0

_log = structlog.get_logger("volumes")


class SnapshotReceiver:
    def __init__(self, parts: ReplicationParts, record: CopyRecord) -> None:
        self._parts, self._record = parts, record
        self._storage = parts.pool.storage(record.folder_id)
        self._now = parts.clock.boottime
        taken_at = record.snapshot_at or (record.snapshot.sequence / 1000 if record.snapshot else 0)
        #: The snapshot has every earlier write. Until the first transfer, this is an estimate.
        self.complete_until = self._now() - abs(parts.clock.wall() - taken_at)
        self.is_estimate = True
        #: The snapshot that the next agent would find. A move must not rely on a later one.
        self.recorded = record.snapshot
        self.problem = ""
        self.received_bytes = 0
        #: The containers are stopped, and wait for the last transfer of a move.
        self.is_urgent = False
        self._needs_full_copy = False
        self._verifying: SnapshotId | None = None
        self._damaged: SnapshotId | None = None

    async def keep(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._keep_verifying())
            await self._keep_pulling()

    async def _keep_pulling(self) -> None:
        worked_at, failures = self._now(), 0
        while True:
            started_at, pause_s = self._now(), _RETRY_S
            try:
                if self._record.size_mb:
                    await self._pull()
                    self.problem, worked_at, failures = "", self._now(), 0
                    pause_s = started_at + SNAPSHOT_EVERY_S - worked_at
            except DomainError as error:
                if self._now() - worked_at > WRITE_LEASE_S:  # not only a restart of the agent
                    is_reported = error.reason is Reason.RESOURCE_CONFLICT
                    why = error.message if is_reported else "the transfer failed"
                    self._set_problem(f"cell {self._record.primary}: {why}")
            except STORAGE_ERRORS as error:
                is_full, failures = isinstance(error, PoolFullError), failures + 1
                if is_full or failures > 1:
                    self._set_problem(problem_of(error))
                self._needs_full_copy |= not is_full  # the base may be damaged
                pause_s = min(_RETRY_S * failures, _RETRY_MAX_S)
            self.received_bytes = 0
            due_at = self._now() + pause_s
            with suppress(*STORAGE_ERRORS):  # the next transfer tries again, and reports it
                await self._remove_others()
            await asyncio.sleep(_POLL_S)
            while self._now() < due_at and not self.is_urgent:  # noqa: ASYNC110
                await asyncio.sleep(_POLL_S)

    async def _pull(self) -> None:
        record = self._record
        if self._damaged is not None:  # later snapshots share its blocks
            record.snapshot = self._damaged = None
        await self._remove_others()
        if (count := len((await self._storage.contents()).set_aside)) >= SET_ASIDE_MAX:
            raise PoolFullError(f"it has {count} set-aside copies, which is the limit: discard one")
        request = PullSnapshotRequest(folder_id=record.folder_id, generation=record.generation)
        if record.snapshot and not self._needs_full_copy:
            request.base.CopyFrom(record.snapshot.message())
        pull, sent_at = VolumeReplicaApi.PULL, self._now()
        stream = self._parts.dialer.stream(record.primary_address, pull, request, None)
        async with aclosing(cast("AsyncGenerator[PullSnapshotReply, None]", stream)) as replies:
            first = await _next_reply(replies, _FIRST_REPLY_MAX_S)
            snapshot = SnapshotId.of(first.snapshot)
            if snapshot is None or snapshot.generation != record.generation:
                raise DomainError(Reason.RESOURCE_CONFLICT, "it sent another writer generation")
            complete_until = sent_at - first.age_ms / 1000
            history = history_of(first.history)
            await set_aside_unless_inherited(self._parts, record, history)
            if snapshot != record.snapshot:
                if record.snapshot is None:
                    await self._save()
                await self._storage.receive(snapshot, self._data(replies))
                record.overhead_mb = await self._overhead_mb(snapshot, first)
                record.snapshot, record.history, self._needs_full_copy = snapshot, history, False
                record.snapshot_at = self._parts.clock.wall() - (self._now() - complete_until)
            self.complete_until, self.is_estimate = complete_until, False
        await self._save()

    async def _overhead_mb(self, snapshot: SnapshotId, first: PullSnapshotReply) -> int:
        """Raises PoolError if the reserved space is too small. A complete copy is then compact."""
        if not first.HasField("used_mb"):
            return 0
        overhead_mb = max(0, await self._storage.used_mb(snapshot) - first.used_mb)
        if overhead_mb > self._record.size_mb:
            raise PoolError(f"its copy takes {overhead_mb} MB more than the primary's")
        return overhead_mb

    async def _save(self) -> None:
        await self._storage.save(self._record)
        self.recorded = self._record.snapshot

    async def _data(self, replies: AsyncIterator[PullSnapshotReply]) -> AsyncIterator[bytes]:
        while not (reply := await _next_reply(replies, _SILENCE_MAX_S)).is_complete:
            self.received_bytes += len(reply.data)
            yield reply.data

    async def _remove_others(self) -> None:
        """Save the record, then delete the other snapshots.

        The record on disk must never name a snapshot that was deleted.
        """
        await self._save()
        await self._storage.retain_only((self._record.snapshot, self._verifying))

    async def _keep_verifying(self) -> None:
        """Verify the snapshot periodically.

        Nothing else reads a replica, so damage would otherwise appear only after a failover.
        """
        while True:
            await asyncio.sleep(self._parts.ids.uniform(0.5, 1.0) * _VERIFY_EVERY_S)
            self._verifying = snapshot = self._record.snapshot
            with suppress(*STORAGE_ERRORS):  # a pool that does not work also fails the transfers
                if snapshot is not None and not await self._storage.is_intact(snapshot):
                    self._set_problem("its copy is damaged, and is being received again")
                    self._damaged = snapshot
            self._verifying = None

    def _set_problem(self, problem: str) -> None:
        problem = in_one_line(problem, PROBLEM_CHARACTERS_MAX)
        if problem != self.problem:
            _log.warning("volume.receive_failed", volume=self._record.volume, why=problem)
        self.problem = problem


async def _next_reply(
    replies: AsyncIterator[PullSnapshotReply], timeout_s: float
) -> PullSnapshotReply:
    """Return the next reply.

    `btrfs receive` accepts some truncated streams, so the end of a stream is an error.
    """
    try:
        async with asyncio.timeout(timeout_s):
            return await anext(replies)
    except (TimeoutError, StopAsyncIteration):
        raise DomainError(Reason.UNAVAILABLE, "the transfer was interrupted") from None
