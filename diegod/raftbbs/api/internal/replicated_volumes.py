"""ReplicatedVolumeService: the volume records that a cell needs for replication.

A primary derives its write lease from this read, so the read must never be stale.
"""

from collections.abc import Callable

from diegod.internal.v1 import volume_replication_pb2 as api
from diegod.models.definitions.deleted_data import folder_ids
from diegod.models.replication.directories import cells_with_data, is_replicated
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.resources.deleted_data import all_deleted
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1.record_pb2 import Volume


class ReplicatedVolumeService:
    def __init__(self, handle: MemberHandle, wall: Callable[[], float]) -> None:
        self._handle = handle
        self._wall = wall

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.ReplicatedVolumeService/List": self.list}

    async def list(
        self, request: api.ListReplicatedVolumesRequest, caller: Principal
    ) -> api.ListReplicatedVolumesReply:
        await self._handle.read(stale=False)
        reply = api.ListReplicatedVolumesReply(now=stamp(int(self._wall() * NS_PER_S)))
        names = set(request.names)
        with self._handle.state() as state:
            reply.deleted_folder_ids.extend(folder_ids(all_deleted(state), caller.id))
            for volume in state.scan(Volume):
                has_copies = is_replicated(volume) or volume.set_aside
                cells = cells_with_data(volume) if has_copies else set()
                if volume.name in names or caller.id in cells:
                    reply.volumes.append(volume)
                    for cell in filter(None, map(state.cell, sorted(cells))):
                        reply.cell_addresses[cell.cell_id] = cell.address
        return reply
