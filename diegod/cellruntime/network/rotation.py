"""Chooses the instances that receive a service's connections, and their addresses. Pure."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network
from typing import NamedTuple

from diegod.cellruntime.network import ruleset
from diegod.cellruntime.network.elements import Element
from diegod.cellruntime.network.liveness import Reach
from diegod.internal.v1.ring_pb2 import Service, ServiceInstance
from diegod.models.limits import PORT_MAX
from diegod.models.network.instance_preference import most_ready
from diegod.models.network.reachability import TCP, UDP
from diegod.models.network.services import instance_address

_PREFERENCE = {ServiceInstance.SERVING: 0, ServiceInstance.DRAINING: 1, ServiceInstance.STARTING: 2}


class CellWay(NamedTuple):
    """How this cell reaches the instances of one cell."""

    reach: Reach
    ports_ip: str  # the address of its host ports; "": none
    subnets: tuple[IPv4Network, ...]  # those that this machine has a route to
    hosts: tuple[str, ...] = ()  # all addresses at which its host ports listen
    is_probed: bool = False  # `reach` comes from probes, and not from the settings alone

    def routes_to(self, address: str) -> bool:
        """Whether the address is valid and in a routed subnet.

        Another cell reported the address, so it is checked before it gets into a rule.
        """
        try:
            parsed = IPv4Address(address)
        except ValueError:
            return False
        return any(parsed in subnet for subnet in self.subnets)


class PlacedInstance(NamedTuple):
    instance: ServiceInstance
    way: CellWay
    address: str  # the container's own; "" if it has none that is valid on this machine

    @property
    def direct_address(self) -> str:
        """The container's address, if connections go directly to it and not to a host port."""
        return "" if self.way.reach is Reach.HOST_PORTS else self.address

    def host_port(self, port: int) -> int:
        mapped = (each.host_port for each in self.instance.ports if each.container_port == port)
        return next((each for each in mapped if each <= PORT_MAX), 0)


class FlowTarget(NamedTuple):
    """A valid translation: connections to `virtual_ip` may go to this address."""

    virtual_ip: str
    address: str
    port: int = 0  # 0: any


@dataclass
class Rotation:
    elements: set[Element] = field(default_factory=set)
    targets: set[FlowTarget] = field(default_factory=set)
    order: Sequence[str] = ()  # the addresses in TARGETS, by their number
    primary: str = ""  # the guid of the only instance that may have connections


def place(
    instances: Iterable[ServiceInstance], way_to: Callable[[ServiceInstance], CellWay]
) -> list[PlacedInstance]:
    placed = []
    for each in sorted(instances, key=lambda each: (each.index, each.instance_guid)):
        way, own = way_to(each), each.container_address
        has_own = own != each.address and way.routes_to(own)
        placed.append(PlacedInstance(each, way, own if has_own else ""))
    return placed


def rotation_of(
    service: Service, placed: Sequence[PlacedInstance], earlier_order: Sequence[str] = ()
) -> Rotation:
    rotation, vip = Rotation(), service.virtual_address
    ready = _in_rotation(placed)
    rotation.primary = next(
        (x.instance.instance_guid for x in ready if x.instance.ready_revision), ""
    )
    rotation.order = _keep_numbers(earlier_order, [each.direct_address for each in ready])
    if rotation.order:
        chain = ruleset.pick_chain(len(rotation.order))
        rotation.elements |= {chain, Element(ruleset.SERVICES, vip, f"goto {chain.key}")}
    for number, address in enumerate(rotation.order):
        rotation.elements.add(Element(ruleset.TARGETS, f"{vip} . {number}", address))
        rotation.targets.add(FlowTarget(vip, address))
    _add_host_ports(rotation, service, vip, ready)
    for index, best in _best_by_index(placed).items():
        if not (own_vip := instance_address(vip, index)):
            continue
        if address := best.direct_address:
            rotation.elements.add(Element(ruleset.INSTANCES, own_vip, address))
            rotation.targets.add(FlowTarget(own_vip, address))
        _add_host_ports(rotation, service, own_vip, [best])
    return rotation


