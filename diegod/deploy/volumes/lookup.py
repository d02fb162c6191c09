"""Finds a volume, its backup schedules, and the database that owns it."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from diegod.deploy.lookup.refs import chosen, named
from diegod.models.databases.members import replace_command
from diegod.models.databases.names import database_of
from diegod.models.databases.records import data_format_of, name_in
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.volume_backups import folder_of
from diegod.specs.volume_recovery import repository_of
from diegod.v1.record_pb2 import Volume
from diegod.v1.secret_pb2 import Secret
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client


async def find(
    client: "Client", ref: str, command: str = "", *, with_lag: bool = False
) -> VolumeStatus:
    """Resolve a reference to a volume. `command` is the command that will change it."""
    by_name = {each.volume.name: each for each in await client.volumes.list(with_lag=with_lag)}
    if command:
        return by_name[named(ref, by_name, "volume", command)]
    return by_name[chosen(ref, by_name, "volume")]


async def volume_named(client: "Client", name: str) -> VolumeStatus | None:
    return next((each for each in await client.volumes.list() if each.volume.name == name), None)


async def paused_backups(client: "Client", volume: Volume, index: int | None) -> list[str]:
    """Return the names of the volume's paused backup schedules. `index` selects a directory."""
    schedules = await client.schedules.list(domain=volume.domain)
    folders = {each.name: folder_of(each.task.needs) for each in schedules if each.paused}
    return [
        name
        for name, folder in folders.items()
        if folder and folder[0] == volume.name and index in (None, folder[1])
    ]


async def scheduled_repository(
    client: "Client", volume: Volume, index: int
) -> tuple[str, str] | None:
    """Return the secret and the host directory of the directory's own backup schedule."""
    for schedule in await client.schedules.list(domain=volume.domain):
        if folder_of(schedule.task.needs) == (volume.name, index):
            task = (await client.schedules.get(schedule.name)).definition.task
            if found := repository_of(task):
                return found
    return None


def repository_flags(secret: str, host_folder: str) -> str:
    return f"--repository {secret}" + (f" --folder {host_folder}" if host_folder else "")


async def database_secret(client: "Client", volume: Volume) -> Secret | None:
    """Return the secret of the database that owns the volume."""
    name = database_of(volume)
    secrets = await client.secrets.list(domain=volume.domain) if name else ()
    return next((each for each in secrets if name_in(each) == name and data_format_of(each)), None)


def reject_members(volume: Volume) -> None:
    """Reject a replicated database's volume: files from different times would break it."""
    if volume.replicated_by:
        raise conflict(
            f"volume {volume.name} belongs to a replicated database, which has its own backups. "
            f"Use diegod db restore, or for a lost machine: {replace_command(volume)}"
        )


def conflict(message: str, details: Iterable[str] = ()) -> DeployError:
    return DeployError(Reason.RESOURCE_CONFLICT, message, [*details])
