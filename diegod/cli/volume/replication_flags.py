"""The replication options of `volume create` and `volume update`, and a report of their effect."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.definition.flags import memory_of
from diegod.cli.terminal.durations import duration_ms
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.deploy.lookup.replica_cells import replication_warning
from diegod.models import limits
from diegod.models.quantities import amount_mb, seconds_text
from diegod.models.validation.volume_options import max_loss_problem
from diegod.v1.record_pb2 import Volume

if TYPE_CHECKING:
    from diegod.client import Client

ReplicasOption = Annotated[
    int | None,
    typer.Option(
        "--replicas",
        metavar="N",
        min=1,
        max=limits.VOLUME_REPLICAS_MAX,
        help="Number of copies, including the primary. With 2 or more, the volume fails over "
        "automatically (default for a new volume: 1).",
    ),
]
MaxLossOption = Annotated[
    str,
    typer.Option(
        "--max-loss",
        metavar="DURATION",
        help="Longest period of writes that an automatic failover may lose, at least "
        f"{limits.VOLUME_MAX_LOSS_MS_MIN // 1000}s (default for a new volume: "
        f"{limits.VOLUME_MAX_LOSS_MS // 1000}s).",
    ),
]


def parse_max_loss_ms(text: str) -> int:
    """Return 0 if the option is not set."""
    if not text:
        return 0
    max_loss_ms = duration_ms("--max-loss", text)
    if problem := max_loss_problem(max_loss_ms):
        raise CliError(f"--max-loss {problem}", USAGE)
    return max_loss_ms


def parse_size_mb(text: str) -> int:
    """Return 0 if the option is not set."""
    size_mb = memory_of(text, "--size") if text else 0
    if text and not size_mb:
        raise CliError("--size must be at least 1", USAGE)
    return size_mb


async def report_replication(session: Session, client: "Client", volume: Volume) -> None:
    warning = await replication_warning(client, volume)
    failover = (
        f", and fails over automatically if at most {seconds_text(volume.max_loss_ms)} of writes "
        "would be lost"
    )
    session.say(f"it is set to {volume.replicas} copies{'' if warning else failover}")
    session.say(
        f"its size is limited to {amount_mb(volume.size_mb)}, and each copy reserves about twice "
        f"that on disk. To change it: diegod volume update {volume.name} --size SIZE"
    )
    if warning:
        session.say(warning)
