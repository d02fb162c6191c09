"""The `volume` command group, its shared options, and the lookup of a volume."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.errors import REFUSED, CliError
from diegod.cli.terminal.verbs import command_group
from diegod.deploy.lookup.refs import chosen, named
from diegod.models.databases.members import replace_command
from diegod.specs.volume_backups import folder_of
from diegod.v1.record_pb2 import Volume
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client

app = command_group(
    """Manage, back up and restore persistent volumes.

    A volume stores data that outlives its containers. A local volume is placed on the cell of the
    first container that mounts it. After that, every container that mounts it is scheduled on that
    cell. A replicated volume also has copies on other cells, and fails over if its cell is lost.
    """
)

NameArgument = Annotated[str, typer.Argument(metavar="NAME", help="Volume name.")]
IndexOption = Annotated[
    int,
    typer.Option(
        "--index",
        metavar="N",
        min=0,
        help="Instance index, for a volume with one directory per instance.",
    ),
]


async def find(
    client: "Client", ref: str, command: str = "", *, with_lag: bool = False
) -> VolumeStatus:
    """Resolve a reference to a volume. `command` is the command that will change it."""
    by_name = {
        status.volume.name: status for status in await client.volumes.list(with_lag=with_lag)
    }
    if command:
        return by_name[named(ref, by_name, "volume", command)]
    return by_name[chosen(ref, by_name, "volume")]


async def paused_backups(client: "Client", volume: Volume, index: int | None) -> list[str]:
    """Return the names of the volume's paused backup schedules. `index` selects a directory."""
    schedules = await client.schedules.list(domain=volume.domain)
    folders = {each.name: folder_of(each.task.needs) for each in schedules if each.paused}
    return [
        name
        for name, folder in folders.items()
        if folder and folder[0] == volume.name and index in (None, folder[1])
    ]


def reject_members(volume: Volume) -> None:
    """Reject a replicated database's volume: files from different times would break it."""
    if volume.replicated_by:
        raise CliError(
            f"volume {volume.name} belongs to a replicated database, which has its own backups. "
            f"Use diegod db restore, or for a lost machine: {replace_command(volume)}",
            REFUSED,
        )
