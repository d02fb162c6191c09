"""`diegod volume backups|restore`: list a volume's backups, and restore one."""

from collections.abc import Callable
from functools import partial
from typing import Annotated

import typer

from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.moments import parse_moment
from diegod.cli.terminal.render import print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import WorkDomainOption, verb
from diegod.cli.volume.group import IndexOption, NameArgument, app
from diegod.cli.volume.repository import FolderOption, SecretOption
from diegod.deploy.volumes.listing import VolumeBackupSummary, checked_snapshot_id, list_backups
from diegod.deploy.volumes.restoring import RestoreOptions, VolumeRestore
from diegod.models.databases.names import PREFIX
from diegod.models.quantities import age, amount
from diegod.views.tables import Column, RecordView


@verb(app, "backups")
async def backups(
    session: Session,
    name: Annotated[
        str,
        typer.Argument(
            metavar="NAME", help="Volume name. With --repository, it may have been deleted."
        ),
    ],
    repository: SecretOption = "",
    folder: FolderOption = "",
    index: IndexOption = 0,
    domain: WorkDomainOption = None,
) -> None:
    """List the backups of a volume.

    A backup whose LOCATION is the disk of a cell is lost with that disk. `volume restore --to`
    accepts each TIME. GENERATION distinguishes between volumes that have had the same name.
    """
    async with session.client() as client:
        rows = await list_backups(
            session, client, name, index, repository, folder, domain or "", session.domain(domain)
        )
    print_rows(session, backup_view(session), rows)
    if (
        rows
        and all(each.cell_id for each in rows)
        and session.output in (Output.TABLE, Output.WIDE)
    ):
        session.say(
            "these backups are lost with their disk. For off-site ones: diegod backup setup"
        )


@verb(app, "restore")
async def restore(
    session: Session,
    name: NameArgument,
    to: Annotated[
        str | None,
        typer.Option(
            "--to",
            metavar="TIME",
            help='Use the newest backup at or before this time, such as "2 hours ago" or '
            "2026-12-24T08:00. Without a zone, it is this machine's local time.",
        ),
    ] = None,
    snapshot: Annotated[
        str,
        typer.Option("--snapshot", metavar="ID", help="Use this backup of diegod volume backups."),
    ] = "",
    new_name: Annotated[
        str | None,
        typer.Option(
            "--as", metavar="NEW", help="Restore into a new volume. NAME can stay in use."
        ),
    ] = None,
    source: Annotated[
        str,
        typer.Option(
            "--from", metavar="VOLUME[/INDEX]", help="Restore from another volume's backup."
        ),
    ] = "",
    repository: SecretOption = "",
    folder: FolderOption = "",
    index: IndexOption = 0,
    yes: YesOption = False,
) -> None:
    """Restore a volume from a backup.

    By default, the command uses the newest off-site backup, or else the newest local one. That
    backup may already contain the mistake, so prefer --to.

    Without --as, stop all tasks and LRPs that use the volume first. The replaced files are
    retained for a week, and the command prints how to get them back. If they cannot be retained,
    it asks for confirmation on a terminal.

    Examples:
        # Restore yesterday's files next to the volume
        diegod volume restore data --to "1 day ago" --as data-old
        # Replace the volume's files
        diegod lrp stop db
        diegod volume restore data --to "2 hours ago"
        diegod lrp start db
    """
    options = RestoreOptions(
        index=index,
        snapshot_id=checked_snapshot_id(snapshot),
        moment=None if to is None else parse_moment("--to", to, session.clock.wall()),
        new_name=new_name,
        source=source,
        secret=repository,
        host_folder=folder,
        accepts_loss=yes,
    )
    ask = partial(is_agreed, yes=yes)
    async with session.client() as client:
        restored = await VolumeRestore(session, client, name, options, ask).run()
    if new_name and not (index or name.startswith(PREFIX)):  # a database needs all of its files
        copy = f"diegod task run --rm -v {new_name}:/old -v {name}:/new -- cp -a /old/FILE /new/"
        session.say(f"To copy a file back: {copy}")
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, backup_view(session), restored)


def backup_view(session: Session) -> RecordView[VolumeBackupSummary]:
    now, consistency = session.clock.wall(), {True: "yes", False: "no", None: ""}
    return RecordView(
        columns=[
            Column("SNAPSHOT", lambda b: b.short_id),
            Column("TIME", lambda b: b.moment(session)),
            Column("AGE", lambda b: age(now - b.taken_at.timestamp())),
            Column("LOCATION", lambda b: b.location),
            _optional("SIZE", lambda b: "" if b.size_bytes is None else amount(b.size_bytes)),
            _optional("CONSISTENT", lambda b: consistency[b.is_consistent]),
            _optional("CONTENTS", lambda b: b.contents if b.repository else ""),
            _optional("FILES", lambda b: "" if b.files is None else str(b.files)),
            Column("GENERATION", lambda b: b.generation_text),
            Column("CLUSTER", lambda b: b.form.get("cluster_id", ""), wide=True),
        ],
        name=lambda b: b.short_id,
        form=lambda b: b.form,
        nothing="no backups",
    )


def _optional(
    title: str, text: Callable[[VolumeBackupSummary], str]
) -> Column[VolumeBackupSummary]:
    return Column(title, text, needed_by=lambda b: bool(text(b)), only_if_needed=True)
