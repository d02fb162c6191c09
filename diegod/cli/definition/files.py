"""The argument of the commands that read spec files."""

from typing import Annotated

import typer

SpecFilesArgument = Annotated[
    list[str], typer.Argument(metavar="FILE", help='Spec files, or "-" for stdin.')
]
