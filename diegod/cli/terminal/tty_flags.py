"""The flags of the commands that allocate a terminal automatically."""

import sys
from typing import Annotated

import typer

NoTtyOption = Annotated[
    bool,
    typer.Option(
        "-T",
        "--no-tty",
        "--no-TTY",
        help="Do not allocate a terminal (default: allocate one if input and output are "
        "terminals).",
    ),
]
#: Both are the default. Docker Compose accepts them, because users type -it by habit.
InteractiveOption = Annotated[bool, typer.Option("-i", "--interactive", hidden=True)]
TtyOption = Annotated[bool, typer.Option("-t", "--tty", hidden=True)]


def wants_terminal(*, no_tty: bool) -> bool:
    return not no_tty and sys.stdin.isatty() and sys.stdout.isatty()
