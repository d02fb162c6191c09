"""Converts a service's `ports` and `expose`.

A TCP port for all addresses is published on the routers, which balance it across replicas and keep
it open during updates. What routers cannot serve is published on the service's own cell.
"""

import re
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from diegod.models import limits
from diegod.models.definitions.image_reference import registry_image
from diegod.models.network.network_modes import takes_image_ports
from diegod.models.network.published_ports import claim_of
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import ComposeError, ComposeMap, ComposePart, listed
from diegod.specs.compose.networking.network_modes import is_internal, mode_of
from diegod.specs.compose.networking.network_options import default_host_ip
from diegod.specs.compose.service import ComposeService, ServiceFieldReader
from diegod.specs.port_syntax import (
    PortRequest,
    parse_host_ip,
    parse_host_range,
    parse_ports,
    parse_range,
)
from diegod.v1.definition_pb2 import ContainerOptions, LrpDefinition, PortMapping

_PORT_NAME = re.compile(r"[a-z0-9_]+")
_NO_OTHERS = "only TCP and UDP can reach a container: run this service directly on the host"
_ALL_ADDRESSES = ("0.0.0.0:", "[::]:")
#: Routers serve these themselves, so they stay there even next to a UDP port (HTTP/3).
_HTTP_PORTS = (80, 443)
#: Mail servers and forward proxies relay for clients with private addresses, as routers have.
_RELAY_PORTS = (25, 465, 587, 3128)
#: For a port that the file binds to an address without a number. Linux uses none of these for
#: outgoing connections.
_CHOSEN_PORTS = range(10_000, 20_000)

#: The ports of common images. Other domains, and the `DIEGOD_SERVICE_` variables, need a declared
#: port, and Compose files rarely declare these.
_KNOWN_PORTS = {
    "library/postgres": 5432,
    "postgis/postgis": 5432,
    "pgvector/pgvector": 5432,
    "library/mysql": 3306,
    "library/mariadb": 3306,
    "library/redis": 6379,
    "valkey/valkey": 6379,
    "library/memcached": 11211,
    "library/mongo": 27017,
    "library/rabbitmq": 5672,
    "library/nats": 4222,
    "library/elasticsearch": 9200,
    "clickhouse/clickhouse-server": 8123,
    "minio/minio": 9000,
}


@dataclass(frozen=True)
class _Entry:
    request: PortRequest
    part: ComposePart
    path: str
    name: str = ""
    has_host_mode: bool = False
    names_all_addresses: bool = False  # so the address of its network does not apply


def ports(service: ComposeService, part: ComposePart, path: str) -> None:
    entries, lrp = list(_entries(service, part, path)), service.definition
    if not entries or not isinstance(lrp, LrpDefinition):
        return
    mode = mode_of(service.fields)
    if mode == ContainerOptions.SHARED:
        raise ComposeError(
            "a service that shares another's network cannot publish ports: move them to that "
            "service",
            part.place,
        )
    if mode != ContainerOptions.BRIDGE:
        service.changed(part, path, "as in Docker, nothing is published in this network_mode")
        for each in entries if mode == ContainerOptions.HOST else ():
            _declare(lrp, each)
        return
    if is_internal(service):
        service.changed(part, path, "as in Docker, nothing is published from an internal network")
        return
    if host_ip := default_host_ip(service):
        entries = [
            each
            if each.names_all_addresses or each.request.host_ip
            else replace(each, request=replace(each.request, host_ip=host_ip))
            for each in entries
        ]
    if len(entries) > limits.PORTS_MAX:
        entries = _joined(entries)
    declared = _declarable(entries)
    udp = [
        each.request.outside for each in entries if each.request.udp and not each.request.host_ip
    ]
    for entry, is_declared in zip(entries, declared, strict=True):
        request = entry.request
        if is_declared:
            _declare(lrp, entry)
        if is_declared and not request.outside:
            for port in (each for each in lrp.ports if each.container_port in request.inside):
                port.public = True  # each declared port gets a free port of the cell
            continue
        if is_declared and not _needs_cell(entry, udp):
            _publish_on_routers(service, lrp, entry)
        else:
            _publish_on_cell(service, lrp, entry)


