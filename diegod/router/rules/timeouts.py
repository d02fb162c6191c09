"""Limits how long the router waits for an application."""

from diegod.contracts.routes import HttpRoute
from diegod.router.rules.parts import RouteRules


def timeout_rules(route: HttpRoute, _name: str) -> RouteRules:
    timeouts = {"server": route.options.timeout_ms, "tunnel": route.options.websocket_timeout_ms}
    return RouteRules(tuple(f"timeout {kind} {ms}ms" for kind, ms in timeouts.items() if ms))
