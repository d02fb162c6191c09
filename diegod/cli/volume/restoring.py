"""`diegod volume backups|restore`: list a volume's snapshots, and restore one."""

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Any

import typer

from diegod.cli.terminal.errors import FAILED, REFUSED, USAGE, CliError
from diegod.cli.terminal.render import print_rows, text_table
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import WorkDomainOption, verb
from diegod.cli.volume import offsite
from diegod.cli.volume.group import (
    IndexOption,
    NameArgument,
    app,
    find,
    paused_backups,
    reject_members,
)
from diegod.cli.volume.repository import FolderOption, SecretOption, run_task
from diegod.deploy.volumes.repositories import find_repository, fit_to_cells, read_snapshots
from diegod.models.quantities import age
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs import volume_backups, volume_snapshots
from diegod.specs.volume_snapshots import (
    AmbiguousSnapshotError,
    BackupSource,
    NoSnapshotError,
    VolumeSnapshot,
)
from diegod.v1.record_pb2 import Volume
from diegod.v1.volume_pb2 import VolumeStatus
from diegod.views.tables import Column, RecordView

if TYPE_CHECKING:
    from diegod.client import Client

_SOURCE = re.compile(r"(?P<name>[A-Za-z0-9_-]+)(/(?P<index>[0-9]{1,9}))?")


@verb(app, "backups")
async def backups(
    session: Session,
    name: Annotated[
        str, typer.Argument(metavar="NAME", help="Volume name. The volume may have been deleted.")
    ],
    repository: SecretOption = "",
    folder: FolderOption = "",
    index: IndexOption = 0,
    domain: WorkDomainOption = None,
) -> None:
    """List the verified backups of a volume.

    GENERATION distinguishes between volumes that have had the same name.
    """
    async with session.client() as client:
        volume = await _volume_named(client, name)
        if volume is not None and domain and domain != volume.domain:
            volume = None  # another domain has taken the name
        if (
            volume
            and not (repository or folder)
            and await offsite.has_offsite_repository(client, name)
        ):
            await offsite.list_offsite(session, client, volume, index)
            return
        domain = volume.domain if volume is not None else session.domain(domain) or DEFAULT_DOMAIN
        opened = await find_repository(client, repository, domain, folder)
        snapshots = await read_snapshots(session, client, name, domain, opened, cell_id="")
    source = BackupSource(domain, name, index, volume)
    rows = volume_snapshots.backups_of(snapshots, source.full_name)
    print_rows(session, _view(source, session.clock.wall()), rows)


@verb(app, "restore")
async def restore(
    session: Session,
    name: NameArgument,
    repository: SecretOption = "",
    folder: FolderOption = "",
    snapshot: Annotated[
        str,
        typer.Option(
            "--snapshot",
            metavar="ID",
            help="Snapshot ID from diegod volume backups (default: the latest).",
        ),
    ] = "",
    source: Annotated[
        str,
        typer.Option(
            "--from", metavar="VOLUME[/INDEX]", help="Restore from another volume's backup."
        ),
    ] = "",
    index: IndexOption = 0,
) -> int:
    """Restore a volume from a backup.

    The backup replaces the volume's contents. Stop all tasks and LRPs that use the volume first. To
    restore to a specific cell, create the volume with --cell. If the choice of backup is ambiguous,
    the command lists the candidates and restores nothing.

    Examples:
        # Restore the latest backup
        diegod lrp stop db
        diegod volume restore data --repository offsite
        diegod lrp start db
        # List the backups, and restore one of them
        diegod volume backups data --repository offsite
        diegod volume restore data --repository offsite --snapshot 4f2a9c1e
    """
    wanted_id = offsite.checked_snapshot_id(snapshot)
    if source and not _SOURCE.fullmatch(source):
        raise CliError(
            f'--from: "{source}" must have the form VOLUME or VOLUME/INDEX, such as data/1', USAGE
        )
    async with session.client() as client:
        found = await find(client, name, "diegod volume restore")
        reject_members(found.volume)
        offsite.reject_lost(found, index)
        volume = await _unused_volume(client, name)
        if found.has_offsite_repository and not (repository or folder or source):
            await offsite.restore_offsite(session, client, volume, index, wanted_id)
            return 0
        opened = await find_repository(client, repository, volume.domain, folder)
        # A host directory may differ between cells: read the one that the restore will read.
        cell_id = _cell_of(volume, index) if folder else ""
        snapshots = await read_snapshots(session, client, name, volume.domain, opened, cell_id)
        wanted = await _source(client, snapshots, volume, index, source)
        chosen = _choose(session, snapshots, wanted, wanted_id)
        volume = await _unused_volume(client, name)  # reading the repository takes a while
        paused = await paused_backups(client, volume, index)
        definition = volume_backups.restore(
            volume, opened, chosen.id, index=index, only=chosen.path or ""
        )
        await fit_to_cells(client, definition)
    taken = age(session.clock.wall() - chosen.taken_at_s)
    session.say(f"restoring snapshot {chosen.short_id} of volume {chosen.name}, taken {taken} ago")
    status = await run_task(session, definition, f"restore-{name}")
    for schedule in paused if status == 0 else ():
        session.say(
            "the volume's backups are paused. To resume them: diegod task schedule resume "
            f"{schedule}"
        )
    return status


