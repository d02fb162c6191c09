"""Converts a service's `ports` and `expose`."""

import re
from dataclasses import dataclass

from diegod.models import limits
from diegod.models.definitions.image_reference import registry_image
from diegod.specs.compose import values
from diegod.specs.compose.parts import (
    ComposeError,
    ComposeMap,
    ComposePart,
    listed,
)
from diegod.specs.compose.service import ComposeService, ServiceFieldReader
from diegod.v1.definition_pb2 import LrpDefinition

_RANGE = r"[0-9]{1,5}(?:-[0-9]{1,5})?"
_PORT = re.compile(
    rf"(?:(?:(?P<host>\[[0-9a-fA-F:.]+\]|[0-9.]+|[a-z]+)?:)?(?P<published>{_RANGE})?:)?"
    rf"(?P<inside>{_RANGE})(?:/(?P<protocol>[a-z]+))?",
    re.IGNORECASE,
)
_PORT_NAME = re.compile(r"[a-z0-9_]+")
_PROTOCOLS = ("tcp", "udp")
_NO_OTHERS = "only TCP and UDP can reach a container: run this service directly on the host"
_BY_UDP = (
    "routers do not forward UDP, so it is published on a free port of its cell: see `diegod lrp ps`"
)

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


def ports(service: ComposeService, part: ComposePart, path: str) -> None:
    for number, each in enumerate(listed(part)):
        here = f"{path}[{number}]"
        with service.log.refusing(each.place, f"{service.path}.{here}"):
            published, inside, protocol, name = _mapping(each)
            if not isinstance(service.definition, LrpDefinition):
                service.left_out(each, here, "tasks cannot have ports")
            elif protocol not in _PROTOCOLS:
                service.left_out(each, here, _NO_OTHERS)
            else:
                for port in inside:
                    _add(service.definition, port, name, udp=protocol == "udp")
                if published.text and protocol == "udp":
                    service.changed(each, here, _BY_UDP)
                elif published.text:
                    service.changed(each, here, _publish(service.definition, published, inside))


def _publish(definition: LrpDefinition, published: "_Published", inside: range) -> str:
    """What becomes of it. No cell is the machine that the file speaks of; routers are for all."""
    outside = _ports_of(published.text)
    if published.is_for_one_machine:
        return (
            f"port {published.text} is bound to one address, so routers do not publish it: `diegod "
            "lrp ps` shows where to connect"
        )
    if len(outside) != len(inside):
        return (
            f"a free port of its cell is used instead of one of {published.text}: see "
            "`diegod lrp ps`"
        )
    known = {each.external_port for each in definition.routes.tcp}
    for external, port in zip(outside, inside, strict=True):
        if external not in known:
            definition.routes.tcp.add(external_port=external, port=port)
    return f"port {published.text} is published on the cluster's routers, not on each machine"


def expose(service: ComposeService, part: ComposePart, path: str) -> None:
    for number, each in enumerate(listed(part)):
        here = f"{path}[{number}]"
        with service.log.refusing(each.place, f"{service.path}.{here}"):
            _, inside, protocol, _ = _mapping(each)
            if not isinstance(service.definition, LrpDefinition):
                service.left_out(each, here, "tasks cannot have ports")
            elif protocol not in _PROTOCOLS:
                service.left_out(each, here, _NO_OTHERS)
            else:
                for port in inside:
                    _add(service.definition, port, "", udp=protocol == "udp")


def add_known_port(service: ComposeService) -> None:
    """Declare the usual port of a well-known image, if the service declares none."""
    found = registry_image(service.definition.rootfs)
    port = _KNOWN_PORTS.get(found.path) if found else None
    if not isinstance(service.definition, LrpDefinition) or service.definition.ports:
        return
    if port and service.build is None:
        _add(service.definition, port, "")


def _add(definition: LrpDefinition, port: int, name: str, *, udp: bool = False) -> None:
    for known in definition.ports:
        if known.container_port == port:
            known.udp |= udp
            return
    definition.ports.add(container_port=port, name=name, udp=udp)


@dataclass(frozen=True)
class _Published:
    text: str = ""  # a port or several, as they are written; empty: none
    host: str = ""  # the address that they are of

    @property
    def is_for_one_machine(self) -> bool:
        return self.host.strip("[]") not in ("", "0.0.0.0", "::")  # noqa: S104 - compared, not bound


def _mapping(part: ComposePart) -> tuple[_Published, range, str, str]:
    """Where it was outside, the ports inside, protocol and name. Raises ComposeError."""
    if isinstance(part, ComposeMap):
        target = part.get("target")
        if target is None:
            raise ComposeError("`target` is required", part.place)
        published, protocol, name = (part.get(key) for key in ("published", "protocol", "name"))
        called, host = values.text(name).lower() if name else "", part.get("host_ip")
        return (
            _Published(
                values.text(published) if published else "", values.text(host) if host else ""
            ),
            _ports(values.text(target), target),
            values.text(protocol).lower() if protocol else "tcp",
            called if _PORT_NAME.fullmatch(called) else "",
        )
    said = values.text(part)
    match = _PORT.fullmatch(said.strip())
    if match is None:
        form = "[ADDRESS:][PORT:]PORT[/tcp], such as 8080:80"
        raise ComposeError(f'"{said[:60]}" is not {form}', part.place)
    protocol_said = (match["protocol"] or "tcp").lower()
    published_there = _Published(match["published"] or "", match["host"] or "")
    return published_there, _ports(match["inside"], part), protocol_said, ""


def _ports_of(text: str) -> range:
    """Of what was published; nothing that is no port."""
    first, _, last = text.partition("-")
    numbers = [int(each) for each in (first, last or first) if each.isdecimal()]
    is_good = len(numbers) == 2 and limits.PORT_MIN <= numbers[0] <= numbers[1] <= limits.PORT_MAX
    return range(numbers[0], numbers[1] + 1) if is_good else range(0)


def _ports(text: str, part: ComposePart) -> range:
    first, _, last = text.partition("-")
    if not first.isdecimal() or (last and not last.isdecimal()):
        raise ComposeError(f'"{text[:60]}" is not a port', part.place)
    lowest, highest = int(first), int(last or first)
    if not limits.PORT_MIN <= lowest <= highest <= limits.PORT_MAX:
        raise ComposeError(f"{text} is out of range (1–65535)", part.place)
    if highest - lowest >= limits.PORTS_MAX:
        raise ComposeError(f"the range {text} has more than {limits.PORTS_MAX} ports", part.place)
    return range(lowest, highest + 1)


NETWORK_FIELDS: dict[str, ServiceFieldReader] = {"ports": ports, "expose": expose}
