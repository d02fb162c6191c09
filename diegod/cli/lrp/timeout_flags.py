"""Applies the flags that limit how long an instance may take to start, drain and stop."""

from dataclasses import dataclass
from typing import Annotated, ClassVar

import typer

from diegod.cli.terminal.durations import duration_ms
from diegod.v1.definition_pb2 import LrpDefinition


@dataclass(frozen=True)
class TimeoutFlags:
    heading: ClassVar = "Timeouts"

    start_timeout: Annotated[
        str,
        typer.Option(
            "--start-timeout",
            metavar="DURATION",
            help="Time in which a new instance must pass its --check, or 0 for no limit "
            "(default: 60s).",
        ),
    ] = ""
    drain_timeout: Annotated[
        str,
        typer.Option(
            "--drain-timeout",
            metavar="DURATION",
            help="Longest time that a stopping instance gets to finish its requests before the "
            "stop signal (default: 30s, but 3s if the wait would prolong an outage).",
        ),
    ] = ""
    stop_timeout: Annotated[
        str,
        typer.Option(
            "--stop-timeout",
            metavar="DURATION",
            help="Time between the stop signal and KILL (default: 10s).",
        ),
    ] = ""

    def apply(self, definition: LrpDefinition) -> None:
        if self.start_timeout:
            definition.start_timeout_ms = duration_ms("--start-timeout", self.start_timeout)
        if self.drain_timeout:
            definition.drain_timeout_ms = duration_ms("--drain-timeout", self.drain_timeout)
        if self.stop_timeout:
            definition.stop_timeout_ms = duration_ms(
                "--stop-timeout", self.stop_timeout, bare_unit="s"
            )
