"""`diegod route maintenance`: turns maintenance mode on or off for a host name or a route."""

from collections.abc import Sequence
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.route.group import app
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.lookup.selected_domain import FlaggedDomain
from diegod.models.errors import DomainError, Reason
from diegod.models.network.host_names import hostname_problems, split_route
from diegod.models.network.route_option_rules import network_problem
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs.json_form import json_form
from diegod.v1.definition_pb2 import HttpRoute
from diegod.v1.record_pb2 import Domain, RouteMaintenance
from diegod.views.tables import RecordView

if TYPE_CHECKING:
    from diegod.client import Client

_VIEW: RecordView[Domain] = RecordView(columns=[], name=lambda row: row.domain, form=json_form)


class Switch(StrEnum):
    ON = "on"
    OFF = "off"


@verb(app, "maintenance", finds_names=True)
async def maintenance(
    session: Session,
    route: Annotated[
        str,
        typer.Argument(
            metavar="HOST[/PATH]",
            help="Host name, for all of its routes. HOST/PATH or HOST/ selects one route.",
        ),
    ],
    switch: Annotated[Switch, typer.Argument(metavar="on|off", help="The new state.")],
    allow_from: Annotated[
        list[str] | None,
        typer.Option(
            "--allow-from",
            metavar="CIDR",
            help="IP address or network that still reaches the application (default: none). "
            "Repeatable.",
        ),
    ] = None,
) -> None:
    """Turn maintenance mode on or off for a site.

    Routers answer each request with status 503 and a maintenance page, or with the route's error
    page for 503. The instances keep running. Deployments and rollbacks do not turn the mode off.

    Examples:
        diegod route maintenance shop.example.com on --allow-from 192.0.2.7
        diegod route maintenance shop.example.com off
    """
    hostname, path = split_route(route)
    enabled, networks = switch is Switch.ON, allow_from or []
    _check(hostname, enabled, networks)
    async with session.client() as client:
        rows, denied = [], []
        for domain in await _domains_of(client, hostname, path, enabled):
            try:
                reply = await client.domains.set_maintenance(
                    domain, hostname, enabled, path=path, allow_from=networks
                )
            except DomainError as error:
                if error.reason is not Reason.PERMISSION_DENIED:
                    raise
                denied.append(error)  # the user's own domains are changed first
                continue
            rows.append(reply.domain)
            state = f"is already {switch}" if reply.unchanged else f"is {switch}"
            session.say(f"{hostname}{path}: maintenance mode {state} in domain {domain}")
        if denied:
            raise denied[0]
    if session.output not in (Output.TABLE, Output.WIDE):
        print_rows(session, _VIEW, rows)


def _check(hostname: str, enabled: bool, networks: Sequence[str]) -> None:
    if problem := next(hostname_problems("HOST", hostname), None):
        raise CliError(str(problem), USAGE)
    if networks and not enabled:
        raise CliError("--allow-from can be used only with on", USAGE)
    for why in filter(None, map(network_problem, networks)):
        raise CliError(f"--allow-from: {why}", USAGE)


async def _domains_of(client: "Client", hostname: str, path: str, enabled: bool) -> list[str]:
    """Return the domain of -d, or else the domains that route the name or have it in maintenance.

    If there is none, the BBS checks whether it is an automatic host name in the user's domain.
    """
    if isinstance(client.domain, FlaggedDomain) and client.domain:
        return [client.domain]
    routes = [(lrp.domain, each) for lrp in await client.lrps.list() for each in lrp.routes.http]
    closed = []
    if not enabled:  # the route may have been removed since
        rows = [status.domain for status in await client.domains.list()]
        closed = [(row.domain, each) for row in rows for each in row.maintenance]
    found = (
        _matching(closed, hostname, path)
        or _matching(routes, hostname, path)
        or _matching(routes, hostname, "")
    )
    return found or [client.domain or DEFAULT_DOMAIN]


def _matching(
    by_domain: Sequence[tuple[str, HttpRoute | RouteMaintenance]], hostname: str, path: str
) -> list[str]:
    wanted = path and (path.rstrip("/") or "/")
    return sorted({d for d, e in by_domain if e.hostname == hostname and wanted in ("", e.path)})