def _suspicion_level(each: PlacedInstance) -> int:
    """Return 0 if nothing suggests that the instance is gone, and up to 3 if it certainly is.

    A cell that is missing but answers through its tunnel has only lost its agent.
    """
    if each.way.reach is Reach.NONE:
        return 3 if each.instance.suspect else 2
    is_alive = each.way.reach is Reach.DIRECT and each.way.is_probed
    return int(each.instance.suspect and not is_alive)


def _in_rotation(placed: Sequence[PlacedInstance]) -> list[PlacedInstance]:
    """Return the ready instances most likely to be alive. A silent machine may only be paused.

    Among them, those that listen and pass their status check are preferred.
    """
    ready = [each for each in placed if each.instance.state == ServiceInstance.SERVING]
    alive = (each for each in ready if _suspicion_level(each) < 3)
    primary = max(alive, key=lambda each: each.instance.ready_revision, default=None)
    if primary and primary.instance.ready_revision:  # a former one can be unable to report
        return [primary]
    least = min(map(_suspicion_level, ready), default=0)
    reachable = [each for each in ready if _suspicion_level(each) == least < 3]
    best = {each.instance_guid for each in most_ready([each.instance for each in reachable])}
    return [each for each in reachable if each.instance.instance_guid in best]


def _best_by_index(placed: Sequence[PlacedInstance]) -> dict[int, PlacedInstance]:
    """Choose one instance per index.

    While an instance is replaced, its name moves when the successor is at least as usable.
    """

    def rank(each: PlacedInstance) -> tuple[int, bool, int, int, bool]:
        instance = each.instance
        return (
            _suspicion_level(each),
            instance.stopping,
            _PREFERENCE.get(instance.state, 3),
            len(instance.listening.closed_ports),
            instance.unproven,
        )

    worst_first = sorted(
        (each for each in placed if _suspicion_level(each) < 3), key=rank, reverse=True
    )
    return {each.instance.index: each for each in worst_first}


def _keep_numbers(earlier: Sequence[str], addresses: Iterable[str]) -> list[str]:
    """Order the addresses so that few of them change their number."""
    wanted = dict.fromkeys(filter(None, addresses))
    kept = [each if each in wanted else "" for each in earlier[: len(wanted)]]
    numbered = set(kept)
    others = (each for each in wanted if each not in numbered)
    return [*(each or next(others) for each in kept), *others]


def _add_host_ports(
    rotation: Rotation, service: Service, vip: str, instances: Sequence[PlacedInstance]
) -> None:
    """Balance each declared port separately, if one of the instances is behind a host port."""
    if all(each.direct_address for each in instances):
        return
    for port in service.ports:
        targets = list(_port_targets(instances, port.container_port))
        if not targets:
            continue
        chain = ruleset.pick_port_chain(len(targets))
        rotation.elements.add(chain)
        for protocol in (TCP, UDP) if port.udp else (TCP,):
            key = f"{vip} . {protocol} . {port.container_port}"
            rotation.elements.add(Element(ruleset.PORT_SERVICES, key, f"goto {chain.key}"))
        for number, (address, at) in enumerate(targets):
            key = f"{vip} . {port.container_port} . {number}"
            rotation.elements.add(Element(ruleset.PORT_TARGETS, key, address))
            rotation.elements.add(Element(ruleset.PORT_NUMBERS, key, str(at)))
            rotation.targets.add(FlowTarget(vip, address, at))


def _port_targets(instances: Iterable[PlacedInstance], port: int) -> Iterator[tuple[str, int]]:
    for each in instances:
        if address := each.direct_address:
            yield address, port
        elif each.way.ports_ip and (host_port := each.host_port(port)):
            yield each.way.ports_ip, host_port
