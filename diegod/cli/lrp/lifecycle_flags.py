"""Applies `--restart` and the flags of an LRP's status check. The flags have Docker's names."""

from dataclasses import dataclass
from typing import Annotated, ClassVar

import typer

from diegod.cli.terminal.durations import duration_ms
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models.lifecycle.docker_restarts import parse_restart, set_restart
from diegod.v1.definition_pb2 import LrpDefinition, StatusCheck


@dataclass(frozen=True)
class LifecycleFlags:
    heading: ClassVar = "Restarts and status checks"

    restart: Annotated[
        str,
        typer.Option(
            "--restart",
            metavar="POLICY",
            help="Restart with Docker's short delays: no, always, or on-failure[:N], with which "
            "exit status 0 is final (default: on-failure for diegod run; otherwise after any "
            "exit, with delays of 30 s to 16 min).",
        ),
    ] = ""
    health_cmd: Annotated[
        str,
        typer.Option(
            "--health-cmd",
            metavar="COMMAND",
            help="Shell command that reports the instance as healthy or unhealthy, as in Docker. "
            "Unlike --check, it never causes a restart.",
        ),
    ] = ""
    health_interval: Annotated[
        str,
        typer.Option(
            "--health-interval",
            metavar="DURATION",
            help="Time between runs of the health command, such as 10s (default: 30s).",
        ),
    ] = ""
    health_timeout: Annotated[
        str,
        typer.Option(
            "--health-timeout",
            metavar="DURATION",
            help="Timeout of one run of the health command (default: 30s).",
        ),
    ] = ""
    health_retries: Annotated[
        int | None,
        typer.Option(
            "--health-retries",
            metavar="N",
            min=1,
            max=2**32 - 1,
            help="Consecutive failures of the health command that mean unhealthy (default: 3).",
        ),
    ] = None
    health_start_period: Annotated[
        str,
        typer.Option(
            "--health-start-period",
            metavar="DURATION",
            help="Time after the start in which the health command may fail (default: 0s).",
        ),
    ] = ""
    health_start_interval: Annotated[
        str,
        typer.Option(
            "--health-start-interval",
            metavar="DURATION",
            help="Time between runs of the health command in the start period (default: 5s).",
        ),
    ] = ""
    no_healthcheck: Annotated[
        bool,
        typer.Option(
            "--no-healthcheck", help="Disable the health command and the image's HEALTHCHECK."
        ),
    ] = False

    def apply(self, definition: LrpDefinition) -> None:
        if self.restart:
            try:
                set_restart(definition, *parse_restart(self.restart))
            except ValueError as error:
                raise CliError(f"--restart: {error}", USAGE) from None
        durations = {
            "interval_ms": self.health_interval,
            "timeout_ms": self.health_timeout,
            "start_period_ms": self.health_start_period,
            "start_interval_ms": self.health_start_interval,
        }
        is_set = self.health_cmd or self.health_retries or any(durations.values())
        if is_set and self.no_healthcheck:
            raise CliError("--no-healthcheck cannot be combined with a --health-… option", USAGE)
        check = definition.check_definition.status_check
        if self.no_healthcheck:
            check.CopyFrom(StatusCheck(disabled=True))
        elif is_set:
            check.disabled = False
            check.retries = self.health_retries or check.retries
            if self.health_cmd:
                check.command[:] = ["/bin/sh", "-c", self.health_cmd]
            for field, text in durations.items():
                if text:
                    flag = "--health-" + field.removesuffix("_ms").replace("_", "-")
                    setattr(check, field, duration_ms(flag, text))
