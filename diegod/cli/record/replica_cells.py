"""Queries the cells that replicated volumes depend on."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from diegod.models.definitions.features import REPLICATED_VOLUMES
from diegod.models.replication.directories import is_replicated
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


async def too_few_cells_warning(client: "Client", volume: Volume) -> str:
    if volume.replicas < 2 or (count := len(await cells_for_copies(client))) >= volume.replicas:
        return ""
    return (
        f"warning: volume {volume.name} needs {volume.replicas} cells for its copies, but only "
        f"{count} can store one. Add a cell, or run diegod doctor on the machines of the others"
    )
