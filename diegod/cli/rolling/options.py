"""The options that all rolling operations have."""

from typing import Annotated

import typer

from diegod.cli.terminal.durations import duration_option

STABLE_S = 30

IgnoreOption = Annotated[
    list[str] | None,
    typer.Option(
        "--ignore", metavar="KIND", help="Continue despite this kind of problem (repeatable)."
    ),
]
StableOption = Annotated[
    float,
    duration_option(
        "--stable-for",
        "Time for which the cluster must stay healthy after each machine (default: 30s).",
    ),
]
