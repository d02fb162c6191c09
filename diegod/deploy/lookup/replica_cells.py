"""Queries the cells that replicated volumes depend on."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from diegod.models.definitions.features import REPLICATED_VOLUMES
from diegod.models.replication.directories import is_replicated
from diegod.status.quorum import QUORUM_FIX, cells_needed_for_quorum, quorum_risk
from diegod.status.replicas import IsPresent
from diegod.v1.record_pb2 import Cell, Volume
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client


async def read_presence(client: "Client", statuses: Iterable[VolumeStatus]) -> IsPresent:
    """Return a test for the cells of replicated volumes. Without any, no cells are listed."""
    cells = await client.cells.list() if any(is_replicated(s.volume) for s in statuses) else []
    return {each.cell.cell_id for each in cells if each.cell.state == Cell.PRESENT}.__contains__


async def cells_for_copies(client: "Client") -> list[str]:
    """Return the cells that accept a new copy of a replicated volume."""
    return [
        cell.cell_id
        for cell in (each.cell for each in await client.cells.list())
        if cell.state == Cell.PRESENT
        and REPLICATED_VOLUMES in cell.features
        and not (cell.cordoned or cell.HasField("drain"))
    ]


async def replication_warning(client: "Client", volume: Volume) -> str:
    """Return why this cluster cannot give the volume a working failover, or ""."""
    if volume.replicas < 2:
        return ""
    names = await cells_for_copies(client)
    if len(names) < volume.replicas:
        return (
            f"warning: volume {volume.name} needs {volume.replicas} cells for its copies, but only "
            f"{len(names)} can store one. Add a cell, or run diegod doctor on the machines of the "
            "others"
        )
    cells = [each.cell for each in await client.cells.list() if each.cell.cell_id in names]
    if needed := cells_needed_for_quorum((await client.bbs_status()).members, cells):
        return (
            f"warning: {quorum_risk(sorted(needed))}. To fix: {QUORUM_FIX}, or use a volume "
            "without replicas and take backups"
        )
    return ""
