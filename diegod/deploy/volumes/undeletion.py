"""Finds the data that a command has set aside, and brings it back."""

from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.models.definitions.deleted_data import newest, way_back
from diegod.v1.record_pb2 import Volume

if TYPE_CHECKING:
    from diegod.client import Client


async def report_way_back(caller: Caller, client: "Client", name: str, revision: int) -> bool:
    """Print how to undelete what was set aside of this volume at or after `revision`.

    Return False if nothing was, as for a volume with a driver.
    """
    deleted = [each for each in await client.volumes.deleted() if each.volume.name == name]
    recent = [each for each in deleted if each.revision >= revision and not each.is_purged]
    if recent:
        caller.note(way_back(recent[-1], caller.time_zone))
    return bool(recent)


async def undelete_volume(
    client: "Client", name: str, *, new_name: str = "", deleted_id: int = 0
) -> Volume:
    """Bring back the data with this ID, by default the newest. Raises DomainError."""
    candidates = (each for each in await client.volumes.deleted() if each.volume.name == name)
    deleted = newest(candidates, f"volume {name}", deleted_id)
    return await client.volumes.undelete(deleted, new_name=new_name, cause="diegod volume undelete")
