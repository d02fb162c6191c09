"""The progress of volume moves. It is not replicated: a member queries the cells that copy."""

import asyncio
from collections.abc import Collection
from contextlib import suppress

from diegod.internal.v1.volume_copy_pb2 import GetCopyProgressRequest
from diegod.models.errors import DomainError
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods.internal import VolumeCopyApi
from diegod.v1.record_pb2 import Cell
from diegod.v1.volume_pb2 import VolumeStatus

_TIMEOUT_S = 1.0  # shorter than a client waits for one member


async def add_progress(
    handle: MemberHandle, dialer: Dialer, statuses: Collection[VolumeStatus]
) -> None:
    """Fill in `moves`. A cell that does not answer adds nothing."""
    targets = {each.moving_to for status in statuses for each in status.volume.folders} - {""}
    with handle.state() as state:
        cells = [cell for each in sorted(targets) if (cell := state.cell(each)) is not None]
    by_name = {status.volume.name: status for status in statuses}

    async def query(cell: Cell) -> None:
        with suppress(DomainError):
            reply = await dialer.call(
                cell.address, VolumeCopyApi.GET_PROGRESS, GetCopyProgressRequest(), _TIMEOUT_S
            )
            for copy in reply.copies:
                status = by_name.get(copy.name, VolumeStatus())
                moving = {(each.index, each.moving_to, each.move) for each in status.volume.folders}
                if (copy.index, cell.cell_id, copy.move) in moving:
                    status.moves.add(
                        index=copy.index, bytes_done=copy.bytes_done, bytes_total=copy.bytes_total
                    )

    await asyncio.gather(*(query(cell) for cell in cells if cell.state == Cell.PRESENT))
