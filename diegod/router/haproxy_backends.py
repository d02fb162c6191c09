"""Builds and names the backends of a router's HAProxy. Pure."""

import hashlib

from diegod.contracts.routes import HttpRoute, ServicePort, TcpRoute
from diegod.haproxy.state import ProxyBackend, ProxyServer
from diegod.router.rules.parts import RouteRules

#: An application may close an idle connection while a request is on its way. A read-only request is
#: then retried on another instance. Every other request uses a connection of its own.
READING = "{ method GET HEAD OPTIONS }"
_READS = ("mode http", "http-reuse always", "retry-on conn-failure empty-response")
_WRITES = ("mode http", "option http-server-close")


def http_backends(
    name: str, port: ServicePort | None, rules: RouteRules
) -> dict[str, ProxyBackend]:
    """One backend for read-only requests, and one for all others."""
    servers = servers_of(port) if port is not None else {}
    options = " ".join(rules.server_options)
    return {
        name: ProxyBackend(servers, _READS + rules.lines, options),
        f"{name}w": ProxyBackend(servers, _WRITES + rules.lines, options),
    }


def servers_of(port: ServicePort) -> dict[str, ProxyServer]:
    return {
        each.instance_guid: ProxyServer(each.address, each.port, each.is_draining, each.weight)
        for each in port.targets
    }


def slot_backend(number: int) -> str:
    return f"h{number}"


def route_backend(route: HttpRoute) -> str:
    """The name of a route's own backend. It is the same on every router."""
    key = f"{route.hostname}{route.path}"
    return f"r{hashlib.blake2b(key.encode(), digest_size=10).hexdigest()}"


def tcp_backend(route: TcpRoute) -> str:
    return f"t{route.external_port}"
