"""Applies the flags that set, change or remove the autoscaling policy of an LRP."""

from dataclasses import dataclass, replace
from typing import Annotated, ClassVar

import typer

from diegod.cli.terminal.durations import duration_ms
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models import limits
from diegod.v1.definition_pb2 import AutoscalePolicy, LrpDefinition


@dataclass(frozen=True)
class AutoscaleFlags:
    heading: ClassVar = "Autoscaling"

    min_instances: Annotated[
        int | None,
        typer.Option(
            "--min-instances",
            metavar="N",
            min=0,
            max=limits.INSTANCES_MAX,
            help="Lowest number of instances that autoscaling runs (default: 1).",
        ),
    ] = None
    max_instances: Annotated[
        int | None,
        typer.Option(
            "--max-instances",
            metavar="N",
            min=1,
            max=limits.INSTANCES_MAX,
            help="Enable autoscaling, up to this number of instances. Requires --target-cpu or "
            "--target-rps.",
        ),
    ] = None
    target_cpu: Annotated[
        int | None,
        typer.Option(
            "--target-cpu",
            metavar="PERCENT",
            min=0,
            max=limits.CPU_PERCENT_MAX,
            help="Autoscaling target: average CPU usage per instance, in percent of one CPU. "
            "0 removes the target.",
        ),
    ] = None
    target_rps: Annotated[
        float | None,
        typer.Option(
            "--target-rps",
            metavar="N",
            min=0,
            help="Autoscaling target: requests per second per instance. 0 removes the target.",
        ),
    ] = None
    scale_up_window: Annotated[
        str,
        typer.Option(
            "--scale-up-window",
            metavar="DURATION",
            help="Time for which the load must exceed the target before autoscaling adds "
            "instances (default: 30s).",
        ),
    ] = ""
    scale_down_window: Annotated[
        str,
        typer.Option(
            "--scale-down-window",
            metavar="DURATION",
            help="Time for which the load must stay below the target before autoscaling removes "
            "instances (default: 5m).",
        ),
    ] = ""
    no_autoscale: Annotated[
        bool,
        typer.Option(
            "--no-autoscale",
            help="Disable autoscaling. The current number of instances stays unless you set one.",
        ),
    ] = False

    @property
    def is_given(self) -> bool:
        """Whether the user passed any of the flags."""
        return self != AutoscaleFlags()

    def apply(self, definition: LrpDefinition) -> None:
        """Change only the fields whose flags were given. Validation checks the resulting policy."""
        if self.no_autoscale:
            if replace(self, no_autoscale=False).is_given:
                raise CliError("--no-autoscale cannot be used with other autoscaling flags", USAGE)
            definition.ClearField("autoscale")
        elif self.is_given:
            definition.autoscale.SetInParent()
            self._change(definition.autoscale)

    def _change(self, policy: AutoscalePolicy) -> None:
        if self.min_instances is not None:
            policy.min = self.min_instances
        if self.max_instances is not None:
            policy.max = self.max_instances
        if self.target_cpu is not None:
            policy.cpu_percent = self.target_cpu
        if self.target_rps is not None:
            policy.requests_per_second = self.target_rps
        if self.scale_up_window:
            policy.scale_up_window_ms = duration_ms("--scale-up-window", self.scale_up_window)
        if self.scale_down_window:
            policy.scale_down_window_ms = duration_ms("--scale-down-window", self.scale_down_window)
