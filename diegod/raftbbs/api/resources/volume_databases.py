"""The state of the databases in volumes. It is not stored: a member queries their cells."""

import asyncio
from collections.abc import Collection
from contextlib import suppress

from diegod.internal.v1.database_status_pb2 import ListDatabaseStatusesRequest
from diegod.models.databases.names import PREFIX
from diegod.models.errors import DomainError
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.resources.databases import missing_primary
from diegod.raftbbs.core.databases.lookup import database_key
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods.internal import DatabaseStatusApi
from diegod.v1.database_pb2 import Database
from diegod.v1.record_pb2 import Cell
from diegod.v1.volume_pb2 import DatabaseStatus, VolumeStatus

_TIMEOUT_S = 1.0  # shorter than a client waits for one member


async def add_databases(
    handle: MemberHandle, dialer: Dialer, statuses: Collection[VolumeStatus], now: float
) -> None:
    """Fill in `database`. A cell that does not respond adds nothing."""
    by_cell: dict[str, list[VolumeStatus]] = {}
    for each in statuses:
        if each.volume.name.startswith(PREFIX):
            for cell_id in {directory.cell_id for directory in each.volume.folders}:
                by_cell.setdefault(cell_id, []).append(each)
    with handle.state() as state:
        cells = [state.cell(each) for each in by_cell]
        for volume, status in ((x.volume, x.database) for x in statuses if x.volume.replicated_by):
            if record := state.get(Database, database_key(volume.domain, volume.replicated_by)):
                status.alarms.extend(missing_primary(state, record, now))

    async def query(cell: Cell) -> None:
        with suppress(DomainError):
            request = ListDatabaseStatusesRequest()
            reply = await dialer.call(cell.address, DatabaseStatusApi.LIST, request, _TIMEOUT_S)
            for status in by_cell[cell.cell_id]:
                if status.volume.name in reply.by_volume:
                    _merge(status, reply.by_volume[status.volume.name])

    await asyncio.gather(*(query(cell) for cell in cells if cell and cell.state == Cell.PRESENT))


def _merge(status: VolumeStatus, server: DatabaseStatus) -> None:
    """Merge one server's status into the volume's, and prefer the primary's report.

    A replaced primary has no standby, so it ranks lower.
    """

    def rank(each: DatabaseStatus) -> tuple[int, bool]:
        return sum(bool(x.role) for x in each.report.replication.members), each.HasField("report")

    status.database.SetInParent()
    status.database.alarms.extend(server.alarms)
    if rank(server) > rank(status.database):
        status.database.report.CopyFrom(server.report)
