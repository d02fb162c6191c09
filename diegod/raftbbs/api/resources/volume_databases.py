"""The state of the databases in volumes. It is not stored: a member queries their cells."""

import asyncio
from collections.abc import Collection
from contextlib import suppress

from diegod.internal.v1.database_status_pb2 import ListDatabaseStatusesRequest
from diegod.models.errors import DomainError
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods import method
from diegod.specs.databases.names import PREFIX
from diegod.v1.record_pb2 import Cell
from diegod.v1.volume_pb2 import VolumeStatus

_LIST = "diegod.internal.v1.DatabaseStatusService/List"
_TIMEOUT_S = 1.0  # shorter than a client waits for one member


async def add_databases(
    handle: MemberHandle, dialer: Dialer, statuses: Collection[VolumeStatus]
) -> None:
    """Fill in `database`. A cell that does not respond or runs an earlier release adds nothing."""
    by_cell: dict[str, list[VolumeStatus]] = {}
    for each in statuses:
        if each.volume.name.startswith(PREFIX) and each.volume.folders:
            by_cell.setdefault(each.volume.folders[0].cell_id, []).append(each)
    with handle.state() as state:
        cells = [state.cell(each) for each in by_cell]

    async def query(cell: Cell) -> None:
        with suppress(DomainError):
            request = ListDatabaseStatusesRequest()
            reply = await dialer.call(cell.address, method(_LIST), request, _TIMEOUT_S)
            for status in by_cell[cell.cell_id]:
                if status.volume.name in reply.by_volume:
                    status.database.MergeFrom(reply.by_volume[status.volume.name])

    await asyncio.gather(*(query(cell) for cell in cells if cell and cell.state == Cell.PRESENT))
