"""Combines the rules of a route's options, in the order in which they apply to a request."""

from collections.abc import Callable

from diegod.contracts.routes import HttpRoute
from diegod.router.rules.headers import header_rules
from diegod.router.rules.parts import RouteRules

#: Each gets the route and a unique, stable name for the sections and files that it needs.
_IN_ORDER: tuple[Callable[[HttpRoute, str], RouteRules], ...] = (header_rules,)


def rules_of(route: HttpRoute, name: str) -> RouteRules:
    return sum((rules(route, name) for rules in _IN_ORDER), RouteRules())
