"""The `volume` command group and its shared options."""

from typing import Annotated

import typer

from diegod.cli.terminal.verbs import command_group

app = command_group(
    """Manage, back up and restore persistent volumes.

    A volume stores data that outlives its containers. A local volume is placed on the cell of the
    first container that mounts it. After that, every container that mounts it is scheduled on that
    cell. A replicated volume also has copies on other cells, and fails over if its cell is lost.
    """
)

NameArgument = Annotated[str, typer.Argument(metavar="NAME", help="Volume name.")]
IndexOption = Annotated[
    int,
    typer.Option(
        "--index",
        metavar="N",
        min=0,
        help="Instance index, for a volume with one directory per instance.",
    ),
]
