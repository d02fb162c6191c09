"""Answers the requests of a route that is in maintenance mode."""

from diegod.contracts.routes import HttpRoute
from diegod.router.rules.parts import RouteRules
from diegod.router.rules.responses import client_in, rejection

_RETRY_AFTER = "Retry-After 60"


def maintenance_rules(route: HttpRoute, _name: str) -> RouteRules:
    mode = route.options.maintenance
    if mode is None:
        return RouteRules()
    if not mode.allow_from:
        return rejection(route, "maintenance", header=_RETRY_AFTER)
    is_allowed, file = client_in(mode.allow_from)
    return file + rejection(route, "maintenance", f"!{is_allowed}", header=_RETRY_AFTER)
