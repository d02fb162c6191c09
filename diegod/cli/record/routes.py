"""Finds the HTTP route that a command's argument HOST[/PATH] names, and the LRP that has it."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.errors import NOT_FOUND, CliError
from diegod.deploy.lookup.workloads import check_domain
from diegod.models.hints.did_you_mean import closest
from diegod.models.network.claims import wildcard_over
from diegod.models.network.host_names import split_route
from diegod.models.network.route_options import same_route
from diegod.models.network.routes import route_name
from diegod.models.network.workload_names import name_of
from diegod.v1.definition_pb2 import HttpRoute
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

RouteArgument = Annotated[
    str, typer.Argument(metavar="HOST[/PATH]", help="Route, as diegod route ls lists it.")
]
_HINTS_MAX = 5


async def find_route(client: "Client", ref: str, command: str = "") -> tuple[DesiredLrp, HttpRoute]:
    """Return the LRP's row, which has no definition, and the route in it. Raises CliError.

    `command` is the command that will change the route; "" for a read-only one.
    """
    lrp, route = route_in(await client.lrps.list(), ref)
    check_domain(client, lrp, command)
    return lrp, route


def route_in(lrps: Sequence[DesiredLrp], ref: str) -> tuple[DesiredLrp, HttpRoute]:
    """Return the route with exactly this host name and path. Raises CliError."""
    host, path = split_route(ref)
    wanted = HttpRoute(hostname=host, path=path)
    for lrp in lrps:
        if (route := same_route(wanted, lrp.routes)) is not None:
            return lrp, route
    if own := sorted(route_name(x) for lrp in lrps if name_of(lrp) == ref for x in lrp.routes.http):
        listed = ", ".join(own[:_HINTS_MAX])
        raise CliError(f'"{ref}" is an LRP, not a route. Its routes: {listed}', NOT_FOUND)
    routes = [route for lrp in lrps for route in lrp.routes.http]
    raise CliError(f'route "{route_name(wanted)}" not found. {_hint(wanted, routes)}', NOT_FOUND)


def _hint(wanted: HttpRoute, routes: Sequence[HttpRoute]) -> str:
    hosts = (wanted.hostname, wildcard_over(wanted.hostname))
    if related := sorted(route_name(each) for each in routes if each.hostname in hosts):
        return f"Routes for this host name: {', '.join(related[:_HINTS_MAX])}"
    if near := closest(route_name(wanted), [route_name(each) for each in routes]):
        return f"Did you mean {near}?"
    return f"Add it with: diegod lrp update NAME --route {route_name(wanted)}"
