"""Applies `--priority` and `--preempt`, which decide what runs first when capacity is short."""

from dataclasses import dataclass
from typing import Annotated, ClassVar

import typer

from diegod.models.limits import PRIORITY_MAX
from diegod.models.validation.admission import Work


@dataclass(frozen=True)
class PriorityFlags:
    heading: ClassVar = "Scheduling"

    priority: Annotated[
        int | None,
        typer.Option(
            "--priority",
            metavar="N",
            min=0,
            max=PRIORITY_MAX,
            help="Scheduling priority. Higher priorities are placed first (default: 50).",
        ),
    ] = None
    preempt: Annotated[
        bool | None,
        typer.Option(
            "--preempt/--no-preempt",
            help="If no cell has capacity, move LRP instances with a lower priority to free some "
            "(default: off).",
        ),
    ] = None

    def apply(self, definition: Work) -> None:
        if self.priority is not None:
            definition.priority = self.priority
        if self.preempt is not None:
            definition.preempt = self.preempt
