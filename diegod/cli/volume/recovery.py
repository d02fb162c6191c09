"""`diegod volume recover`: restores the lost directories of a volume on other cells."""

from functools import partial
from typing import Annotated

import typer

from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED
from diegod.cli.terminal.render import print_row
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.volume.group import NameArgument, app
from diegod.cli.volume.records import volume_view
from diegod.cli.volume.repository import FolderOption
from diegod.deploy.volumes.listing import checked_snapshot_id
from diegod.deploy.volumes.lookup import find
from diegod.deploy.volumes.recovery import RecoveryOptions, recover_volume


@verb(app, "recover")
async def recover(
    session: Session,
    name: NameArgument,
    index: Annotated[
        int | None,
        typer.Option(
            "--index",
            metavar="N",
            min=0,
            help="Recover only this instance's directory (default: all lost ones).",
        ),
    ] = None,
    cell: Annotated[
        str,
        typer.Option(
            "--cell",
            metavar="CELL",
            help="Cell to restore on (default: one that can run the volume's workloads).",
        ),
    ] = "",
    snapshot: Annotated[
        str,
        typer.Option("--snapshot", metavar="ID", help="Backup to restore (default: the newest)."),
    ] = "",
    repository: Annotated[
        str,
        typer.Option(
            "--repository",
            metavar="SECRET",
            help="Secret of the restic repository (default: the cluster's off-site repository, or "
            "that of the volume's backup schedule).",
        ),
    ] = "",
    folder: FolderOption = "",
    empty: Annotated[
        bool, typer.Option("--empty", help="Accept the loss, and start with an empty volume.")
    ] = False,
    yes: YesOption = False,
) -> int:
    """Restore a volume whose machine is lost.

    The command shows the age of the newest backup, asks for confirmation, and restores it on
    another cell. The volume's workloads start when the restore is complete. No backup and no file
    on the lost machine is deleted.

    If a replica is available, use `diegod volume failover` instead. This command then requires
    --snapshot or --empty, unless the newest off-site backup is newer than the replica.

    Examples:
        diegod volume recover data
        # Let one replica rebuild its data from its peers
        diegod volume recover data --index 2 --empty
    """
    options = RecoveryOptions(index, cell, checked_snapshot_id(snapshot), repository, folder, empty)
    async with session.client() as client:
        is_up = await recover_volume(session, client, name, options, partial(is_agreed, yes=yes))
        if session.output not in (Output.TABLE, Output.WIDE):
            print_row(session, volume_view(), await find(client, name))
    return 0 if is_up else FAILED
