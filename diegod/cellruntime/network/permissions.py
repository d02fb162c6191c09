"""Turns the access policy into set elements, for the scopes that this cell's containers have. Pure.

Inside the cluster's address ranges, all traffic without an element is rejected. So a cell needs to
know only what its containers may reach.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from diegod.cellruntime.network import ruleset
from diegod.cellruntime.network.elements import Element, Elements
from diegod.cellruntime.network.rotation import PlacedInstance
from diegod.internal.v1.ring_pb2 import Service
from diegod.models.network.feed_rows import service_callee
from diegod.models.network.published_ports import claim_of
from diegod.models.network.reachability import (
    TCP,
    UDP,
    AccessPolicy,
    AccessRule,
    Callee,
    NetworkPort,
    Scope,
)
from diegod.models.network.services import instance_address
from diegod.v1.record_pb2 import CellPublishedPort

#: Maps each scope to its number in the table.
ScopeNumbers = Mapping[Scope, int]


def of_service(
    policy: AccessPolicy, scopes: ScopeNumbers, service: Service, placed: Sequence[PlacedInstance]
) -> Iterator[Element]:
    callee, vip = service_callee(service), service.virtual_address
    addresses = {vip, *(each.address for each in placed)}
    addresses.update(instance_address(vip, each.instance.index) for each in placed)
    yield from of_addresses(policy, scopes, callee, addresses - {""})
    yield from _of_exposure(service, placed)
    if policy.closes_any:
        yield from _of_host_ports(policy, scopes, callee, placed)


def of_addresses(
    policy: AccessPolicy, scopes: ScopeNumbers, callee: Callee, addresses: Iterable[str]
) -> Iterator[Element]:
    public = policy.public_ports(callee)
    accesses = [(scope, number, policy.access(scope, callee)) for scope, number in scopes.items()]
    for address in addresses:
        yield from (_public(address, port) for port in public)
        for scope, number, access in accesses:
            if access.is_complete:
                yield Element(ruleset.OPEN, f"{number} . {address}")
            elif access.rule is AccessRule.NO_SHARED_NETWORK and public:
                yield Element(ruleset.CLOSED, f"{number} . {address}")
            else:
                ports = access.ports if scope.domain in policy.confined else access.ports - public
                yield from (_open(number, address, port) for port in ports)


def of_published(
    guard: str, scopes: ScopeNumbers, closed: CellPublishedPort, hosts: Sequence[str]
) -> Iterator[Element]:
    """Add a published port to the set `guard`, and open it to the containers of its own domain."""
    claim = claim_of(closed.port)
    numbers = [number for scope, number in scopes.items() if scope.domain == closed.domain]
    for host in (
        each for each in hosts if claim.host_ip in ("", each, "::" if ":" in each else "")
    ):
        for port in (NetworkPort(UDP if claim.udp else TCP, each) for each in claim.numbers):
            yield guarded_published(guard, host, port)
            yield from (_open(number, host, port) for number in numbers)


def guarded_published(guard: str, address: str, port: NetworkPort) -> Element:
    return Element(
        ruleset.set_for(guard, address),
        f"{address} . {port.protocol} . {port.number}",
    )


def is_permitted(
    elements: Elements, number: int, address: str, port: NetworkPort, *, is_confined: bool = False
) -> bool:
    """Return what the chain `check` decides about a connection from this scope."""
    if Element(ruleset.OPEN, f"{number} . {address}") in elements:
        return True
    if Element(ruleset.CLOSED, f"{number} . {address}") in elements:
        return False
    is_public = not is_confined and _public(address, port) in elements
    return is_public or _open(number, address, port) in elements


def _of_exposure(service: Service, placed: Sequence[PlacedInstance]) -> Iterator[Element]:
    """Yield the automatic host ports that do not follow the cluster's default."""
    for port in (each for each in service.ports if each.HasField("public") and not each.host_port):
        name = ruleset.PUBLIC_HOST_PORTS if port.public else ruleset.PRIVATE_HOST_PORTS
        for each in placed:
            if host_port := each.host_port(port.container_port):
                for host in each.way.hosts:
                    yield Element(ruleset.set_for(name, host), f"{host} . {host_port}")


def _of_host_ports(
    policy: AccessPolicy, scopes: ScopeNumbers, callee: Callee, placed: Sequence[PlacedInstance]
) -> Iterator[Element]:
    """Yield the permissions for host ports.

    A host port is open to the scopes that may connect to its container port.
    """
    public = policy.public_ports(callee)
    accesses = [(scope, policy.access(scope, callee)) for scope in scopes]
    own = [scope for scope in scopes if scope.domain == callee.scope.domain]
    for port in callee.declared:
        callers = [scope for scope, access in accesses if access.permits(port)]
        if port in public:
            callers = [scope for scope in (*callers, *own) if scope.domain in policy.confined]
        for each in placed:
            if not (host_port := each.host_port(port.number)):
                continue
            at = NetworkPort(port.protocol, host_port)
            for host in each.way.hosts:
                if port in public:
                    yield _public(host, at)
                yield from (_open(scopes[scope], host, at) for scope in callers)


def _public(address: str, port: NetworkPort) -> Element:
    return Element(
        ruleset.set_for(ruleset.PUBLIC_PORTS, address),
        f"{address} . {port.protocol} . {port.number}",
    )


def _open(number: int, address: str, port: NetworkPort) -> Element:
    return Element(
        ruleset.set_for(ruleset.OPEN_PORTS, address),
        f"{number} . {address} . {port.protocol} . {port.number}",
    )