async def _source(
    client: "Client", snapshots: Sequence[VolumeSnapshot], volume: Volume, index: int, text: str
) -> BackupSource:
    """Return the backup source. `text` is the value of `--from`."""
    given = _SOURCE.fullmatch(text)
    if given is None:
        return BackupSource(volume.domain, volume.name, index, volume)
    name = given["name"]
    if given["index"]:
        index = int(given["index"])
    else:
        index = volume_snapshots.source_index(snapshots, name, index)
    return BackupSource(
        volume.domain, name, index, await _volume_named(client, name), is_explicit=True
    )


def _choose(
    session: Session, snapshots: Sequence[VolumeSnapshot], source: BackupSource, wanted_id: str
) -> VolumeSnapshot:
    try:
        return volume_snapshots.choose(snapshots, source, wanted_id)
    except NoSnapshotError as error:
        raise CliError(f"nothing was restored: {error}", FAILED) from None
    except AmbiguousSnapshotError as error:
        table = text_table(session, _view(source, session.clock.wall()), error.choices)
        raise CliError(
            f"nothing was restored: {error}. Choose a backup with --snapshot ID",
            REFUSED,
            [*table.lines()],
        ) from None


def _view(source: BackupSource, now: float) -> RecordView[VolumeSnapshot]:
    def generation(snapshot: VolumeSnapshot) -> str:
        note = "current" if source.is_current(snapshot) else "earlier"
        if snapshot.domain not in ("", source.domain):
            note = f"domain {snapshot.domain}"
        return f"{snapshot.generation or 'unknown'} ({note})"

    def form(snapshot: VolumeSnapshot) -> dict[str, Any]:
        return {
            **snapshot.record,
            "volume": snapshot.name,
            "domain": snapshot.domain,
            "generation": snapshot.generation,
            "current": source.is_current(snapshot),
            "files": snapshot.files,
        }

    return RecordView(
        columns=[
            Column("SNAPSHOT", lambda s: s.short_id),
            Column("AGE", lambda s: age(now - s.taken_at_s)),
            Column("CONTENTS", _what),
            Column("FILES", lambda s: "" if s.files is None else str(s.files)),
            Column("GENERATION", generation),
            Column("TIME", lambda s: str(s.record["time"]), wide=True),
        ],
        name=lambda s: s.short_id,
        form=form,
        nothing="no verified backups",
    )


def _what(snapshot: VolumeSnapshot) -> str:
    return "no volume data" if snapshot.path is None else snapshot.path or "entire volume"


def _cell_of(volume: Volume, index: int) -> str:
    """Return the cell on which a task with this directory runs, or "" for any cell."""
    cells = (folder.cell_id for folder in volume.folders if folder.index == index)
    return "" if volume.shared else next(cells, volume.cell_id)


async def _volume_named(client: "Client", name: str) -> Volume | None:
    volumes = (status.volume for status in await client.volumes.list())
    return next((volume for volume in volumes if volume.name == name), None)


async def _unused_volume(client: "Client", name: str) -> Volume:
    status = await find(client, name, "diegod volume restore")
    await _reject_used(client, status)
    return status.volume


async def _reject_used(client: "Client", status: VolumeStatus) -> None:
    users = [
        f"is in use by task {guid}. Cancel it with: diegod task cancel {guid}"
        for guid in status.tasks
    ]
    for process_guid in status.lrps:
        reply = await client.lrps.get(process_guid)
        if reply.instances or not reply.desired_lrp.stopped:
            users.append(
                f"is in use by LRP {process_guid}. Stop it with: diegod lrp stop {process_guid}"
            )
    if users:
        raise CliError(f"volume {status.volume.name} {users[0]}", REFUSED)
