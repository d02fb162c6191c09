"""ContainerService/GetUsage on a member: queries each cell and adds the names of instances.

A cell that does not answer is named in the reply, which still contains the other cells' metrics.
"""

import asyncio
from collections.abc import Iterable

from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.crash_loops import crashes_of
from diegod.raftbbs.api.member_handle import MemberHandle, unhurried
from diegod.raftbbs.store.state import StateView
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.workloads import ContainerApi
from diegod.security.identity import Principal
from diegod.v1.container_pb2 import GetUsageReply, GetUsageRequest
from diegod.v1.record_pb2 import Cell

GET_USAGE = "diegod.v1.ContainerService/GetUsage"
_ANSWERS_WITHIN_S = 2.0  # shorter than a client waits for one member


class UsageOfCells:
    def __init__(self, handle: MemberHandle, dialer: Dialer) -> None:
        self._handle = handle
        self._dialer = dialer

    def handlers(self) -> Handlers:
        return {GET_USAGE: self.get_usage}

    async def get_usage(self, request: GetUsageRequest, caller: Principal) -> GetUsageReply:
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            cells = [c for c in _selected_cells(state, request) if c and c.state == Cell.PRESENT]
        if request.cell_id and not cells:
            raise DomainError(
                Reason.CELL_MISSING, f"cell {request.cell_id} is missing or does not exist"
            )
        whole = GetUsageReply()
        for reply in await asyncio.gather(*(self._ask(cell, request) for cell in cells)):
            whole.MergeFrom(reply)
        await self._name_instances(whole)
        return whole

    async def _ask(self, cell: Cell, request: GetUsageRequest) -> GetUsageReply:
        row = ContainerApi.GET_USAGE
        try:
            reply: GetUsageReply = await self._dialer.call(
                cell.address, row, request, _ANSWERS_WITHIN_S
            )
        except DomainError as error:
            reply = GetUsageReply()
            reply.unheard.add(cell_id=cell.cell_id, reason=error.message)
        return reply

    async def _name_instances(self, reply: GetUsageReply) -> None:
        """Add instance names for users, because cells report only guids."""
        containers = (each for cell in reply.cells for each in cell.containers)
        async with self._handle.snapshot() as state:
            async for container in unhurried(containers):
                guid = container.instance_guid
                row = state.actual_lrp(guid) if guid else None
                if row is not None:
                    container.process_guid, container.index = row.process_guid, row.index
                    container.crash_count = crashes_of(row)


def _selected_cells(state: StateView, request: GetUsageRequest) -> Iterable[Cell | None]:
    if request.cell_id:
        return [state.cell(request.cell_id)]
    if not request.instance_guids:
        return state.scan(Cell)
    rows = filter(None, map(state.actual_lrp, request.instance_guids))
    return map(state.cell, sorted({row.cell_id for row in rows}))
