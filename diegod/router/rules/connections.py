"""Uses HTTP/2 without TLS between the router and the application, which gRPC needs."""

from diegod.contracts.routes import HttpRoute
from diegod.router.rules.parts import RouteRules


def http2_rules(route: HttpRoute, _name: str) -> RouteRules:
    """An HTTP/2 server announces that it closes a connection, so requests can share connections.

    Idle ones are closed soon, because a cell drains an instance until it has no connection.
    """
    if route.options.protocol != "http2":
        return RouteRules()
    return RouteRules(
        ("option http-keep-alive", "http-reuse always"), ("proto h2", "pool-purge-delay 500ms")
    )
