"""The flags of `lrp run` as a definition: short forms that spec files don't have."""

import re
from typing import Annotated

import typer

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.v1.definition_pb2 import Check, CheckDefinition, PortMapping

PortOption = Annotated[
    list[str] | None,
    typer.Option(
        "-p", "--port", metavar="PORT[/udp][:NAME]", help="8080:80 fixes the port of the cell, too."
    ),
]
CheckOption = Annotated[
    list[str] | None, typer.Option("--check", metavar="KIND:PORT[/PATH]", help="http, tcp or grpc.")
]
CheckIntervalOption = Annotated[
    int | None,
    typer.Option("--check-interval-ms", metavar="MS", min=1, help="Between checks; default 10 s."),
]
CheckTimeoutOption = Annotated[
    int | None,
    typer.Option("--check-timeout-ms", metavar="MS", min=1, help="Of one check; default 1 s."),
]
CheckFailuresOption = Annotated[
    int | None,
    typer.Option("--check-failures", metavar="N", min=1, help="So many in a row; default 3."),
]

_PORT = re.compile(r"([0-9]{1,9})(?:/(tcp|udp))?(?::(.+))?")
#: HOST_PORT:CONTAINER_PORT, as container tools publish one.
_PUBLISHED = re.compile(r"(?:(.*):)?([0-9]{0,9}):([0-9]{1,9})(?:/(tcp|udp))?")
_CHECK = re.compile(r"(http|tcp|grpc):([0-9]{1,9})(/.*)?")


def port_mapping(text: str) -> PortMapping:
    """`8080`, `8080:http`, `53/udp` or `53/udp:dns`; or `8080:80`, as Docker has it."""
    if published := _PUBLISHED.fullmatch(text):
        address, host_port, port, protocol = published.groups()
        if address not in (None, "", "0.0.0.0"):  # noqa: S104 nothing is bound here
            raise CliError(
                f"--port: {text} names an address, and a port is open on all addresses of its "
                f"cell: --port {host_port}:{port}",
                USAGE,
            )
        return PortMapping(
            container_port=int(port), host_port=int(host_port or 0), udp=protocol == "udp"
        )
    match = _PORT.fullmatch(text)
    if match is None:
        raise CliError(
            f'--port: "{text}" is not PORT, PORT:NAME, PORT/udp or HOST_PORT:PORT', USAGE
        )
    return PortMapping(container_port=int(match[1]), name=match[3] or "", udp=match[2] == "udp")


def check(text: str) -> Check:
    """`tcp:8080`, `http:8080`, `http:8080/healthz`, `grpc:9000` or `grpc:9000/shop.v1.Cart`."""
    match = _CHECK.fullmatch(text)
    if match is None or (match[1] == "tcp" and match[3]):
        raise CliError(
            f'--check: "{text}" is not tcp:PORT, http:PORT[/PATH] or grpc:PORT[/SERVICE]', USAGE
        )
    made = Check()
    if match[1] == "tcp":
        made.tcp_check.port = int(match[2])
    elif match[1] == "grpc":
        made.grpc_check.port = int(match[2])
        made.grpc_check.service = (match[3] or "").removeprefix("/")
    else:
        made.http_check.port = int(match[2])
        made.http_check.path = match[3] or ""
    return made


def set_checks(
    into: CheckDefinition,
    given: list[str] | None,
    interval_ms: int | None,
    timeout_ms: int | None,
    failures: int | None,
) -> None:
    """`given` takes the place of the liveness checks that there are; the rest goes for those and
    for the readiness checks."""
    if given:
        into.ClearField("checks")
        into.checks.extend(check(each) for each in given)
    times = {
        "interval_ms": ("--check-interval-ms", interval_ms),
        "timeout_ms": ("--check-timeout-ms", timeout_ms),
        "failure_threshold": ("--check-failures", failures),
    }
    asked = {name: (flag, value) for name, (flag, value) in times.items() if value is not None}
    checks = [*into.checks, *into.readiness_checks]
    if asked and not checks:
        flag, _ = next(iter(asked.values()))
        raise CliError(f"{flag}: there is no check: --check http:PORT/PATH", USAGE)
    for each in checks:
        for name, (_, value) in asked.items():
            setattr(each, name, value)
