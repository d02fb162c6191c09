"""Removes a route's path from the path of each request."""

from diegod.contracts.routes import HttpRoute
from diegod.haproxy.quoting import format_word
from diegod.router.rules.parts import RouteRules


def prefix_rules(route: HttpRoute, _name: str) -> RouteRules:
    prefix = route.path.rstrip("/")
    if not route.options.strip_prefix or not prefix:
        return RouteRules()
    return RouteRules(
        (
            # Routes match the path as it was sent, so it is the prefix, or continues with a slash.
            f"http-request set-path /%[path,bytes({len(prefix) + 1})]",
            f"http-request set-header X-Forwarded-Prefix {format_word(prefix)}",
        )
    )
