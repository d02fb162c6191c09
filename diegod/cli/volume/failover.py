"""`diegod volume failover`: shows what a waiting failover would lose, and lets it proceed."""

import asyncio
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED, REFUSED, USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.volume.group import NameArgument, app
from diegod.cli.volume.records import print_volume
from diegod.deploy.lookup.replica_cells import read_presence
from diegod.deploy.volumes.lookup import find
from diegod.models.definitions.volume_locations import (
    directory_of,
    intact_directories,
    recover_command,
)
from diegod.models.replication.directories import is_failing_over, is_replicated
from diegod.models.replication.promotion import FailoverStage, judge_promotion
from diegod.specs.volume_backups import name_of
from diegod.status.replicas import (
    complete_replicas,
    failover_command,
    failover_text,
    promotion_text,
)
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod volume failover"
_POLL_S, _TIMEOUT_S = 0.5, 120.0


@verb(app, "failover")
async def failover(
    session: Session,
    name: NameArgument,
    index: Annotated[
        int | None,
        typer.Option(
            "--index",
            metavar="N",
            min=0,
            help="Instance index of the directory (default: the one that has lost its primary).",
        ),
    ] = None,
    accept_loss: Annotated[
        bool,
        typer.Option(
            "--accept-loss",
            help="Promote the newest replica, although the loss exceeds the volume's maximum.",
        ),
    ] = False,
    yes: YesOption = False,
) -> None:
    """Show a waiting failover, or let it proceed.

    A replicated volume fails over automatically unless that could lose more than its maximum loss.
    Without --accept-loss, the command changes nothing and reports how much would be lost. If the
    old machine returns after the failover, its unreplicated writes are set aside.

    To change the cell of a working volume, use `diegod volume move`, which loses nothing.

    Examples:
        diegod volume failover data
        diegod volume failover data --accept-loss
    """
    async with session.client() as client:
        old = _without_primary(await find(client, name, _CAUSE), index)
        volume, new = await _follow(session, client, name, old, accept_loss=accept_loss, yes=yes)
    subject = f"volume {name_of(name, old.index)}"
    if new.replication.last_failover == old.replication.last_failover:
        session.say(f"{subject} is available on {new.cell_id} again, so it did not fail over")
    else:
        session.say(f"{subject} {promotion_text(new.replication.last_failover)}")
    print_volume(session, volume)


def _lacks_primary(status: VolumeStatus, folder: VolumeFolder) -> bool:
    return is_failing_over(folder) or folder not in intact_directories(status)


def _without_primary(status: VolumeStatus, index: int | None) -> VolumeFolder:
    volume = status.volume
    chosen = [each for each in volume.folders if index in (None, each.index)]
    found = [each for each in chosen if _lacks_primary(status, each)]
    if len(found) > 1:
        indexes = ", ".join(str(each.index) for each in found)
        raise CliError(f"directories {indexes} have no primary: select one with --index", USAGE)
    if found:
        return found[0]
    if not is_replicated(volume):
        why = f"is not replicated. To convert it: diegod volume update {volume.name} --replicas 2"
    elif not chosen:
        why = "has no data: no container has used it"
    else:
        why = f"is not waiting to fail over. To move it: diegod volume move {volume.name} CELL"
    raise CliError(f"volume {name_of(volume.name, index or 0)} {why}", REFUSED)


async def _follow(
    session: Session,
    client: "Client",
    name: str,
    old: VolumeFolder,
    *,
    accept_loss: bool,
    yes: bool,
) -> tuple[Volume, VolumeFolder]:
    """Wait until the directory has a primary. Only the loss that was reported is accepted."""
    subject, reported = f"volume {name_of(name, old.index)}", ""
    deadline = session.clock.monotonic() + _TIMEOUT_S
    while session.clock.monotonic() < deadline:
        status = await find(client, name, _CAUSE)
        volume, folder = status.volume, directory_of(status.volume, old.index)
        if folder is None or folder.HasField("refill"):
            raise CliError(f"{subject} was discarded or is being restored from a backup", REFUSED)
        if not _lacks_primary(status, folder):
            return volume, folder
        is_present = await read_presence(client, [status])
        verdict = judge_promotion(volume, folder, is_present, session.clock.wall())
        line = f"{subject} {failover_text(volume, folder, verdict)}"
        if verdict.stage is FailoverStage.NO_REPLICA:
            cells = " or ".join([folder.cell_id, *(r.cell_id for r in complete_replicas(folder))])
            fix = f"Start {cells}, or restore a backup: {recover_command(volume, folder.index)}"
            raise CliError(f"{line}. {fix}", REFUSED)
        waiting = verdict.replica if verdict.stage is FailoverStage.LOSS_TOO_HIGH else None
        if waiting and not accept_loss:
            fix = f"To proceed: {failover_command(volume, folder.index)} --accept-loss"
            raise CliError(f"{line}. {fix}", FAILED)
        if not is_failing_over(folder):
            line = f"{subject} is waiting for the brain to start the failover: see diegod status"
        if line != reported:
            reported = line
            session.say(line)
        if waiting:
            if not is_agreed("Accept that loss?", yes=yes):
                raise CliError("nothing was changed", FAILED)
            loss_ms = waiting.offer.loss_ms
            await client.volumes.accept_loss(name, loss_ms, index=folder.index, cause=_CAUSE)
            accept_loss, deadline = False, session.clock.monotonic() + _TIMEOUT_S
        await asyncio.sleep(_POLL_S)
    raise CliError(f"{subject} has not failed over yet. For the reason: diegod status", FAILED)
