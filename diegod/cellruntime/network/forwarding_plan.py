"""Computes the elements of the cell's table from the services, the peers and its containers. Pure.

A service is computed again only if it, its callers, the policy or the way to a cell has changed.
"""

import itertools
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network, collapse_addresses, ip_address

from diegod.cellruntime.network import permissions, ruleset
from diegod.cellruntime.network.conntrack import FlowAction, TrackedFlow
from diegod.cellruntime.network.elements import Element, Elements
from diegod.cellruntime.network.liveness import Reach
from diegod.cellruntime.network.local_containers import LocalContainer
from diegod.cellruntime.network.paths import PeerPath, Tunnel
from diegod.cellruntime.network.rotation import CellWay, FlowTarget, Rotation, place, rotation_of
from diegod.contracts.network import DOCKER_RESOLVER
from diegod.internal.v1.ring_pb2 import Service, ServiceInstance
from diegod.models.network.container_ipv6 import ipv4_of, ipv6_of
from diegod.models.network.feed_rows import task_callee
from diegod.models.network.reachability import UDP, AccessPolicy, Callee, NetworkPort, Scope
from diegod.models.network.service_directory import ServiceDirectory
from diegod.models.network.services import NETWORK as SERVICE_RANGE
from diegod.v1.record_pb2 import NetworkPolicy

_DNS_PORT = 53
_ANY_ADDRESS = IPv4Network("0.0.0.0/0")


@dataclass(frozen=True)
class Topology:
    """The cells of the cluster, as this one reaches them. It includes this cell's own path."""

    own_host: str
    paths: Mapping[str, PeerPath]  # by cell id
    reaches: Mapping[str, Reach]  # of the other cells
    ips: Mapping[str, str]  # host -> the address of its host ports, also for cells without a path
    has_ipv6: bool = False  # the containers of this cell do


@dataclass
class _PlannedService:
    inputs: object = None  # what it was computed from; None: it is out of date
    rotation: Rotation = field(default_factory=Rotation)
    cells: frozenset[str] = frozenset()
    domain: str = ""


