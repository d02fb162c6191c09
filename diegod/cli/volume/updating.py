"""`diegod volume update`: changes the size or the replication of a volume."""

import asyncio
from typing import Annotated

import typer

from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.volume.group import NameArgument, app
from diegod.cli.volume.records import print_volume
from diegod.cli.volume.replication_flags import (
    MaxLossOption,
    ReplicasOption,
    parse_max_loss_ms,
    parse_size_mb,
    report_replication,
)
from diegod.deploy.volumes.lookup import find
from diegod.deploy.waiting.volume_conversion import plain_directories, wait_for_conversion
from diegod.models.quantities import amount_mb
from diegod.models.replication.directories import is_replicated
from diegod.v1.volume_pb2 import VolumeStatus

_CAUSE = "diegod volume update"


@verb(app, "update")
async def update(
    session: Session,
    name: NameArgument,
    replicas: ReplicasOption = None,
    max_loss: MaxLossOption = "",
    size_mb: Annotated[
        str,
        typer.Option(
            "--size",
            metavar="SIZE",
            help="Size, in MB or with a unit, such as 10g. It is enforced for a replicated volume.",
        ),
    ] = "",
    detach: Annotated[
        bool, typer.Option("--detach", help="Return without waiting for a conversion.")
    ] = False,
    yes: YesOption = False,
) -> int:
    """Change a volume's size or replication.

    Options that you omit are not changed. Adding replicas to a plain volume converts it, which
    restarts its instances once. On a terminal, the command asks for confirmation first.

    Examples:
        # Convert a volume, so that it fails over when its machine is lost
        diegod volume update data --replicas 2
        diegod volume update data --size 20g
        # Turn replication off, and delete the replicas
        diegod volume update data --replicas 1
    """
    if not (replicas or max_loss or size_mb):
        raise CliError("nothing to change: specify --replicas, --max-loss or --size", USAGE)
    size, max_loss_ms = parse_size_mb(size_mb), parse_max_loss_ms(max_loss)
    async with session.client() as client:
        question = _question(await find(client, name, _CAUSE), replicas)
        if question and not is_agreed(question, yes=yes):
            session.say("nothing was changed")
            return FAILED
        volume = await client.volumes.update(
            name, size_mb=size, replicas=replicas or 0, max_loss_ms=max_loss_ms, cause=_CAUSE
        )
        if volume.replicas > 1 and plain_directories(volume):
            background = f"the conversion continues. To check it: diegod volume show {name}"
            try:
                if detach:
                    session.say(background)
                else:
                    volume = await wait_for_conversion(client, name, session.say)
            except asyncio.CancelledError:
                session.say(f"\n{background}")
                raise
        if volume.replicas > 1:
            session.say(f"volume {name} updated")
            await report_replication(session, client, volume)
        else:
            session.say(
                f"volume {name} updated; it has one copy, and its size of "
                f"{amount_mb(volume.size_mb)} is {'' if is_replicated(volume) else 'not '}enforced"
            )
    print_volume(session, volume)
    return 0


def _question(status: VolumeStatus, replicas: int | None) -> str:
    volume = status.volume
    if (replicas or volume.replicas) > 1 and plain_directories(volume) and status.lrps:
        return f"Restart {', '.join(status.lrps)} to convert volume {volume.name}?"
    if replicas == 1 and any(each.replication.replicas for each in volume.folders):
        return f"Delete the replicas of volume {volume.name}, so that it cannot fail over?"
    return ""
