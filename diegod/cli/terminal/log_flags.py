"""The flags that `diegod logs`, `task logs` and `lrp logs` share."""

from dataclasses import dataclass
from typing import Annotated

import typer


@dataclass(frozen=True)
class LogFlags:
    follow: Annotated[
        bool, typer.Option("-f", "--follow", help="Keep printing new output as it is written.")
    ] = False
    tail: Annotated[
        int,
        typer.Option(
            "-n", "--tail", metavar="N", min=0, help="Print only the last N lines; 0 means all."
        ),
    ] = 0