class ForwardingPlan:
    def __init__(self) -> None:
        self.elements = Elements()
        #: Open connections must be compared with the plan. The caller resets these two.
        self.has_lost_targets = True
        self.has_new_policy = True
        self._services: dict[str, _PlannedService] = {}
        self._numbers: dict[Scope, int] = {}
        self._next_number = itertools.count(1)
        self._topology = Topology("", {}, {}, {})
        self._ways: dict[str, CellWay] = {}
        self._policy_message = NetworkPolicy()
        self._policy = AccessPolicy(self._policy_message)
        self._callers: dict[str, dict[Scope, int]] = {}  # by the domain that they call
        self._containers: dict[str, LocalContainer] = {}  # by address
        self._resolvers: dict[Scope, str] = {}
        self._subnets: list[IPv4Network] = []
        self._guarded: list[range] = []

    def update(
        self,
        directory: ServiceDirectory,
        topology: Topology,
        containers: Collection[LocalContainer],
        resolvers: Mapping[Scope, str],
    ) -> None:
        """`resolvers`: every scope that needs rules, with its DNS server or ""."""
        is_cluster_new = directory.policy != self._policy_message or topology != self._topology
        if is_cluster_new:
            self._update_cluster(directory.policy, topology)
        has_new_scopes = resolvers.keys() != self._numbers.keys()
        self._update_scopes(resolvers)
        if is_cluster_new or has_new_scopes:
            self.elements.replace("published", self._of_published())
        for guid in self._services.keys() - directory.services.keys():
            self.has_lost_targets |= bool(self._services.pop(guid).rotation.targets)
            self.elements.replace(("service", guid), ())
        for service in directory.services.values():
            self._update_service(directory, service)
        self._containers = {each.address: each for each in containers}
        self.elements.replace("containers", self._of_containers())
        self.elements.replace("tasks", self._of_tasks(directory))

    @property
    def has_containers(self) -> bool:
        return bool(self._containers)

    def is_container(self, address: IPv4Address) -> bool:
        """Whether the address is in a cell's subnet. The first one there is the cell's own."""
        subnets = (IPv4Network(e) for path in self._topology.paths.values() for e in path.subnets)
        return any(address in subnet and address > subnet[1] for subnet in subnets)

    def used_cells(self) -> frozenset[str]:
        """Return the cells that have an instance which this cell may send traffic to."""
        return frozenset().union(*(each.cells for each in self._services.values()))

    def flow_judge(
        self, lost_cells: Collection[str], gateways: Collection[str] = ()
    ) -> Callable[[TrackedFlow], FlowAction]:
        """Return the function that decides about an open connection from this cell.

        `lost_cells` are silent and missing. A connection to one would hang for many minutes.
        `gateways` are the addresses of this cell's bridges.
        """
        targets = {each for one in self._services.values() for each in one.rotation.targets}
        paths = [path for each, path in self._topology.paths.items() if each in lost_cells]
        lost = [IPv4Network(subnet) for path in paths for subnet in path.subnets]
        lost += [IPv4Network(ip) for path in paths for ip in _ipv4([path.ports_ip])]

        def judge(flow: TrackedFlow) -> FlowAction:
            if ":" in flow.destination:  # services and DNS servers have only IPv4
                return FlowAction.KEEP
            is_movable = flow.protocol == UDP or flow.is_unanswered
            if IPv4Address(flow.destination) not in SERVICE_RANGE:
                is_stale = is_movable and self._has_other_resolver(flow, gateways)
            elif is_movable:
                to = FlowTarget(flow.destination, flow.target)
                is_stale = to not in targets and to._replace(port=flow.target_port) not in targets
            else:
                is_stale = any(IPv4Address(flow.target) in each for each in lost)
            return FlowAction.FORGET if is_stale else FlowAction.KEEP

        return judge

    def judge_access(self, flow: TrackedFlow) -> FlowAction:
        """Cut a connection that the policy forbids, and release one that it permits again."""
        container = self._containers.get(ipv4_of(flow.source))
        if container is None or not self._is_checked(flow):
            is_permitted = True
        else:
            number, port = self._numbers[container.scope], NetworkPort(flow.protocol, flow.port)
            is_permitted = permissions.is_permitted(self.elements, number, flow.destination, port)
        if flow.mark == ruleset.CUT_MARK:
            return FlowAction.FORGET if is_permitted else FlowAction.KEEP
        return FlowAction.KEEP if is_permitted else FlowAction.CUT

    def _is_checked(self, flow: TrackedFlow) -> bool:
        """Whether the chain `from_container` sends this connection to `check`."""
        if flow.port == _DNS_PORT and ip_address(flow.target).is_loopback:
            return False  # a query to the cell's DNS server
        if _host(flow.destination) in self.elements:
            fixed = _guarded_host_port(flow.destination, flow.port)
            port = NetworkPort(flow.protocol, flow.port)
            published = permissions.guarded_published(flow.destination, port)
            is_listed = fixed in self.elements or published in self.elements
            return is_listed or any(flow.port in ports for ports in self._guarded)
        address = ip_address(flow.destination)
        return any(address in each for each in (SERVICE_RANGE, *self._subnets))

    def _has_other_resolver(self, flow: TrackedFlow, gateways: Collection[str]) -> bool:
        container = self._containers.get(flow.source)
        resolver = self._resolvers[container.scope] if container else ""
        # The previous release redirected queries to another port of the same address.
        is_redirected = (flow.target, flow.target_port) != (flow.destination, flow.port)
        # A query that was sent while the table was missing has no redirect.
        is_for_cell = is_redirected or flow.destination in (*gateways, DOCKER_RESOLVER)
        return flow.port == _DNS_PORT and is_for_cell and resolver not in ("", flow.target)

    def _update_cluster(self, policy: NetworkPolicy, topology: Topology) -> None:
        self._update_policy(policy)
        self._update_ways(topology)
        paths = topology.paths.values()
        subnets = [IPv4Network(subnet) for path in paths for subnet in path.subnets]
        self._subnets = list(collapse_addresses(subnets))
        ranges = [range(p.node.first_host_port, p.node.last_host_port + 1) for p in paths]
        self._guarded = _merged(ranges) if self._policy.isolates_any else []
        self.elements.replace("cluster", self._of_cluster())

    def _update_policy(self, message: NetworkPolicy) -> None:
        if message == self._policy_message:
            return
        before, after = ({d.domain: d for d in m.domains} for m in (self._policy_message, message))
        changed = {name for name in before | after if before.get(name) != after.get(name)}
        policy = AccessPolicy(message)
        changes_all = (
            policy.isolates_any != self._policy.isolates_any
            or message.isolate_by_default != self._policy_message.isolate_by_default
        )
        for planned in self._services.values():
            if changes_all or planned.domain in changed:
                planned.inputs = None
        self._policy_message, self._policy, self._callers = message, policy, {}
        self.has_new_policy = True

    def _update_ways(self, topology: Topology) -> None:
        """A cell without a path counts as changed, because the address of its host may have."""
        ways = {
            c: _way(path, topology.reaches.get(c), has_ipv6=topology.has_ipv6)
            for c, path in topology.paths.items()
        }
        same = {cell_id for cell_id, way in ways.items() if self._ways.get(cell_id) == way}
        for planned in self._services.values():
            if not planned.cells <= same:
                planned.inputs = None
        self._topology, self._ways = topology, ways

    def _of_cluster(self) -> Iterator[Element]:
        yield from (Element(ruleset.SUBNETS, str(each)) for each in self._subnets)
        for ports in self._guarded:
            text = f"{ports[0]}-{ports[-1]}" if len(ports) > 1 else str(ports[0])
            yield Element(ruleset.GUARDED_PORTS, text)
        for closed in self._policy_message.closed_host_ports:
            for host in self._ways[closed.cell_id].hosts if closed.cell_id in self._ways else ():
                yield _guarded_host_port(host, closed.port)
        for way in self._ways.values():
            yield from map(_host, way.hosts)
        for path in self._topology.paths.values():
            if path.accepts_vxlan:
                peers = ruleset.VXLAN_PEERS_6 if ":" in path.ip else ruleset.VXLAN_PEERS
                yield Element(peers, path.ip)

    def _of_published(self) -> Iterator[Element]:
        for closed in self._policy_message.closed_published_ports:
            if way := self._ways.get(closed.cell_id):
                yield from permissions.of_published(self._numbers, closed, way.hosts)

    def _update_scopes(self, resolvers: Mapping[Scope, str]) -> None:
        self.has_lost_targets |= any(
            self._resolvers.get(s, at) != at for s, at in resolvers.items()
        )
        self._resolvers = dict(resolvers)
        if resolvers.keys() != self._numbers.keys():
            known, self._callers = self._numbers, {}
            self._numbers = {s: known.get(s) or next(self._next_number) for s in resolvers}

    def _callers_of(self, domain: str) -> Mapping[Scope, int]:
        """The scopes that may have more access to this domain than every container has, or less."""
        if domain not in self._callers:
            self._callers[domain] = {
                scope: number
                for scope, number in self._numbers.items()
                if scope.domain == domain or self._policy.has_allow_rules(scope.domain, domain)
            }
        return self._callers[domain]

    def _update_service(self, directory: ServiceDirectory, service: Service) -> None:
        guid, callers = service.process_guid, self._callers_of(service.domain)
        inputs = (directory.changes(guid), callers)
        earlier = self._services.get(guid) or _PlannedService()
        if inputs == earlier.inputs:
            return
        placed = place(directory.instances(guid), self._way_to)
        rotation = rotation_of(service, placed, earlier.rotation.order)
        self.has_lost_targets |= not earlier.rotation.targets <= rotation.targets
        access = permissions.of_service(self._policy, callers, service, placed)
        self.elements.replace(("service", guid), rotation.elements.union(access))
        cells = frozenset(each.instance.cell_id for each in placed)
        self._services[guid] = _PlannedService(inputs, rotation, cells, service.domain)

    def _way_to(self, instance: ServiceInstance) -> CellWay:
        """A cell of an earlier release has no path, and an earlier BBS names no cell."""
        if way := self._ways.get(instance.cell_id):
            return way
        ip = next(_ipv4([self._topology.ips.get(instance.address, "")]), "")
        if instance.address == self._topology.own_host:
            return CellWay(Reach.DIRECT, ip, (_ANY_ADDRESS,))
        return CellWay(Reach.HOST_PORTS if ip else Reach.NONE, ip, ())

    def _of_containers(self) -> Iterator[Element]:
        for address, container in self._containers.items():
            scope = container.scope
            yield Element(ruleset.HAIRPINS, f"{address} . {address}")
            for ip in (address, ipv6_of(address)) if self._topology.has_ipv6 else (address,):
                yield Element(ruleset.set_for(ruleset.SCOPES, ip), ip, str(self._numbers[scope]))
                if container.is_internal:
                    yield Element(ruleset.set_for(ruleset.INTERNAL, ip), ip)
            if resolver := self._resolvers[scope]:
                yield Element(ruleset.RESOLVERS, address, resolver)
            yield from self._of_address(Callee(scope), address)

    def _of_tasks(self, directory: ServiceDirectory) -> Iterator[Element]:
        for task in directory.tasks.values():
            if (way := self._ways.get(task.cell_id)) and way.routes_to(task.container_address):
                yield from self._of_address(task_callee(task), task.container_address)

    def _of_address(self, callee: Callee, address: str) -> Iterator[Element]:
        callers = self._callers_of(callee.scope.domain)
        return permissions.of_addresses(self._policy, callers, callee, [address])


