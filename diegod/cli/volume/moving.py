"""`diegod volume move`: moves a volume's data, and the LRPs that use it, to another cell."""

import asyncio
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.volume.group import IndexOption, NameArgument, app
from diegod.deploy.volumes.lookup import find
from diegod.status.replicas import lag_of, measurement_of, promotion_text
from diegod.v1.record_pb2 import VolumeFolder
from diegod.v1.volume_pb2 import VolumeMoveProgress, VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client

_LOOK_EVERY_S = 0.5
_MB = 1_000_000
_CAUSE = "diegod volume move"
_CONTINUES = "The move continues if you press Ctrl-C"


@verb(app, "move")
async def move(
    session: Session,
    name: NameArgument,
    cell: Annotated[str, typer.Argument(metavar="CELL", help="Destination cell.")],
    index: IndexOption = 0,
    yes: YesOption = False,
) -> int:
    """Move a volume's data to another cell.

    LRPs that use the volume are stopped during the move. On a terminal, the command asks for
    confirmation first. It shows its progress, and an interrupted copy resumes automatically. To
    cancel a move, run the command with the cell that currently has the data.

    A replicated volume is copied while its instances run. They stop only for the last changes, and
    then start on the destination automatically. No write is lost.
    """
    async with session.client() as client:
        status = await find(client, name, _CAUSE)
        stays = _cell_id(status, index) == cell
        users = () if stays or status.volume.shared else status.lrps  # the cluster rejects those
        running = [each for each in users if not await _is_stopped(client, each)]
        folder = _folder(status.volume.folders, index)
        is_live = folder is not None and folder.replication.active
        question = f"Stop {', '.join(running)} for the duration of the move?"
        if is_live:
            question = f"Restart {', '.join(running)} on {cell} when the data has been copied?"
        if running and not is_agreed(question, yes=yes):
            session.say("nothing was moved")
            return FAILED
        volume = await client.volumes.move(
            name, cell, index=index, stop_instances=True, cause=_CAUSE
        )
        if is_live:
            await _follow_replicated(session, client, name, cell, index)
            return 0
        if (moving := _folder(volume.folders, index)) and moving.replication.quiescing:
            stops = f"stopping {', '.join(running)}, and " if running else ""
            session.say(f"volume {name}: {stops}copying to {cell}. {_CONTINUES}")
        elif moving and moving.moving_to and running:
            # For 0.6 only: its members ignore `stop_instances` while no brain is active.
            raise CliError(
                f"the move of volume {name} is waiting, because no brain is active to stop "
                f"{', '.join(running)}. Repeat this command when diegod status shows a brain"
            )
        await _until_moved(session, client, name, cell, index)
    return 0


async def _is_stopped(client: "Client", guid: str) -> bool:
    return (await client.lrps.get(guid)).desired_lrp.stopped


async def _until_moved(
    session: Session, client: "Client", name: str, cell: str, index: int
) -> None:
    told, tenths = "", 0
    with session.meter as meter:
        while True:
            status = await _status(client, name)
            folder = _folder(status.volume.folders, index)
            if folder is None or not folder.moving_to:
                break
            if folder.move_problem not in ("", told):
                told = folder.move_problem
                meter.show("")
                session.say(f"the move of volume {name} is waiting: {told}")
            for each in (each for each in status.moves if each.index == index):
                line = f"volume {name}: {_copied(each)}"
                before, tenths = (
                    tenths,
                    each.bytes_total and each.bytes_done * 10 // each.bytes_total,
                )
                if sys.stderr.isatty():
                    meter.show(line)
                elif tenths != before:  # a log gets ten lines
                    session.say(line)
            await asyncio.sleep(_LOOK_EVERY_S)
    _report_result(session, status, cell, index)


async def _follow_replicated(
    session: Session, client: "Client", name: str, cell: str, index: int
) -> None:
    reported, first = "", None
    with session.meter as meter:
        while True:
            status = await _status(client, name, with_lag=True)
            folder = _folder(status.volume.folders, index)
            if folder is None or not folder.moving_to:
                break
            first = first or folder
            if (step := _replicated_step(status, folder)) != reported:
                reported = step
                meter.show("")
                session.say(f"volume {name}: {step}")
            copied_mb = lag_of(measurement_of(status, index), cell).received_bytes // _MB
            meter.show(f"volume {name}: {copied_mb} MB copied" if copied_mb else "")
            await asyncio.sleep(_LOOK_EVERY_S)
    if first and folder and folder.replication.last_failover != first.replication.last_failover:
        result = promotion_text(folder.replication.last_failover)
        raise CliError(f"the move was interrupted, and volume {name} {result}", FAILED)
    _report_result(session, status, cell, index)


def _replicated_step(status: VolumeStatus, folder: VolumeFolder) -> str:
    if folder.move_problem:
        return f"the move is waiting: {folder.move_problem}"
    if status.tasks:
        return f"copying to {folder.moving_to}, and waiting for task {status.tasks[0]} to finish"
    if folder.replication.quiescing:
        return "stopping its instances, and sending the last changes"
    return f"copying to {folder.moving_to}. {_CONTINUES}"


def _report_result(session: Session, status: VolumeStatus, cell: str, index: int) -> None:
    name, where = status.volume.name, _cell_id(status, index)
    if where != cell:
        raise CliError(f"volume {name} stays on {where}: the move was cancelled", FAILED)
    session.say(f"volume {name} is on {cell}")


def _copied(progress: VolumeMoveProgress) -> str:
    done, total = progress.bytes_done, progress.bytes_total
    if not total:
        return f"{done // _MB} MB copied"
    return f"{done // _MB} of {max(1, total // _MB)} MB copied ({done * 100 // total} %)"


async def _status(client: "Client", name: str, *, with_lag: bool = False) -> VolumeStatus:
    listed = await client.volumes.list(with_moves=not with_lag, with_lag=with_lag)
    found = [each for each in listed if each.volume.name == name]
    if not found:
        raise CliError(f"volume {name} was removed during the move", FAILED)
    return found[0]


def _folder(folders: Sequence[VolumeFolder], index: int) -> VolumeFolder | None:
    return next((each for each in folders if each.index == index), None)


def _cell_id(status: VolumeStatus, index: int) -> str:
    folder = _folder(status.volume.folders, index)
    return status.volume.cell_id if folder is None else folder.cell_id
