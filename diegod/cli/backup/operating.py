"""`diegod backup now`, `status`, `ls`, `verify`, `download` and `rm`."""

from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.backup.group import app, print_not_covered, print_progress
from diegod.cli.record.backup_texts import backup_fields
from diegod.cli.record.recovery_files import read_recovery
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.render import print_fields, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.models.backups.destinations import CLUSTER_REPOSITORY
from diegod.models.cluster.alarms import alarm_text
from diegod.specs.json_form import json_form
from diegod.v1.backup_pb2 import BackupOverview, ClusterBackup
from diegod.views.records import since
from diegod.views.tables import Column, RecordView

RecoveryOption = Annotated[
    Path | None,
    typer.Option(
        "--recovery-file",
        metavar="FILE",
        help="Read the repository from this machine with this recovery file, without a cluster.",
    ),
]
BackupOption = Annotated[
    str, typer.Option("--backup", metavar="ID", help="Backup to use (default: the newest).")
]
_OVERVIEW: RecordView[BackupOverview] = RecordView(
    columns=[], name=lambda backups: backups.repository, form=json_form
)


@verb(app, "now")
async def now(session: Session) -> None:
    """Back up the volumes, the images and the cluster state now.

    Without diegod backup setup, it takes only the local backups of the volumes.
    """
    async with session.client() as client:
        await print_progress(session, client.backups.run("diegod backup now"))
        await print_not_covered(session, client)


@verb(app, "status")
async def status(session: Session) -> None:
    """Show the schedule, the last backup and uncovered data."""
    async with session.client() as client:
        reply = await client.status()
    backups = reply.backups
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, _OVERVIEW, backups)
        return
    fields = [("repository", backups.repository)]
    if backups.is_scheduled:
        fields.append(("schedule", f"every {backups.every_h:g} h"))
        fields.append(("retention", f"the newest {backups.keep}, and {backups.keep_weekly} weekly"))
    fields += backup_fields(backups, session.clock.wall())
    for each in (backups.state.repository, *backups.repositories):
        if each.HasField("checked_at"):
            name = f"domain-{each.domain}" if each.domain else CLUSTER_REPOSITORY
            damaged = f"; damaged: {', '.join(each.damaged_ids)}" if each.damaged_ids else ""
            ago = since(each.checked_at, session.clock.wall())
            fields.append(("checked", f"{name}, {ago} ago{damaged}"))
    alarms = (a for a in reply.bbs.known_alarms if a.kind in ("backup", "backup_damaged"))
    print_fields([*fields, *(("alarm", alarm_text(each)) for each in alarms)])


@verb(app, "ls", aliases=["list"])
async def ls(session: Session, recovery_file: RecoveryOption = None) -> None:
    """List the backups of the cluster state, oldest first."""
    if recovery_file:
        from diegod.cli.backup.offline import list_backups

        backups = await list_backups(read_recovery(recovery_file))
    else:
        async with session.client() as client:
            backups = await client.backups.list()
    print_rows(session, _view(session.clock.wall()), backups)


@verb(app, "verify")
async def verify(
    session: Session, backup: BackupOption = "", recovery_file: RecoveryOption = None
) -> None:
    """Rehearse a restore in a scratch directory.

    The leader downloads the backup, rebuilds the store from it, and checks every image. Cells check
    the backups of their volumes. Running workloads are not affected.

    Examples:
        diegod backup verify
        # Test your saved recovery file. This uses $TMPDIR, and does not check volumes
        diegod backup verify --recovery-file prod.recovery
    """
    if recovery_file:
        from diegod.cli.backup.offline import verify_backup

        recovery = read_recovery(recovery_file)
        await print_progress(session, verify_backup(recovery, backup, session.clock))
    else:
        async with session.client() as client:
            await print_progress(session, client.backups.verify(backup))
            await print_not_covered(session, client)
    session.say("the rehearsal succeeded")


@verb(app, "download")
async def download(
    session: Session,
    file: Annotated[Path, typer.Argument(metavar="FILE", help="Recovery file.")],
    directory: Annotated[Path, typer.Argument(metavar="DIRECTORY", help="Directory to create.")],
    backup: BackupOption = "",
) -> None:
    """Download a backup of the cluster state and its keys.

    Use it for diegod bbs snapshot restore, if the machines still exist. It needs no cluster.

    Examples:
        diegod backup download prod.recovery downloaded
    """
    from diegod.cli.backup.offline import download_backup

    if directory.exists():
        raise CliError(f"{directory} already exists. Specify a new directory", USAGE)
    await download_backup(read_recovery(file), backup, directory)
    session.say(f"wrote {', '.join(map(str, sorted(directory.iterdir())))}")


@verb(app, "rm", aliases=["remove"])
async def rm(
    session: Session,
    backups: Annotated[list[str], typer.Argument(metavar="ID...", help="Backups to delete.")],
    yes: YesOption = False,
) -> None:
    """Delete backups of the cluster state.

    Backups from before a restore are never deleted automatically. The newest backup cannot be
    deleted.
    """
    if not is_agreed(f"Permanently delete {', '.join(backups)}?", yes=yes):
        raise CliError("nothing was deleted")
    async with session.client() as client:
        await print_progress(session, client.backups.remove(backups, "diegod backup rm"))


def _view(now_s: float) -> RecordView[ClusterBackup]:
    return RecordView(
        columns=[
            Column("ID", lambda row: row.backup_id),
            Column("TAKEN", lambda row: f"{row.taken_at.ToDatetime():%Y-%m-%d %H:%M} UTC"),
            Column("AGE", lambda row: since(row.taken_at, now_s)),
            Column("EPOCH", lambda row: str(row.epoch)),
            Column("IMAGES", lambda row: str(row.images)),
            Column("KEYS", lambda row: ",".join(row.key_names)),
            Column("REVISION", lambda row: str(row.revision), wide=True),
            Column("CLUSTER", lambda row: row.cluster_id, wide=True),
        ],
        name=lambda row: row.backup_id,
        form=json_form,
        nothing="no backups",
    )
