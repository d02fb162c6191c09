"""Applies the flags that set the request and the accepted statuses of an LRP's HTTP checks."""

from dataclasses import dataclass
from typing import Annotated, ClassVar

import typer

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.v1.definition_pb2 import HttpCheck, LrpDefinition


@dataclass(frozen=True)
class HttpCheckFlags:
    heading: ClassVar = "Health checks"

    check_host: Annotated[
        str | None,
        typer.Option(
            "--check-host",
            metavar="HOST",
            help="Host header of HTTP checks, or '' for the default (default: the instance's "
            "address, or a host name of its routes if the app rejects that).",
        ),
    ] = None
    check_header: Annotated[
        list[str] | None,
        typer.Option(
            "--check-header",
            metavar="'NAME: VALUE'",
            help="Request header of HTTP checks (repeatable). 'NAME:' removes it.",
        ),
    ] = None
    check_status: Annotated[
        list[str] | None,
        typer.Option(
            "--check-status",
            metavar="STATUSES",
            help="Statuses with which HTTP checks pass, such as 200-399,401 (default: 200).",
        ),
    ] = None

    def apply(self, definition: LrpDefinition) -> None:
        if self.check_host is None and not self.check_header and not self.check_status:
            return
        defined = definition.check_definition
        every = (*defined.checks, *defined.startup_checks, *defined.readiness_checks)
        checks = [each.http_check for each in every if each.HasField("http_check")]
        if not checks:
            flags = "--check-host, --check-header and --check-status"
            raise CliError(
                f"{flags} need an HTTP check. Add one with --check http:PORT/PATH", USAGE
            )
        for check in checks:
            if self.check_host is not None:
                check.host = self.check_host
            for header in self.check_header or ():
                _set_header(check, header)
            if self.check_status:
                check.statuses[:] = [e.strip() for e in ",".join(self.check_status).split(",")]


def _set_header(check: HttpCheck, text: str) -> None:
    name, colon, value = (part.strip() for part in text.partition(":"))
    if not name or not colon:
        raise CliError(
            "--check-header must be NAME: VALUE, as in 'X-Forwarded-Proto: https'", USAGE
        )
    if name.lower() == "host":
        check.host = value
        return
    for known in [each for each in check.headers if each.lower() == name.lower()]:
        del check.headers[known]
    if value:
        check.headers[name] = value
