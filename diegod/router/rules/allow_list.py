"""Rejects the clients that are not in a route's allow-list."""

from diegod.contracts.routes import HttpRoute
from diegod.router.rules.parts import RouteRules
from diegod.router.rules.responses import client_in, rejection


def allow_list_rules(route: HttpRoute, _name: str) -> RouteRules:
    if not route.options.allow_from:
        return RouteRules()
    is_allowed, file = client_in(route.options.allow_from)
    return file + rejection(route, "allow_list", f"!{is_allowed}")
