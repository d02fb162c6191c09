"""The role of a copy that can be promoted. It grants write leases, except during a failover."""

import asyncio
import math

from diegod.cellruntime.core.write_leases import ReplicaPromise
from diegod.cellruntime.volumes.replication.history import SnapshotId
from diegod.cellruntime.volumes.replication.interfaces import DirectoryView, ReplicationParts
from diegod.cellruntime.volumes.replication.receiver import SnapshotReceiver
from diegod.cellruntime.volumes.replication.record import CopyRecord
from diegod.internal.v1.command_pb2 import Command, OfferPromotion
from diegod.internal.v1.volume_replication_pb2 import RenewWriteLeaseReply
from diegod.models.replication.directories import is_failing_over
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.v1.record_pb2 import PromotionOffer, VolumeReplica


class ReplicaRole:
    def __init__(self, parts: ReplicationParts, record: CopyRecord) -> None:
        self._parts, self._record = parts, record
        self._now = parts.clock.boottime
        self._promise = ReplicaPromise(self._now())
        self._receiver = SnapshotReceiver(parts, record)
        self._receiving: asyncio.Task[None] | None = None
        self._may_receive = asyncio.Event()
        if not record.withholds_leases:
            self._may_receive.set()

    async def keep(self) -> None:
        while True:
            await self._may_receive.wait()
            if self._may_receive.is_set():
                async with asyncio.TaskGroup() as group:
                    self._receiving = group.create_task(self._receiver.keep())

    def renew_lease(self, cell_id: str, generation: int) -> RenewWriteLeaseReply:
        record, receiver = self._record, self._receiver
        if record.withholds_leases or (cell_id, generation) != (record.primary, record.generation):
            return RenewWriteLeaseReply()
        self._promise.grant(self._now())
        return RenewWriteLeaseReply(
            granted=True,
            snapshot=receiver.recorded.message() if receiver.recorded else None,
            lag_ms=math.ceil((self._now() - receiver.complete_until) * 1000),
            problem=receiver.problem,
            received_bytes=receiver.received_bytes,
        )

    async def follow(self, view: DirectoryView, listed: VolumeReplica) -> None:
        """Transfers continue until the leases have expired, because the primary may be alive."""
        record, folder = self._record, view.folder
        record.primary_address = view.addresses.get(folder.cell_id, record.primary_address)
        record.withholds_leases = is_failing_over(folder)
        self._receiver.is_urgent = (
            folder.replication.quiescing and folder.moving_to == listed.cell_id
        )
        if not record.withholds_leases:
            self._may_receive.set()
            return
        if listed.state == VolumeReplica.COPYING:  # the primary's lease may not depend on it
            return
        self._promise.note_failover(folder.replication.failover, self._now())
        if self._promise.is_primary_fenced(self._now()):
            await self._stop_receiving()
            is_offered = SnapshotId.of(listed.offer.snapshot) == record.snapshot
            if not (listed.HasField("offer") and is_offered):
                await self._offer(view)

    async def _stop_receiving(self) -> None:
        self._may_receive.clear()
        if self._receiving is not None:
            self._receiving.cancel()
            await asyncio.wait([self._receiving])

    async def _offer(self, view: DirectoryView) -> None:
        record, failover, offer = self._record, view.folder.replication.failover, PromotionOffer()
        if record.snapshot is not None:
            await self._parts.pool.storage(record.folder_id).save(record)  # for the next agent
            complete_until, offset = self._receiver.complete_until, view.cluster_time_offset
            if self._receiver.is_estimate:  # this machine may have booted with a slow clock
                taken_at = self._promise.local_time(record.snapshot.sequence / 1000)
                complete_until = min(complete_until, taken_at)
            loss_s = self._promise.loss_s(complete_until)
            offer = PromotionOffer(
                snapshot=record.snapshot.message(),
                complete_until=stamp(int((complete_until + offset) * NS_PER_S)),
                loss_ms=math.ceil(loss_s * 1000),
            )
        command = OfferPromotion(
            name=record.volume, index=record.index, attempt=failover.attempt, offer=offer
        )
        cause = "the primary's write leases have expired"
        await self._parts.records.submit(Command(cause=cause, offer_promotion=command))