def expose(service: ComposeService, part: ComposePart, path: str) -> None:
    """Only validates the field. `add_exposed_ports` declares its ports after those of `ports`."""
    for _ in _entries(service, part, path):
        pass


def add_exposed_ports(service: ComposeService) -> None:
    """Declare the ports of `expose`, or else the usual port of a well-known image."""
    lrp, part = service.definition, service.fields.get("expose")
    mode = mode_of(service.fields)
    if not isinstance(lrp, LrpDefinition) or service.log.refuses(service.path):
        return
    if part and mode in (ContainerOptions.BRIDGE, ContainerOptions.HOST):
        of_ports = len(lrp.ports)
        for each in _entries(service, part, "expose"):
            if not _declare(lrp, each):
                why = (
                    f"a service declares at most {limits.PORTS_MAX} ports, so only its own project "
                    "can reach these"
                )
                service.changed(each.part, each.path, why)
        if _is_before(service.fields, "expose", "ports"):  # the first port is the default of routes
            in_order = [*lrp.ports[of_ports:], *lrp.ports[:of_ports]]
            del lrp.ports[:]
            lrp.ports.extend(in_order)
    found = registry_image(lrp.rootfs)
    port = _KNOWN_PORTS.get(found.path) if found and service.build is None else None
    if port and not lrp.ports and mode == ContainerOptions.BRIDGE and takes_image_ports(lrp):
        lrp.ports.add(container_port=port)


def is_published(lrp: LrpDefinition, port: PortMapping) -> bool:
    """Whether a declared port belongs under `ports`, and not under `expose`."""
    number = port.container_port
    on_cell = (each for each in lrp.published_ports if not each.host_ip)
    return (
        bool(port.public or port.host_port)
        or any(each.port == number for each in lrp.routes.tcp)
        or any(0 <= number - each.container_port < max(each.count, 1) for each in on_cell)
    )


def _is_before(fields: ComposeMap, first: str, second: str) -> bool:
    return [key for key in fields.members if key in (first, second)] == [first, second]


def _needs_cell(entry: _Entry, udp: Sequence[range]) -> bool:
    """Whether the port must be published on the cell instead of on the routers.

    A TCP port stays with the UDP port of the same number, because clients use one address.
    """
    number = entry.request.outside[0]
    has_twin = number not in _HTTP_PORTS and any(number in each for each in udp)
    return entry.request.udp or entry.has_host_mode or has_twin


def _declarable(entries: Sequence[_Entry]) -> list[bool]:
    """Return for each entry whether its ports are declared. Short ranges take precedence.

    A declared port also gets a free port on all addresses of the cell, which a port that is bound
    to one address must not have.
    """
    found, numbers, routes = [False] * len(entries), set[int](), 0
    for at, entry in sorted(enumerate(entries), key=lambda each: len(each[1].request.inside)):
        inside = entry.request.inside
        if entry.request.host_ip or len(inside) > limits.PORTS_MAX:
            continue
        has_room = len(numbers.union(inside)) <= limits.PORTS_MAX
        if has_room and routes + len(inside) <= limits.ROUTES_MAX:
            found[at], routes = True, routes + len(inside)
            numbers.update(inside)
    return found


def _declare(lrp: LrpDefinition, entry: _Entry) -> bool:
    """Declare all ports of the entry, or return False if there are too many."""
    inside, known = entry.request.inside, {each.container_port: each for each in lrp.ports}
    if len(inside) > limits.PORTS_MAX or len(known.keys() | inside) > limits.PORTS_MAX:
        return False
    for port in inside:
        if port not in known:
            known[port] = lrp.ports.add(container_port=port)
            known[port].name = entry.name if len(inside) == 1 else ""
        known[port].udp |= entry.request.udp
    return True


def _publish_on_routers(service: ComposeService, lrp: LrpDefinition, entry: _Entry) -> None:
    inside, known = entry.request.inside, {each.external_port for each in lrp.routes.tcp}
    for external, port in zip(entry.request.outside, inside, strict=False):
        if external not in known:
            lrp.routes.tcp.add(external_port=external, port=port)
    claim = claim_of(entry.request.published_at(entry.request.outside[0]))
    why = f"port {claim} is published on the cluster's routers, which hide the client's address"
    is_relay = entry.request.outside[0] in _RELAY_PORTS
    if is_relay:
        why += (
            ". Spam filters and relay rules need it: "
            f"write {{target: {inside[0]}, published: {entry.request.outside[0]}, mode: host}}"
        )
    service.changed(entry.part, entry.path, why, breaking=is_relay)


