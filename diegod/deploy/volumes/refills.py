"""Requests and follows a refill. The cluster finishes it even if the client is interrupted."""

import asyncio
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.volumes.lookup import find
from diegod.deploy.volumes.repositories import fit_to_cells, unique_guid
from diegod.models.definitions.volume_locations import directory_of, refill_state
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs import volume_backups
from diegod.specs.volume_backups import Repository, name_of
from diegod.v1.record_pb2 import Volume, VolumeFolder, VolumeRefill

if TYPE_CHECKING:
    from diegod.client import Client

POLL_S = 0.5


async def request_refill(
    client: "Client",
    volume: Volume,
    index: int,
    refill: VolumeRefill,
    repository: Repository | None,
    verb: str,
) -> None:
    """Request a refill. For an own repository, also start its task and set `refill.task_guid`."""
    cause = f"diegod volume {verb}"
    if repository is None:
        await client.volumes.recover(volume.name, index=index, refill=refill, cause=cause)
        return
    task = volume_backups.refill(volume, index, repository, refill.snapshot_id)
    task.task_guid = refill.task_guid = unique_guid(f"{verb}-{volume.name}")
    await fit_to_cells(client, task)
    await client.volumes.recover(volume.name, index=index, refill=refill, cause=cause)
    while (folder := await _read(client, volume.name, index)).HasField("refill"):
        if folder.refill.cell_id:
            task.placement.cell_id = folder.refill.cell_id
            await client.tasks.desire(task, cause=cause)
            return
        await asyncio.sleep(POLL_S / 5)


async def wait_for_refill(caller: Caller, client: "Client", name: str, index: int) -> VolumeFolder:
    cell_id = ""
    while (folder := await _read(client, name, index)).HasField("refill"):
        if folder.refill.cell_id not in ("", cell_id):
            cell_id = folder.refill.cell_id
            caller.note(f"restoring on {cell_id}. The restore continues if you press Ctrl-C")
        await asyncio.sleep(POLL_S)
    return folder


async def _read(client: "Client", name: str, index: int) -> VolumeFolder:
    folder = directory_of((await find(client, name, "diegod volume show")).volume, index)
    if folder is None or folder.refill.problem:
        why = refill_state(folder) if folder else "was discarded during the restore"
        raise DeployError(Reason.FAILED, f"volume {name_of(name, index)} {why}")
    return folder
