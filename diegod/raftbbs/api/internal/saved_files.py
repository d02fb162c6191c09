"""SavedFilesService: reports to a cell which volumes the replacement of its instance mounts."""

from diegod.internal.v1 import saved_files_pb2 as api
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.workloads.lrps import latest_definition
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal


class SavedFilesService:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.SavedFilesService/ListNextMounts": self.list_next_mounts}

    async def list_next_mounts(
        self, request: api.ListNextMountsRequest, caller: Principal
    ) -> api.ListNextMountsReply:
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            row = state.actual_lrp(request.instance_guid)
            lrp = state.desired_lrp(row.process_guid) if row and row.cell_id == caller.id else None
            if lrp is None or lrp.removing or not lrp.needs.volumes:
                return api.ListNextMountsReply()
            mounts = latest_definition(state, lrp).volume_mounts
        return api.ListNextMountsReply(mounts=[each for each in mounts if each.volume])
