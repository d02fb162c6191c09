"""`diegod volume rm|undelete`: removes a volume or accepts its loss, and brings it back."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED, REFUSED, USAGE, CliError
from diegod.cli.terminal.render import print_row
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.volume.group import NameArgument, app
from diegod.cli.volume.records import print_volume, volume_view
from diegod.deploy.volumes.lookup import find, paused_backups
from diegod.deploy.volumes.undeletion import report_way_back, undelete_volume
from diegod.models.definitions.volume_locations import intact_directories
from diegod.status.replicas import complete_replicas, failover_command
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod volume rm"


@verb(app, "rm")
async def rm(
    session: Session,
    name: NameArgument,
    accept_loss: Annotated[
        bool,
        typer.Option(
            "--accept-loss",
            help="Accept the loss of data on missing cells, and pause the volume's backups.",
        ),
    ] = False,
    index: Annotated[
        int | None,
        typer.Option(
            "--index",
            metavar="N",
            min=0,
            help="Discard only the lost directory of this instance (requires --accept-loss).",
        ),
    ] = None,
    yes: YesOption = False,
) -> int:
    """Remove a volume, and delete its data after a week.

    Until then, `diegod volume undelete` brings it back. The data of a preview, or of a volume with
    a driver, is deleted at once. On a terminal, the command asks for confirmation.
    """
    if index is not None and not accept_loss:
        raise CliError(
            "--index requires --accept-loss: a single directory can be removed only if it is lost",
            USAGE,
        )
    async with session.client() as client:
        status = await find(client, name, _CAUSE)
        if index is None:
            is_done = await _remove(session, client, status, accept_loss=accept_loss, yes=yes)
        else:
            is_done = await _give_up(session, client, status.volume.name, index, yes=yes)
        if not is_done:
            session.say("nothing was removed")
            return FAILED
        paused = await paused_backups(client, status.volume, index) if accept_loss else []
    steps = "volume create and diegod volume restore" if index is None else "volume restore"
    for schedule in paused:
        session.say(
            f"schedule {schedule} is paused. After diegod {steps}, resume it with: diegod task "
            f"schedule resume {schedule}"
        )
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, volume_view(), status)
    return 0


@verb(app, "undelete")
async def undelete(
    session: Session,
    name: NameArgument,
    new_name: Annotated[
        str, typer.Option("--as", metavar="NEW", help="Name that it gets (default: NAME).")
    ] = "",
    deleted_id: Annotated[
        int,
        typer.Option(
            "--id",
            metavar="ID",
            min=0,
            show_default=False,
            help="ID from `volume ls --deleted` (default: the newest with this name).",
        ),
    ] = 0,
) -> None:
    """Bring back data that was removed or replaced this week.

    It undoes `volume rm`, `compose down -v` or `volume restore`. After a restore, the replaced data
    takes the place of the present data, which is set aside in turn. That needs the volume's
    workloads stopped. With --as, the data becomes a new volume instead.

    Examples:
        # Undo the last removal or restore of a volume
        diegod volume undelete data
        # Read the old files next to the present ones
        diegod volume undelete data --as data-old
    """
    async with session.client() as client:
        volume = await undelete_volume(client, name, new_name=new_name, deleted_id=deleted_id)
        session.say(f"volume {volume.name} has the undeleted data")
        await report_way_back(session, client, volume.name, volume.provenance.revision)
    print_volume(session, volume)


async def _remove(
    session: Session, client: "Client", status: VolumeStatus, *, accept_loss: bool, yes: bool
) -> bool:
    name, folders = status.volume.name, intact_directories(status)
    intact = ", ".join(dict.fromkeys(folder.cell_id for folder in folders))
    if status.absent_cells and not accept_loss:
        fix = f"diegod volume rm {name} --accept-loss"
        if intact:
            lost = min(each.index for each in status.volume.folders if each not in folders)
            fix += (
                f" --index {lost}. Without --index, that also deletes the intact data on {intact}"
            )
        rescue = f"To restore a backup: diegod volume recover {name}"
        for each in status.volume.folders:
            if each not in folders and complete_replicas(each):
                rescue = f"To use its replica: {failover_command(status.volume, each.index)}"
        raise CliError(
            f"volume {name} has data on {', '.join(status.absent_cells)}, which is missing or has "
            f"lost the data. {rescue}. To accept the loss: {fix}",
            REFUSED,
        )
    what = f"volume {name} and its data" if status.volume.folders else f"volume {name}"
    what += _other_copies(status)
    also = f", including the intact data on {intact}" if intact and status.absent_cells else ""
    if not is_agreed(f"Delete {what}{also}?", yes=yes):
        return False
    revision = await client.volumes.remove(name, accept_loss=accept_loss, cause=_CAUSE)
    session.say(f"removed {what}")
    await report_way_back(session, client, name, revision)
    return True


def _other_copies(status: VolumeStatus) -> str:
    volume = status.volume
    cells = {
        "replicas": {r.cell_id for each in volume.folders for r in each.replication.replicas},
        "set-aside data": {each.cell_id for each in volume.set_aside},
    }
    parts = [f"its {what} on {', '.join(sorted(ids))}" for what, ids in cells.items() if ids]
    return f", with {' and '.join(parts)} (except on missing cells)" if parts else ""


async def _give_up(session: Session, client: "Client", name: str, index: int, *, yes: bool) -> bool:
    if not is_agreed(f"Accept the loss of directory {index} of volume {name}?", yes=yes):
        return False
    await client.volumes.abandon_directory(name, index, cause=_CAUSE)
    session.say(
        f"discarded directory {index} of volume {name}. Its instance starts with an empty "
        f"directory, unless you restore it first: diegod volume restore {name} --index {index}"
    )
    return True
