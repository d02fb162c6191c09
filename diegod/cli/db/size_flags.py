"""The flags that set a database's memory, the size of its volume, and its number of servers."""

from dataclasses import dataclass
from typing import Annotated

import typer

from diegod.cli.definition.flags import memory_of
from diegod.cli.terminal.errors import USAGE, CliError

ReplicasOption = Annotated[
    int | None,
    typer.Option(
        "--replicas",
        metavar="N",
        min=1,
        help="1, or 3 for PostgreSQL that survives a lost machine. That needs three machines, and "
        "an S3 or SFTP repository (default: unchanged, or 1).",
    ),
]


@dataclass(frozen=True)
class DatabaseSizeFlags:
    memory: Annotated[
        str,
        typer.Option(
            "-m",
            "--memory",
            metavar="SIZE",
            help="Memory limit, in MB or with a unit, such as 2g (default: unchanged, or 512 for "
            "PostgreSQL and 192 for Valkey, or half of that on a 1 GB server).",
        ),
    ] = ""
    size: Annotated[
        str,
        typer.Option(
            "--size",
            metavar="SIZE",
            help="Size of the volume, in MB or with a unit (default: unchanged, or 1024). It is "
            "enforced only for a replicated volume.",
        ),
    ] = ""

    @property
    def memory_mb(self) -> int:
        return _size_mb(self.memory, "-m")

    @property
    def size_mb(self) -> int:
        return _size_mb(self.size, "--size")


def _size_mb(text: str, flag: str) -> int:
    size_mb = memory_of(text, flag) if text else 0
    if text and not size_mb:
        raise CliError(f"{flag} must be more than 0", USAGE)
    return size_mb