def _host(address: str) -> Element:
    return Element(ruleset.set_for(ruleset.HOSTS, address), address)


def _guarded_host_port(address: str, port: int) -> Element:
    return Element(ruleset.set_for(ruleset.GUARDED_HOST_PORTS, address), f"{address} . {port}")


def _way(path: PeerPath, reach: Reach | None, *, has_ipv6: bool) -> CellWay:
    is_local = path.tunnel is Tunnel.SAME_MACHINE
    gateways = [str(IPv4Network(each)[1]) for each in path.subnets] if is_local else []
    hosts = {path.ip, path.ports_ip, *path.node.host_addresses, *gateways} - {""}
    return CellWay(
        reach or Reach.DIRECT,  # this cell does not probe itself
        next(_ipv4([path.ports_ip]), ""),
        tuple(map(IPv4Network, path.subnets)) if path.tunnel is not Tunnel.NONE else (),
        hosts=tuple(sorted(hosts if has_ipv6 else _ipv4(hosts))),
        is_probed=not is_local,
    )


def _ipv4(addresses: Iterable[str]) -> Iterator[str]:
    """A virtual IP can be translated only to an IPv4 address."""
    return (each for each in addresses if each and ":" not in each)


def _merged(ranges: Iterable[range]) -> list[range]:
    found: list[range] = []
    for each in sorted((r for r in ranges if r.start), key=lambda r: r.start):
        if found and each.start <= found[-1].stop:
            found[-1] = range(found[-1].start, max(found[-1].stop, each.stop))
        else:
            found.append(each)
    return found
