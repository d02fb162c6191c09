"""`diegod --role=…`: runs roles in the foreground, or checks whether they are ready."""

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path

from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.config.default_file import DEFAULT_FILE
from diegod.config.load import load_settings
from diegod.config.schema import ROLES, Settings
from diegod.models.hints.did_you_mean import closest
from diegod.models.network.host_port import join_host_port
from diegod.security.credentials import load_identity
from diegod.security.diagnosis import Kind, diagnose
from diegod.security.hosts import split_address
from diegod.security.identity import parse_role
from diegod.telemetry.plain_structlog import import_structlog
from diegod.world import SystemClock

_PROBE_S = 3.0
_HTTP_OK = 200


def start_roles(roles: Sequence[str], config: Path | None) -> int:
    """Run the roles until SIGTERM, and return the exit status."""
    _require_known(roles)
    _require_file(roles, config)
    import_structlog()
    from diegod.node.supervisor.run import run_roles

    return run_roles(roles, config)


def _require_known(roles: Sequence[str]) -> None:
    for role in roles:
        if role not in ROLES:
            near = closest(role, ROLES)
            hint = f". Did you mean {near}?" if near else ""
            raise CliError(f'--role: "{role}" is not one of {", ".join(ROLES)}{hint}', USAGE)
    if len(set(roles)) != len(roles):
        raise CliError("--role: each role may be specified only once", USAGE)


def _require_file(roles: Sequence[str], config: Path | None) -> None:
    """If the settings file does not exist, fail with a list of the ways to set up a machine."""
    file = config or DEFAULT_FILE
    if not file.exists():
        what = f"a {roles[0]}" if roles else "a role"
        raise CliError(
            f"{file} does not exist, and {what} requires settings (cluster name, node ID and "
            "certificates)",
            USAGE,
            [
                (
                    "join a cluster:    diegod join HOST:8889 --token-file -    (token from "
                    "diegod token create)"
                ),
                "create a cluster:  diegod init NAME --host ADDRESS",
                "set up manually:   diegod ca csr, then diegod config check FILE",
                "try it locally:    diegod dev",
            ],
        )


def check_roles(roles: Sequence[str], config: Path | None) -> int:
    """Return 0 if this machine's roles accept connections. Otherwise fail with the reasons."""
    _require_known(roles)
    settings = load_settings(config, os.environ).settings
    wanted = roles or settings.roles
    if not wanted:
        raise CliError("no role to check. Use --role, or set roles in the settings file", USAGE)
    problems = asyncio.run(_problems(wanted, settings))
    if problems:
        raise CliError(f"not ready: {len(problems)} of {len(wanted)} roles", FAILED, problems)
    print(f"ready: {', '.join(wanted)}")
    return 0


async def _problems(roles: Sequence[str], settings: Settings) -> list[str]:
    ports = {"bbs": settings.bbs.port, "brain": settings.brain.port, "cell": settings.cell.port}
    host = settings.node.advertise or settings.node.bind
    found = []
    for name in roles:
        if name not in ports:
            if problem := _unready(settings.telemetry.metrics):
                found.append(f"{name}: {problem}")
            continue
        role = parse_role(name)
        identity = load_identity(
            Path(settings.tls.dir), role, SystemClock().wall(), settings.cluster.name
        )
        address = join_host_port(host, ports[name])
        diagnosis = await diagnose(address, identity, _PROBE_S, expected_role=role)
        if diagnosis.kind is not Kind.WORKS:
            found.append(f"{name}: {diagnosis.line}")
    return found


def _unready(address: str) -> str:
    """Return why a role without a gRPC port (a router) is not ready, or "" if it is."""
    from diegod.http.blocking_client import HttpRequest, RequestFailedError, any_address, send

    if not address:
        return "cannot check readiness because [telemetry] metrics is not set"
    host, port = split_address(address)
    url = f"http://{join_host_port(host, port)}"
    request = HttpRequest("GET", f"{url}/readyz", {})
    try:
        with send(request, any_address, timeout_s=_PROBE_S) as response:
            text = response.read().decode(errors="replace").strip()
            return "" if response.status == _HTTP_OK else text
    except RequestFailedError as error:
        return f"no response from {address} ({error})"
