"""`diegod volume backup`: take a local backup, run a backup task, or store a schedule of them."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.definition.attached import run_attached
from diegod.cli.terminal.errors import FAILED, REFUSED, USAGE, CliError
from diegod.cli.terminal.render import print_row
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.volume.group import IndexOption, NameArgument, app
from diegod.cli.volume.repository import FolderOption, SecretOption
from diegod.cli.volume.restoring import backup_view
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.volumes.listing import back_up
from diegod.deploy.volumes.lookup import find, reject_members
from diegod.deploy.volumes.repositories import find_repository, fit_to_cells, unique_guid
from diegod.models.definitions import host_folders
from diegod.models.errors import DomainError, Reason
from diegod.specs import volume_backups
from diegod.specs.volume_backups import PERIODS
from diegod.v1.definition_pb2 import TaskDefinition, TaskScheduleDefinition
from diegod.v1.record_pb2 import Volume
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client

_SCHEDULE_RETRIES = 1


@verb(app, "backup")
async def backup(
    session: Session,
    name: NameArgument,
    repository: SecretOption = "",
    folder: FolderOption = "",
    before: Annotated[
        str,
        typer.Option(
            "--before",
            metavar="COMMAND",
            help="Shell command to run before the backup, such as a database dump. It runs in "
            "the LRP that mounts the volume.",
        ),
    ] = "",
    only: Annotated[
        str, typer.Option("--only", metavar="PATH", help="Back up only this file or directory.")
    ] = "",
    index: IndexOption = 0,
    keep: Annotated[
        str,
        typer.Option(
            "--keep",
            metavar="daily=7,…",
            help="Retention policy, with counts for last, hourly, daily, weekly, monthly and "
            "yearly (default: keep all backups).",
        ),
    ] = "",
    cron: Annotated[
        str,
        typer.Option(
            "--cron",
            metavar="EXPR",
            help='Back up on this cron schedule, such as "0 3 * * *", instead of now.',
        ),
    ] = "",
    zone: Annotated[
        str,
        typer.Option(
            "--tz",
            metavar="ZONE",
            help="Time zone for --cron, such as Europe/Berlin (default: UTC).",
        ),
    ] = "",
) -> int:
    """Back up a volume, now or on a schedule.

    Without options, the command takes a local backup on the disk of the volume's cell. A backup to
    --repository is verified by a test restore before it is listed. --keep applies only to backups
    of the same generation of the volume and the same --only.

    Examples:
        # Take a local backup before a risky change
        diegod volume backup data
        # Store the repository's location and password, then back up
        diegod secret set offsite RESTIC_REPOSITORY=@url.txt RESTIC_PASSWORD=@pw.txt
        diegod volume backup data --repository offsite
        # Back up every night, and keep a week of backups
        diegod volume backup data --repository offsite --cron '0 3 * * *' --keep daily=7
    """
    try:
        path = volume_backups.path_in_volume(only)
    except ValueError as error:
        raise CliError(f'--only: "{only}" {error}', USAGE) from None
    if zone and not cron:
        raise CliError("--tz requires --cron", USAGE)
    async with session.client() as client:
        status = await find(client, name, "diegod volume backup")
        reject_members(status.volume)
        volume = status.volume
        if not cron:
            _require_folder(volume, index)
        others = sorted(each.index for each in volume.folders if each.index)
        if others and not index:
            session.say(
                f"volume {name} has one directory per instance, and only directory 0 is backed "
                f"up. Repeat the command with --index {', '.join(map(str, others))}"
            )
        if not (repository or folder or before or only or keep or cron):
            await _back_up_locally(session, client, status, index)
            return 0
        opened = await find_repository(client, repository, volume.domain, folder)
        definition = volume_backups.backup(volume, opened, index=index, only=path, keep=_kept(keep))
        if before:
            definition.run_before.lrp = _only_user(status)
            definition.run_before.path = "sh"
            definition.run_before.args.extend(["-c", before])
        if folder:
            await _warn_if_shared(session, client, folder, volume.domain)
        await fit_to_cells(client, definition)
        if cron:
            await _schedule(session, client, definition, cron, zone, index)
            return 0
    definition.task_guid = unique_guid(f"backup-{name}")
    admitted(definition)
    try:
        return FAILED if await run_attached(session, definition, remove=False) else 0
    except DomainError as error:
        if error.reason == Reason.RESOURCE_NOT_FOUND:
            raise CliError(error.message, REFUSED) from None
        raise


async def _back_up_locally(
    session: Session, client: "Client", status: VolumeStatus, index: int
) -> None:
    taken, name = await back_up(client, status, index), status.volume.name
    flags = f"--snapshot {taken.short_id}" + (f" --index {index}" if index else "")
    session.say(f"the files are in {taken.describe(session)}, which is lost with that disk")
    if not taken.is_consistent:
        session.say("warning: that backup is not crash-consistent")
    session.say(f"To restore it within a week: diegod volume restore {name} {flags}")
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, backup_view(session), taken)


def _require_folder(volume: Volume, index: int) -> None:
    """Require that the volume's directory exists.

    Otherwise the task would create it, and report a successful backup of nothing.
    """
    indexes = sorted(folder.index for folder in volume.folders)
    if index and index not in indexes:
        known = ", ".join(map(str, indexes)) or "none"
        raise CliError(
            f"--index: volume {volume.name} has no directory {index} (existing directories: "
            f"{known})",
            USAGE,
        )


async def _warn_if_shared(session: Session, client: "Client", name: str, domain: str) -> None:
    """Warn if users who are restricted to other domains can mount the backup directory."""
    others = {each for user in await client.users.list() for each in user.domains} - {domain}
    for status in await client.cells.list() if others else ():
        folder = host_folders.find(status.cell.host_folders, name)
        if folder is None or folder.per_domain:
            continue
        if not folder.domains or others.intersection(folder.domains):
            session.say(
                f"warning: other domains can mount host directory {name} and delete these "
                "backups. To prevent this, set per_domain = true for it under "
                f"[cell.volumes.host] on {status.cell.cell_id} and the other cells"
            )
            return


def _kept(text: str) -> Mapping[str, int]:
    kept: dict[str, int] = {}
    for part in filter(None, (part.strip() for part in text.split(","))):
        period, _, count = part.partition("=")
        if period not in PERIODS or not count.isdecimal() or not int(count):
            raise CliError(
                f'--keep: "{part}" must have the form PERIOD=COUNT, such as daily=7. Valid '
                f"periods: {', '.join(PERIODS)}",
                USAGE,
            )
        kept[period] = int(count)
    return kept


def _only_user(status: VolumeStatus) -> str:
    if len(status.lrps) == 1:
        return status.lrps[0]
    users = ", ".join(status.lrps) or "no LRP"
    raise CliError(
        f"--before requires exactly one LRP to mount volume {status.volume.name}, but it is "
        f"mounted by {users}",
        REFUSED,
    )


async def _schedule(
    session: Session,
    client: "Client",
    definition: TaskDefinition,
    cron: str,
    zone: str,
    index: int,
) -> None:
    volume = definition.volume_mounts[0].volume
    name = volume_backups.schedule_name(volume, index)
    old = next((each for each in await client.schedules.list() if each.name == name), None)
    # Volume data-1 and directory 1 of volume data have the same schedule name.
    other = volume_backups.folder_of(old.task.needs) if old is not None else None
    if other is not None and other != (volume, index):
        raise CliError(
            f"schedule {name} already backs up volume {volume_backups.name_of(*other)}, and would "
            "be replaced. Nothing was stored",
            REFUSED,
        )
    schedule = TaskScheduleDefinition(
        name=name,
        domain=definition.domain,
        cron=cron,
        time_zone=zone,
        task=definition,
        retries=_SCHEDULE_RETRIES,
    )
    admitted(schedule)
    await client.schedules.desire(schedule, cause="diegod volume backup")
    session.say(
        f"schedule {name} stored: {cron} ({zone or 'UTC'}). To back up now: diegod task dispatch "
        f"{name}"
    )
    if old is not None and old.paused:
        session.say(
            f"the schedule is still paused. To resume it: diegod task schedule resume {name}"
        )
