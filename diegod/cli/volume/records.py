"""`diegod volume create|ls|show`: creates, lists and shows volumes."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Annotated, Any

import typer

from diegod.cli.definition.flags import memory_of
from diegod.cli.record.replication_fields import directory_fields, option_fields, set_aside_fields
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.render import print_fields, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import WorkDomainOption, verb
from diegod.cli.volume.group import NameArgument, app
from diegod.cli.volume.replication_flags import (
    MaxLossOption,
    ReplicasOption,
    parse_max_loss_ms,
    report_replication,
)
from diegod.deploy.lookup.replica_cells import read_presence
from diegod.deploy.volumes.lookup import find
from diegod.models.definitions.deleted_data import way_back
from diegod.models.definitions.volume_locations import (
    LOCAL,
    generation_of,
    intact_directories,
    refill_state,
)
from diegod.models.errors import DomainError, Reason
from diegod.models.quantities import amount_mb
from diegod.models.replication.directories import is_replicated
from diegod.models.validation.volume_options import DEFAULT_VOLUME_MB
from diegod.specs.json_form import json_form
from diegod.specs.volume_backups import schedule_name
from diegod.status.replicas import IsPresent, copies_text, lag_summary, used_mb
from diegod.v1.record_pb2 import TaskSchedule, Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus
from diegod.views.deleted_data import deleted_view
from diegod.views.records import since
from diegod.views.tables import Column, RecordView

_ORIGINS = {Volume.NAMED: "named", Volume.ANONYMOUS: "anonymous", Volume.BIND_MOUNT: "bind mount"}


def _where(status: VolumeStatus) -> str:
    """List the volume's cells, marking those that are missing, lost or moving the data."""
    volume = status.volume
    if volume.shared and not volume.removing:
        return f"any cell with {volume.driver}"
    intact = intact_directories(status)
    lost = {folder.cell_id for folder in volume.folders if folder.lost and not _refill(folder)}
    missing = {each.cell_id for each in volume.folders if each not in intact and not each.lost}
    notes = dict.fromkeys(missing, " (missing)") | dict.fromkeys(lost, " (lost)")
    notes |= {
        folder.cell_id: f" (moving to {folder.moving_to})"
        for folder in volume.folders
        if folder.moving_to
    }
    shown = dict.fromkeys(
        _refill(each) or f"{each.cell_id}{notes.get(each.cell_id, '')}" for each in volume.folders
    )
    if volume.removing:
        return f"being removed from {', '.join(shown)}"
    return ", ".join(shown) or volume.cell_id or "chosen on first use"


def _refill(folder: VolumeFolder) -> str:
    if not folder.HasField("refill"):
        return ""
    is_running = folder.refill.cell_id and not folder.refill.problem
    return f"{folder.refill.cell_id} (refilling)" if is_running else "awaits a refill"


def _offsite_fields(folder: VolumeFolder, now: float) -> Iterator[tuple[str, str]]:
    backup = folder.backup
    if folder.HasField("refill"):
        yield "refill", f"the directory {refill_state(folder)}"
    if folder.restore_problem:
        yield "last restore", f"failed, and changed nothing: {folder.restore_problem}"
    if backup.snapshot_id:
        quality = f"crash-consistent, with a pause of {backup.pause_ms} ms"
        if backup.inconsistency:
            quality = f"not crash-consistent: {backup.inconsistency}"
        yield "off-site", f"{backup.snapshot_id}, {since(backup.taken_at, now)} ago, {quality}"
        rehearsed = since(backup.rehearsed_at, now)
        yield "rehearsed", f"{rehearsed} ago" if rehearsed else "never (diegod backup verify)"
    if backup.problem:
        yield "off-site", f"failed {since(backup.attempted_at, now)} ago: {backup.problem}"


def _local_fields(status: VolumeStatus, now: float) -> Iterator[tuple[str, str]]:
    for each in status.volume.local_backups:
        title = f"local backups {each.index}" if each.index else "local backups"
        if each.count:
            ages = f"{since(each.oldest_at, now)} to {since(each.newest_at, now)} old"
            where = f"{amount_mb(each.size_mb)} on the disk of {each.cell_id}, and lost with it"
            yield title, f"{each.count}, {ages}, {where}"
        if each.problem:
            yield title, f"the last one on {each.cell_id} failed: {each.problem}"
        if shortened := since(each.shortened_at, now):
            yield title, f"{each.cell_id} deleted one early {shortened} ago, for lack of disk space"
    if status.gets_local_backups and not status.volume.local_backups:
        yield "local backups", "none yet"


