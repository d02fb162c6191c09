"""`diegod volume recover`: restores the lost directories of a volume on other cells."""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED, REFUSED, USAGE, CliError
from diegod.cli.terminal.render import print_row
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.volume.group import NameArgument, app, find, paused_backups, reject_members
from diegod.cli.volume.offsite import checked_snapshot_id
from diegod.cli.volume.records import volume_view
from diegod.cli.volume.refill_progress import wait_for_cell, wait_for_refill
from diegod.cli.volume.repository import FolderOption
from diegod.deploy.lookup.replica_cells import read_presence
from diegod.deploy.volumes.recovery_sources import (
    RESTORE_QUESTION,
    RecoverySource,
    SourceFinder,
    is_being_restored,
)
from diegod.deploy.volumes.repositories import unique_guid
from diegod.models.definitions.volume_locations import intact_directories
from diegod.specs import volume_backups
from diegod.specs.volume_backups import name_of
from diegod.status.replicas import check_newer_replicas
from diegod.v1.record_pb2 import ActualLrp, Cell, Volume, VolumeFolder, VolumeRefill
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod volume recover"
_START_WITHIN_S, _POLL_S = 120.0, 0.5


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
    wanted_id = checked_snapshot_id(snapshot)
    has_choice = bool(cell or wanted_id or repository or folder)
    if empty and has_choice:
        raise CliError("--empty cannot be combined with a backup or with --cell", USAGE)
    async with session.client() as client:
        status = await find(client, name, _CAUSE)
        reject_members(status.volume)
        lost = _lost_directories(status, index)
        if wanted_id and len(lost) > 1:
            raise CliError(
                "--snapshot requires --index, because several directories are lost", USAGE
            )
        is_present, is_explicit = await read_presence(client, [status]), empty or bool(wanted_id)
        for each in lost:
            for line in check_newer_replicas(
                status.volume, each, is_present, is_explicit=is_explicit
            ):
                session.say(line)
        if empty:
            is_done = await _discard(session, client, status.volume, lost, yes=yes)
        else:
            finder = SourceFinder(session, client, status, repository, folder, wanted_id)
            new = [each for each in lost if has_choice or not await is_being_restored(client, each)]
            is_done = await _request_all(finder, new, cell, yes=yes)
        if not is_done:
            session.say("nothing was changed")
            return FAILED
        for each in () if empty else lost:
            await _follow(session, client, name, each)
        started = [await _wait_for_lrp(session, client, guid) for guid in status.lrps]
        if session.output not in (Output.TABLE, Output.WIDE):
            print_row(session, volume_view(), await find(client, name))
    return 0 if all(started) else FAILED


def _lost_directories(status: VolumeStatus, index: int | None) -> list[VolumeFolder]:
    volume, intact = status.volume, intact_directories(status)
    chosen = [each for each in volume.folders if index in (None, each.index)]
    if lost := [each for each in chosen if each not in intact]:
        return sorted(lost, key=lambda each: each.index)
    name = name_of(volume.name, index or 0)
    if not chosen:
        raise CliError(f"volume {name} has no data to recover: no container has used it", REFUSED)
    cells = ", ".join(sorted({each.cell_id for each in chosen}))
    where = "in shared storage" if volume.shared else f"on {cells}"
    raise CliError(
        f"volume {name} is not lost: its data is {where}. To replace the data with a backup, use "
        "diegod volume restore",
        REFUSED,
    )


async def _request_all(
    finder: SourceFinder, folders: Sequence[VolumeFolder], cell_id: str, *, yes: bool
) -> bool:
    volume = finder.status.volume
    plans = [(each, await finder.find(each)) for each in folders]
    for folder, source in plans:
        finder.describe(folder, source)
    if plans and not is_agreed(RESTORE_QUESTION, yes=yes):
        return False
    for folder, source in plans:
        refill = VolumeRefill(
            cell_id=cell_id, snapshot_id=source.snapshot_id, new_generation=bool(finder.wanted_id)
        )
        await _request(finder.client, volume, folder.index, refill, source)
    return True


async def _request(
    client: "Client", volume: Volume, index: int, refill: VolumeRefill, source: RecoverySource
) -> None:
    if source.repository is not None:
        refill.task_guid = unique_guid(f"recover-{volume.name}")
    await client.volumes.recover(volume.name, index=index, refill=refill, cause=_CAUSE)
    if source.repository and (cell_id := await wait_for_cell(client, volume.name, index)):
        task = volume_backups.refill(volume, index, source.repository, source.snapshot_id)
        task.task_guid, task.placement.cell_id = refill.task_guid, cell_id
        await client.tasks.desire(task, cause=_CAUSE)


async def _follow(session: Session, client: "Client", name: str, old: VolumeFolder) -> None:
    new = await wait_for_refill(session, client, name, old.index)
    subject = f"volume {name_of(name, old.index)}"
    if new.folder_id == old.folder_id:
        session.say(f"{new.cell_id} has returned with {subject}, so the backup was not needed")
    else:
        session.say(f"{subject} is restored on {new.cell_id}")


async def _discard(
    session: Session, client: "Client", volume: Volume, lost: Sequence[VolumeFolder], *, yes: bool
) -> bool:
    names = ", ".join(name_of(volume.name, each.index) for each in lost)
    if not is_agreed(f"Accept the loss of volume {names}, and start without its data?", yes=yes):
        return False
    for folder in lost:
        await client.volumes.abandon_directory(volume.name, folder.index, cause=_CAUSE)
    session.say(f"volume {names} starts empty. Its backups are retained")
    for name in await paused_backups(client, volume, None):
        session.say(f"schedule {name} is paused. To resume it: diegod task schedule resume {name}")
    return True


async def _wait_for_other_refills(session: Session, client: "Client", status: VolumeStatus) -> bool:
    """Return False at once if a lost directory needs another command."""
    intact = intact_directories(status)
    lost = [each for each in status.volume.folders if status.absent_cells and each not in intact]
    for folder in lost:
        if not await is_being_restored(client, folder):
            return False
    for folder in lost:
        await _follow(session, client, status.volume.name, folder)
    return True


async def _wait_for_lrp(session: Session, client: "Client", guid: str) -> bool:
    """Return False if the LRP should start, but does not."""
    for other in await client.volumes.list():
        if guid in other.lrps and not await _wait_for_other_refills(session, client, other):
            session.say(f"{guid} needs more lost data. Run: {_CAUSE} {other.volume.name}")
            return True
    deadline = session.clock.monotonic() + _START_WITHIN_S
    while session.clock.monotonic() < deadline:
        reply = await client.lrps.get(guid)
        if reply.desired_lrp.stopped:
            session.say(f"{guid} is stopped. To start it: diegod lrp start {guid}")
            return True
        present = {
            s.cell.cell_id for s in await client.cells.list() if s.cell.state == Cell.PRESENT
        }
        up = {
            each.index
            for each in reply.instances
            if each.finished or (each.state == ActualLrp.RUNNING and each.cell_id in present)
        }
        if len(up) >= reply.desired_lrp.instances:
            session.say(f"{guid} is running")
            return True
        await asyncio.sleep(_POLL_S)
    session.say(f"{guid} has not started yet. For the reason: diegod explain {guid}")
    return False
