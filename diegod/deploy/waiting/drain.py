"""Waits until a draining cell is empty."""

import asyncio
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.lookup.replica_cells import cells_for_copies
from diegod.deploy.waiting.drain_progress import Drain, Look
from diegod.models.definitions.features import REPLICATED_VOLUMES
from diegod.models.replication.directories import is_replicated
from diegod.v1.record_pb2 import Task

if TYPE_CHECKING:
    from diegod.client import Client

DRAIN_DEADLINE_S = 600
LOOK_EVERY_S = 1.0


async def wait_until_empty(caller: Caller, client: "Client", cell_id: str) -> None:
    """Report what remains on the cell. Raises DeployError if it does not become empty."""
    progress = Drain()
    try:
        while True:
            look = await read_drain(client, cell_id)
            now = caller.clock.wall()
            for line in progress.observe(look, now):
                caller.note(line)
            verdict = progress.verdict(look, now)
            if verdict is not None:
                break
            await asyncio.sleep(progress.next_look_s(look, now, LOOK_EVERY_S))
    except asyncio.CancelledError:
        caller.note(
            f"\nthe drain of {cell_id} continues in the background. To check it: diegod cell show "
            f"{cell_id}"
        )
        raise
    verdict.check()
    caller.note(f"{verdict.message}. To return it to service: diegod cell uncordon {cell_id}")


async def read_drain(client: "Client", cell_id: str) -> Look:
    """Read the cell, its workloads, and the other instances of the LRPs on it."""
    status = await client.cells.get(cell_id)
    instances = await client.lrps.instances(cell_id=cell_id)
    tasks = await client.tasks.list(cell_id=cell_id)
    others = []
    for guid in sorted({row.process_guid for row in instances}):
        rows = await client.lrps.instances(process_guid=guid)
        others += [row for row in rows if cell_id not in (row.cell_id, row.placed_cell_id)]
    instances.sort(key=lambda row: (row.process_guid, row.index, row.presence))
    going_on = [task for task in tasks if task.state in (Task.PENDING, Task.RUNNING)]
    has_pool = REPLICATED_VOLUMES in status.cell.features
    has_volumes = has_pool or any(row.needs.volumes for row in instances)
    volumes = await client.volumes.list() if has_volumes else ()
    replicated = [s.volume for s in volumes if is_replicated(s.volume) and not s.volume.removing]
    targets = await cells_for_copies(client) if replicated else []
    shared = [each.volume.name for each in volumes if each.volume.shared]
    return Look(
        status,
        instances,
        others,
        going_on,
        shared,
        await client.imported_images.overview(with_layers=True),
        replicated,
        targets,
    )
