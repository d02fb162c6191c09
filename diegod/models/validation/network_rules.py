"""Validates `published_ports`, `network_mode` and `network_of`."""

from collections.abc import Iterator

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.network.published_ports import (
    canonical_ip,
    claim_of,
    first_overlap,
    fixed_claims,
)
from diegod.models.network.workload_names import name_of
from diegod.models.validation import field_rules as rules
from diegod.v1.definition_pb2 import (
    ContainerOptions,
    LrpDefinition,
    PublishedPort,
    TaskDefinition,
)

_HOST, _NONE, _SHARED = ContainerOptions.HOST, ContainerOptions.NONE, ContainerOptions.SHARED
_NO_NETWORK = "the container has no network"
_SET_ON_OWNER = "set it on the LRP in network_of, whose network this container uses"
#: Mode -> the fields that cannot be combined with it, each with the reason.
_EXCLUDED = {
    _HOST: {
        "published_ports": "the process listens on the host itself",
        "networks": "the container is in no network of its domain",
        "egress_rules": "the cell cannot filter the host's own traffic",
    },
    _NONE: dict.fromkeys(("ports", "published_ports", "networks"), _NO_NETWORK),
    _SHARED: dict.fromkeys(
        ("ports", "published_ports", "networks", "egress_rules", "extra_hosts", "hostname"),
        _SET_ON_OWNER,
    ),
}


def network_mode(definition: TaskDefinition | LrpDefinition) -> Iterator[Problem]:
    options = definition.container
    mode = options.network_mode
    if mode not in ContainerOptions.NetworkMode.values():
        yield Problem("container.network_mode", f"{mode} is not a known network mode")
        return
    if mode == _SHARED:
        yield from _owner(definition)
    elif options.network_of:
        yield Problem("container.network_of", "requires network_mode SHARED")
    conflict = f"cannot be used with network_mode {ContainerOptions.NetworkMode.Name(mode)}"
    for name, why in _EXCLUDED.get(mode, {}).items():
        if getattr(definition, name, None):
            yield Problem(name, f"{conflict}: {why}")
    for name in ("user_namespace", "internal"):
        if getattr(options, name) and mode != ContainerOptions.BRIDGE:
            yield Problem(f"container.{name}", f"{conflict}: it requires BRIDGE")
    if mode == _HOST and isinstance(definition, LrpDefinition):
        for number, port in enumerate(definition.ports):
            if port.host_port not in (0, port.container_port):
                why = "the host port is always the container port"
                yield Problem(f"ports[{number}].host_port", f"{conflict}: {why}")


def _owner(definition: TaskDefinition | LrpDefinition) -> Iterator[Problem]:
    owner = definition.container.network_of
    yield from rules.guid("container.network_of", owner)
    if not isinstance(definition, LrpDefinition):
        return
    if owner == name_of(definition):
        yield Problem("container.network_of", "must name another LRP")
    if definition.mode == LrpDefinition.GLOBAL:
        yield Problem("mode", "cannot be GLOBAL with network_mode SHARED: use `sidecars` instead")


def published_ports(lrp: LrpDefinition) -> Iterator[Problem]:
    ports, most = lrp.published_ports, limits.PUBLISHED_RANGES_MAX
    if len(ports) > most:
        yield Problem("published_ports", f"{len(ports)} entries, at most {most} are allowed")
        return
    taken = list(fixed_claims(each.host_port for each in lrp.ports if each.host_port))
    total = on_ipv6 = 0
    for number, port in enumerate(ports):
        path = f"published_ports[{number}]"
        if problems := list(_published_port(path, port)):
            yield from problems
            continue
        claim = claim_of(port)
        if first_overlap([claim], taken):
            yield Problem(path, f"host port {claim} is used twice")
        taken.append(claim)
        total += len(claim.numbers)
        on_ipv6 += len(claim.numbers) if ":" in claim.host_ip else 0
    for count, most, what in (
        (total, limits.PUBLISHED_PORTS_MAX, "ports"),
        (on_ipv6, limits.PUBLISHED_IPV6_PORTS_MAX, "ports on IPv6 addresses"),
    ):
        if count > most:
            yield Problem("published_ports", f"{count} {what}, at most {most} are allowed")


def _published_port(path: str, port: PublishedPort) -> Iterator[Problem]:
    yield from rules.port(f"{path}.host_port", port.host_port)
    yield from rules.port(f"{path}.container_port", port.container_port)
    if (
        port.count > 1
        and max(port.host_port, port.container_port) + port.count - 1 > limits.PORT_MAX
    ):
        yield Problem(f"{path}.count", f"the range extends beyond port {limits.PORT_MAX}")
    try:
        host_ip = canonical_ip(port.host_ip)
    except ValueError:
        host_ip = None
    if host_ip is None or "%" in port.host_ip:  # any text may follow a "%"
        yield Problem(f"{path}.host_ip", f'"{rules.shortened(port.host_ip)}" is not an IP address')
    elif ":" in host_ip and port.udp:
        yield Problem(f"{path}.host_ip", "an IPv6 address supports only TCP: use an IPv4 address")
