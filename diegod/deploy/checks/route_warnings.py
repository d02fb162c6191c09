"""Warns about route options that were removed, that wait, or that a router does not support."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.models.errors import DomainError
from diegod.models.network.route_option_text import OPTION_NAMES
from diegod.models.network.route_options import (
    PROTECTION,
    essential_fields,
    option_fields,
    same_route,
)
from diegod.models.network.routes import route_name
from diegod.models.network.workload_names import name_of
from diegod.v1.definition_pb2 import HttpRoute, Routes
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def warn_about_routes(
    caller: Caller, client: "Client", before: DesiredLrp | None, after: DesiredLrp
) -> None:
    """Warn about an LRP's routes. Call this after it was stored."""
    latest = after.waiting.desired.routes if after.HasField("waiting") else after.routes
    warnings = [*_removed_protection(before, after)] if before is not None else []
    warnings += (
        f"the options of {route_name(route)} take effect only when the new version of "
        f"{name_of(after)} starts, which waits for its dependencies"
        for route in latest.http
        if option_fields(route) and same_route(route, after.routes) not in (None, route)
    )
    for warning in [*warnings, *await router_warnings(client, latest.http)]:
        caller.warn(f"warning: {warning}")


def lost_options(before: Routes, after: Routes) -> Iterator[str]:
    """Describe each route that has lost an option, for a command that does not name options."""
    for route in after.http:
        old = same_route(route, before) or HttpRoute()
        if lost := [each for each in option_fields(old) if each not in option_fields(route)]:
            names = ", ".join(OPTION_NAMES[each] for each in lost)
            yield f"warning: {route_name(route)} no longer has the options {names}"


def _removed_protection(before: DesiredLrp, after: DesiredLrp) -> Iterator[str]:
    for old in before.routes.http:
        new = same_route(old, after.routes) or HttpRoute()
        lost = [
            OPTION_NAMES[each]
            for each in PROTECTION
            if getattr(old, each) and not getattr(new, each)
        ]
        if lost:
            yield f"{route_name(old)} is no longer protected by {' and '.join(lost)}"


async def router_warnings(client: "Client", routes: Sequence[HttpRoute]) -> list[str]:
    """Describe what each router that lacks one of these routes' options does instead."""
    if not any(map(option_fields, routes)):
        return []
    try:
        ingress = await client.ingress.get()
    except DomainError as error:  # the command itself has succeeded
        return [f"cannot check whether the routers support the route options: {error.message}"]
    return unsupported_option_warnings(ingress, routes)


def unsupported_option_warnings(ingress: GetIngressReply, routes: Sequence[HttpRoute]) -> list[str]:
    return [
        f"an emitter of router {router.node_id} does not support all options, so it {effect}"
        for router in ingress.routers
        for route in routes
        if (effect := _effect(route, router.unsupported_options))
    ]


def _effect(route: HttpRoute, unsupported: Sequence[str]) -> str:
    def names(fields: Sequence[str]) -> str:
        return ", ".join(OPTION_NAMES[each] for each in fields if each in unsupported)

    if essential := names(essential_fields(route)):
        return f"does not serve {route_name(route)}, which requires {essential}"
    ignored = names(option_fields(route))
    return ignored and f"serves {route_name(route)} without {ignored}"