def _driver(volume: Volume) -> str:
    return volume.driver or LOCAL


def _size(status: VolumeStatus) -> str:
    """Format the volume's size, with the used space if it is known."""
    volume = status.volume
    total_mb = sum(used_mb(status, folder) for folder in volume.folders)
    meant = amount_mb(volume.size_mb)
    return f"{amount_mb(total_mb)} of {meant}" if total_mb else meant


def _users(status: VolumeStatus) -> str:
    return ", ".join([*status.lrps, *(f"task {guid}" for guid in status.tasks)])


def _copies(volume: Volume, is_present: IsPresent) -> str:
    copies = copies_text(volume, is_present) if is_replicated(volume) else ""
    return f"{copies}, {len(volume.set_aside)} set aside" if copies and volume.set_aside else copies


def _replication_column(title: str, text: Callable[[VolumeStatus], str]) -> Column[VolumeStatus]:
    return Column(title, text, needed_by=lambda v: is_replicated(v.volume), only_if_needed=True)


def volume_view(is_present: IsPresent = lambda _: True) -> RecordView[VolumeStatus]:
    return RecordView(
        columns=[
            Column("VOLUME", lambda v: v.volume.name),
            Column("SIZE", _size),
            Column("DRIVER", lambda v: _driver(v.volume)),
            Column("CELL", _where),
            _replication_column("COPIES", lambda v: _copies(v.volume, is_present)),
            _replication_column("LAG", lag_summary),
            Column("USED BY", _users),
            Column("ORIGIN", lambda v: _ORIGINS.get(v.volume.origin, "unknown"), wide=True),
            Column("DOMAIN", lambda v: v.volume.domain, wide=True),
            Column("BY", lambda v: v.volume.provenance.by, wide=True),
            Column("REVISION", lambda v: str(v.volume.provenance.revision), wide=True),
        ],
        name=lambda v: v.volume.name,
        form=json_form,
        nothing="no volumes",
    )


def print_volume(session: Session, volume: Volume) -> None:
    """Print the result of a change, if the output is for a script."""
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, RecordView[Volume]([], name=lambda v: v.name, form=json_form), volume)


@verb(app, "create")
async def create(
    session: Session,
    name: NameArgument,
    size_mb: Annotated[
        str,
        typer.Option(
            "--size",
            metavar="SIZE",
            help=f"Size, in MB or with a unit, such as 10g (default: {DEFAULT_VOLUME_MB}). It is "
            "enforced only for a replicated volume.",
        ),
    ] = "",
    replicas: ReplicasOption = None,
    max_loss: MaxLossOption = "",
    cell: Annotated[
        str,
        typer.Option(
            "--cell",
            metavar="CELL",
            help="Cell that stores the data (default: the cell of the first container that "
            "mounts it).",
        ),
    ] = "",
    driver: Annotated[
        str,
        typer.Option(
            "--driver",
            metavar="DRIVER",
            help="Volume driver (default: local, a directory on the cell).",
        ),
    ] = "",
    option: Annotated[
        list[str] | None,
        typer.Option("--option", metavar="KEY=VALUE", help="Set a driver option (repeatable)."),
    ] = None,
    domain: WorkDomainOption = None,
) -> None:
    """Create a volume.

    No storage is allocated until the first container mounts it.

    Examples:
        # Create a volume, and mount it in an LRP
        diegod volume create data --size 10g
        diegod lrp run cache --image redis:7 -v data:/data
        # Store the data on a specific cell
        diegod volume create data --size 1024 --cell cell-2
        # Store a second copy, and fail over to it if the first cell is lost
        diegod volume create data --size 10g --replicas 2
    """
    max_loss_ms, has_replicas = parse_max_loss_ms(max_loss), (replicas or 1) > 1
    if max_loss_ms and not has_replicas:
        raise CliError("--max-loss requires --replicas 2 or more", USAGE)
    options = dict(_option(each) for each in option or ())
    async with session.client() as client:
        try:
            volume = await client.volumes.create(
                name,
                memory_of(size_mb, "--size") if size_mb else DEFAULT_VOLUME_MB,
                cell_id=cell,
                domain=session.domain(domain),
                driver=driver,
                driver_options=options,
                replicas=replicas or 0,
                max_loss_ms=max_loss_ms,
                cause="diegod volume create",
            )
        except DomainError as error:
            if error.reason is not Reason.RESOURCE_EXISTS or not replicas:
                raise
            fix = f"To change it: diegod volume update {name} --replicas {replicas}"
            raise DomainError(error.reason, f"{error.message}. {fix}") from error
        session.say(f"volume {name} created; {_first_place(volume)}")
        if volume.replicas > 1:
            await report_replication(session, client, volume)
    print_volume(session, volume)