def _publish_on_cell(service: ComposeService, lrp: LrpDefinition, entry: _Entry) -> None:
    request = entry.request
    if request.udp and ":" in request.host_ip:
        why = "UDP is not forwarded from IPv6 addresses: use an IPv4 address"
        service.left_out(entry.part, entry.path, why)
        return
    published = request.published_at(_host_port(service, request))
    if published not in lrp.published_ports:
        lrp.published_ports.append(published)
    why = f"port {claim_of(published)} is published on the cell that runs the service"
    service.changed(entry.part, entry.path, why)


def _host_port(service: ComposeService, request: PortRequest) -> int:
    """Where Docker would pick any port, pick the same one at each deployment."""
    if request.outside:
        return request.outside[0]
    if len(request.inside) > 1:
        return request.inside[0]
    key = f"{service.around.project}/{service.name}/{request.inside[0]}"
    return _CHOSEN_PORTS[zlib.crc32(key.encode()) % len(_CHOSEN_PORTS)]


def _joined(entries: Sequence[_Entry]) -> list[_Entry]:
    """Join consecutive ports, which `docker compose config` lists one by one, into ranges."""
    found: list[_Entry] = []
    for entry in entries:
        if found and _continues(found[-1], entry):
            before, after = found[-1].request, entry.request
            inside = range(before.inside.start, after.inside.stop)
            outside = range(before.outside.start, after.outside.stop)
            found[-1] = replace(found[-1], request=replace(before, inside=inside, outside=outside))
        else:
            found.append(entry)
    return found


def _continues(first: _Entry, second: _Entry) -> bool:
    a, b = first.request, second.request
    is_alike = (a.protocol, a.host_ip) == (b.protocol, b.host_ip)
    if (
        not is_alike
        or first.has_host_mode != second.has_host_mode
        or a.inside.stop != b.inside.start
    ):
        return False
    are_whole = all(len(each.outside) == len(each.inside) for each in (a, b))
    return a.outside.stop == b.outside.start if are_whole else not (a.outside or b.outside)


def _entries(service: ComposeService, part: ComposePart, path: str) -> Iterator[_Entry]:
    """Yield the entries that can be applied, and report the others."""
    for number, each in enumerate(listed(part)):
        here, entry = f"{path}[{number}]", None
        with service.log.refusing(each.place, f"{service.path}.{here}"):
            try:
                entry = _entry(each, here)
            except ValueError as error:
                raise ComposeError(str(error), each.place) from None
        if entry is None:
            continue
        if not isinstance(service.definition, LrpDefinition):
            service.left_out(each, here, "tasks cannot have ports")
        elif entry.request.protocol not in ("tcp", "udp"):
            service.left_out(each, here, _NO_OTHERS, breaking=path == "ports")
        else:
            yield entry


def _entry(part: ComposePart, path: str) -> _Entry:
    """Parse one entry of `ports`. Raises ComposeError or ValueError."""
    if not isinstance(part, ComposeMap):
        short = values.text(part)
        return _Entry(
            parse_ports(short), part, path, names_all_addresses=short.startswith(_ALL_ADDRESSES)
        )

    def text(key: str) -> str:
        found = part.get(key)
        return values.text(found) if found else ""

    if part.get("target") is None:
        raise ComposeError("`target` is required", part.place)
    if text("mode") not in ("", "host", "ingress"):
        raise ComposeError("`mode` must be host or ingress", part.place)
    request = PortRequest(
        parse_range(text("target")),
        parse_host_range(text("published")),
        text("protocol").lower() or "tcp",
        parse_host_ip(text("host_ip")),
    )
    name = text("name").lower()
    name = name if _PORT_NAME.fullmatch(name) else ""
    names_all = bool(text("host_ip")) and not request.host_ip
    return _Entry(request, part, path, name, text("mode") == "host", names_all)


NETWORK_FIELDS: dict[str, ServiceFieldReader] = {"ports": ports, "expose": expose}
