"""Combines the rules of a route's options, in the order in which they apply to a request."""

from collections.abc import Callable

from diegod.contracts.routes import HttpRoute
from diegod.router.rules.allow_list import allow_list_rules
from diegod.router.rules.basic_auth import basic_auth_rules
from diegod.router.rules.body_size import body_size_rules
from diegod.router.rules.compression import compression_rules
from diegod.router.rules.headers import header_rules
from diegod.router.rules.maintenance import maintenance_rules
from diegod.router.rules.parts import RouteRules
from diegod.router.rules.prefix import prefix_rules
from diegod.router.rules.protected_paths import protected_path_rules
from diegod.router.rules.rate_limit import rate_limit_rules
from diegod.router.rules.redirects import redirect_rules
from diegod.router.rules.responses import error_page_rules
from diegod.router.rules.sticky import sticky_rules
from diegod.router.rules.timeouts import timeout_rules

#: Each gets the route and a unique, stable name for the sections and files that it needs.
_IN_ORDER: tuple[Callable[[HttpRoute, str], RouteRules], ...] = (
    error_page_rules,
    allow_list_rules,
    redirect_rules,
    maintenance_rules,
    protected_path_rules,
    rate_limit_rules,  # before the password check, so that it also limits guessing
    basic_auth_rules,
    body_size_rules,
    prefix_rules,
    sticky_rules,
    header_rules,
    compression_rules,
    timeout_rules,
)


def rules_of(route: HttpRoute, name: str) -> RouteRules:
    return sum((rules(route, name) for rules in _IN_ORDER), RouteRules())
