"""VolumeReplicaService: the calls between a primary and its replicas, and the query for the lag."""

from collections.abc import AsyncIterator
from contextlib import aclosing, suppress

from diegod.cellruntime.volumes.replication.history import SnapshotId, history_message
from diegod.cellruntime.volumes.replication.interfaces import SERVICE, STORAGE_ERRORS, problem_of
from diegod.cellruntime.volumes.replication.manager import VolumeReplication
from diegod.cellruntime.volumes.replication.primary import PrimaryRole
from diegod.cellruntime.volumes.replication.replica import ReplicaRole
from diegod.internal.v1 import volume_replication_pb2 as api
from diegod.models.errors import DomainError, Reason
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal

_STANDBY_IMAGES_MAX = 16


class VolumeReplicaService:
    def __init__(self, replication: VolumeReplication) -> None:
        self._replication = replication

    def handlers(self) -> Handlers:
        return {
            f"{SERVICE}/Pull": self.pull,
            f"{SERVICE}/RenewLease": self.renew_lease,
            f"{SERVICE}/ReadHistory": self.read_history,
            f"{SERVICE}/GetLag": self.get_lag,
        }

    async def pull(
        self, request: api.PullSnapshotRequest, caller: Principal
    ) -> AsyncIterator[api.PullSnapshotReply]:
        copy = self._replication.copies.get(request.folder_id)
        primary = copy.role if copy and copy.record.generation == request.generation else None
        if not isinstance(primary, PrimaryRole):
            raise DomainError(Reason.RESOURCE_CONFLICT, "it does not have the primary")
        if caller.id not in primary.links.by_cell:
            raise DomainError(Reason.PERMISSION_DENIED, f"cell {caller.id} is not a replica")
        try:
            async with aclosing(primary.source.stream(caller.id, SnapshotId.of(request.base))) as s:
                async for reply in s:
                    yield reply
        except STORAGE_ERRORS as error:
            raise DomainError(Reason.RESOURCE_CONFLICT, problem_of(error)) from None

    async def renew_lease(
        self, request: api.RenewWriteLeaseRequest, caller: Principal
    ) -> api.RenewWriteLeaseReply:
        copy = self._replication.copies.get(request.folder_id)
        reply = api.RenewWriteLeaseReply()
        if copy is not None and isinstance(copy.role, ReplicaRole):
            reply = copy.role.renew_lease(caller.id, request.generation)
            if reply.granted and request.rootfs:
                copy.standby_rootfs = request.rootfs[:_STANDBY_IMAGES_MAX]
        reply.cell_id = self._replication.parts.cell_id
        reply.problem = (copy or self._replication).problem or reply.problem
        return reply

    async def read_history(
        self, request: api.ReadHistoryRequest, caller: Principal
    ) -> api.SnapshotHistory:
        copy = self._replication.copies.get(request.folder_id)
        if copy is None or not isinstance(copy.role, PrimaryRole):
            raise DomainError(Reason.RESOURCE_CONFLICT, "it does not have the primary")
        return history_message(copy.record.history)

    async def get_lag(
        self, request: api.GetReplicaLagRequest, caller: Principal
    ) -> api.GetReplicaLagReply:
        primaries = self._replication.primaries()
        reply = api.GetReplicaLagReply(
            directories={record.folder_id: primary.status() for record, primary in primaries}
        )
        with suppress(*STORAGE_ERRORS):
            reply.growth_max_mb = await self._replication.parts.pool.growth_max_mb()
        return reply