def _first_place(volume: Volume) -> str:
    if volume.shared:
        return f"it is available on every cell with {volume.driver}"
    return (
        f"it is stored on {volume.cell_id}" if volume.cell_id else "its cell is chosen on first use"
    )


def _option(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not name or not equals:
        raise CliError(f'--option: "{text}" must have the form KEY=VALUE', USAGE)
    return name, value


@verb(app, "ls", aliases=["list"])
async def ls(
    session: Session,
    deleted: Annotated[
        bool,
        typer.Option("--deleted", help="List the removed and replaced data of the last week."),
    ] = False,
) -> None:
    """List volumes, their cells and the workloads that use them.

    For a replicated volume, COPIES shows the current and the desired number of copies, and LAG
    shows how far its slowest replica is behind the primary.
    """
    async with session.client() as client:
        set_aside = await client.volumes.deleted()
        if deleted:
            print_rows(session, deleted_view(session.clock.wall()), set_aside)
            return
        volumes = await client.volumes.list(with_lag=True)
        is_present = await read_presence(client, volumes)
    print_rows(session, volume_view(is_present), volumes)
    if session.output in (Output.TABLE, Output.WIDE) and not all(x.is_purged for x in set_aside):
        session.say("deleted data is set aside. To list it: diegod volume ls --deleted")


@verb(app, "show")
async def show(session: Session, name: NameArgument) -> None:
    """Show a volume's details and directories."""
    now = session.clock.wall()
    async with session.client() as client:
        status = await find(client, name, with_lag=True)
        if session.output not in (Output.TABLE, Output.WIDE):
            print_row(session, replace(volume_view(), form=_whole), status)
            return
        schedules = await client.schedules.list(domain=status.volume.domain)
        is_present = await read_presence(client, [status])
        deleted = [each for each in await client.volumes.deleted() if not each.is_purged]
    volume = status.volume
    fields = [
        ("volume", volume.name),
        ("domain", volume.domain),
        ("origin", _ORIGINS.get(volume.origin, "unknown")),
        ("size", _size(status) + (" (enforced)" if is_replicated(volume) else "")),
        *option_fields(volume, is_present),
        ("driver", " ".join([_driver(volume), *_options(volume)])),
        ("cell", _where(status)),
        ("used by", _users(status)),
        ("created", f"{since(volume.created_at, now)} ago"),
    ]
    for folder in sorted(volume.folders, key=lambda each: each.index):
        where = "" if volume.shared else f"on {folder.cell_id} "
        about = f"{where}for {since(folder.since, now)}"
        if folder.folder_id and folder.replication.active:
            about += f", backup generation {generation_of(folder)}"
        elif folder.folder_id:  # hidden from users of other domains
            place = folder.folder_id if volume.driver else f"volumes/{folder.folder_id}"
            about += f": {place}, generation {generation_of(folder)}"
        fields.append((f"directory {folder.index}", about))
        fields += directory_fields(status, folder, is_present, now)
        fields += _offsite_fields(folder, now)
    fields += _local_fields(status, now)
    fields += set_aside_fields(volume, now)
    earlier = (each for each in deleted if each.volume.name == volume.name)
    fields += [("deleted", way_back(each, session.time_zone)) for each in earlier]
    names = {schedule_name(volume.name, folder.index) for folder in volume.folders}
    fields += [("backups", _backups(each, now)) for each in schedules if each.name in names]
    print_fields(fields)


def _whole(status: VolumeStatus) -> dict[str, Any]:
    """Return the JSON form with driver options. The cluster omits any that the user may not see."""
    return json_form(status, secrets=True)


def _options(volume: Volume) -> list[str]:
    return [f"{name}={value}" for name, value in sorted(volume.driver_options.items())]


def _backups(schedule: TaskSchedule, now: float) -> str:
    about = f"{schedule.cron} ({schedule.time_zone or 'UTC'})"
    if schedule.paused:
        about += ", paused"
    if schedule.last_outcome != TaskSchedule.UNKNOWN:
        outcome = TaskSchedule.Outcome.Name(schedule.last_outcome).lower()
        about += f", last run {since(schedule.last_slot, now)} ago: {outcome}"
    return f"{about}. For details: diegod task schedule show {schedule.name}"
