"""Builds and names the backends of a router's HAProxy. Pure."""

import hashlib
import zlib
from dataclasses import replace

from diegod.contracts.routes import HttpRoute, RouteTarget, ServicePort, TcpRoute
from diegod.haproxy.state import ProxyBackend, ProxyServer
from diegod.models.network.traffic_split import WEIGHT_MAX
from diegod.router import haproxy_hold as hold
from diegod.router.rules.parts import RouteRules

#: Only connection failures are retried. HAProxy has one counter for all kinds of retries, so it
#: would send a request that crashes its handler to one instance after another.
#: `rules.connections` turns the reuse of connections on.
_HTTP = ("mode http", "option http-server-close", hold.REJECTION)
#: HAProxy's consistent hash uses only the lowest 20 bits of a server's number.
_SERVER_NUMBERS = 1_000_000
#: The weight of an instance in a consistent hash. A canary can have four times as much.
_HASH_WEIGHT = 64
#: For a route whose rules HAProxy rejects. Without a backend, another route would get its requests.
REJECTED = RouteRules(
    (
        "http-request set-var(txn.reason) str(rules_rejected)",
        "http-request return status 503 content-type text/plain"
        ' string "the router cannot apply the options of this route\\n"',
    )
)


def http_backends(
    name: str, port: ServicePort | None, rules: RouteRules
) -> dict[str, ProxyBackend]:
    """During a pause, the old instance retains its weight.

    It then gets only a request that has passed the frontend just before the pause. With the weight
    0, that request would fail.
    """
    if port is not None and port.is_paused:
        port = replace(port, targets=tuple(replace(e, is_draining=False) for e in port.targets))
    servers = servers_of(port) if port is not None else {}
    if rules.numbers_servers and port is not None:
        servers = _numbered(servers_of(_with_hash_weights(port)))
    options = " ".join(rules.server_options)
    return {name: ProxyBackend(servers, _HTTP + rules.lines, options)}


def servers_of(port: ServicePort) -> dict[str, ProxyServer]:
    return {
        each.instance_guid: ProxyServer(each.address, each.port, each.is_draining, each.weight)
        for each in port.targets
    }


def _with_hash_weights(port: ServicePort) -> ServicePort:
    """Scales the weights so that only those of canaries change with their share.

    A consistent hash reassigns clients between any two servers whose weights change.
    """
    ready = [each for each in port.targets if not each.is_draining]
    highest = max((each.weight for each in ready), default=0) or 1
    usual = max((each.weight for each in ready if not each.is_canary), default=0) or highest
    factor = min(_HASH_WEIGHT / usual, WEIGHT_MAX / highest)

    def scaled(target: RouteTarget) -> RouteTarget:
        return replace(target, weight=target.weight and max(1, round(target.weight * factor)))

    return replace(port, targets=tuple(map(scaled, port.targets)))


def _numbered(servers: dict[str, ProxyServer]) -> dict[str, ProxyServer]:
    """Derives each server's number from its name, so that all routers assign a client alike."""
    numbers: dict[int, str] = {}
    for name in sorted(servers):
        number = zlib.crc32(name.encode()) % _SERVER_NUMBERS + 1
        while number in numbers:
            number += 1
        numbers[number] = name
    return {name: replace(servers[name], number=number) for number, name in numbers.items()}


def slot_backend(number: int) -> str:
    return f"h{number}"


def route_backend(route: HttpRoute) -> str:
    """The name of a route's own backend. It is the same on every router."""
    key = f"{route.hostname}{route.path}"
    return f"r{hashlib.blake2b(key.encode(), digest_size=10).hexdigest()}"


def tcp_backend(route: TcpRoute) -> str:
    return f"t{route.external_port}"
