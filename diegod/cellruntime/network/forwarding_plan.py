"""Computes the elements of the cell's table from the services, the peers and its containers. Pure.

A service or task is recomputed only if it, its callers, its policy or the path to one of its cells
has changed.
"""

import itertools
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network, collapse_addresses, ip_address

from diegod.cellruntime.network import permissions, ruleset
from diegod.cellruntime.network.conntrack import FlowAction, TrackedFlow
from diegod.cellruntime.network.elements import Element, Elements
from diegod.cellruntime.network.liveness import Reach
from diegod.cellruntime.network.local_containers import LocalContainer
from diegod.cellruntime.network.paths import PeerPath, Tunnel, host_port_ranges
from diegod.cellruntime.network.rotation import CellWay, FlowTarget, place, rotation_of
from diegod.contracts.network import DOCKER_RESOLVER
from diegod.internal.v1.ring_pb2 import Service, ServiceInstance, TaskAddress
from diegod.models.network.container_ipv6 import ipv4_of, ipv6_of
from diegod.models.network.feed_rows import task_callee
from diegod.models.network.reachability import (
    UDP,
    AccessPolicy,
    Callee,
    NetworkPort,
    Scope,
    changed_domains,
    has_same_defaults,
)
from diegod.models.network.service_directory import ChangeReader, ServiceDirectory
from diegod.models.network.services import NETWORK as SERVICE_RANGE
from diegod.models.network.services import service_address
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
    has_ipv6: bool = False  # whether this cell's containers have IPv6


@dataclass
class _PlannedService:
    targets: frozenset[FlowTarget] = frozenset()
    order: Sequence[str] = ()
    cells: frozenset[str] = frozenset()
    virtual_address: str = ""
    primary: str = ""  # see `Rotation`


@dataclass
class _Outdated:
    """Everything in these domains, or on these cells, must be computed again."""

    domains: set[str] = field(default_factory=set)
    cells: set[str] = field(default_factory=set)


class ForwardingPlan:
    def __init__(self) -> None:
        self.elements = Elements()
        #: Open connections must be compared with the plan. The caller resets these two.
        self.has_lost_targets = True
        self.has_new_policy = True
        self._services: dict[str, _PlannedService] = {}
        self._changes = ChangeReader()
        self._guids: dict[str, str] = {}  # by virtual IP
        self._used_cells: Counter[str] = Counter()  # cell id -> the number of its services
        self._numbers: dict[Scope, int] = {}
        self._next_number = itertools.count(1)
        self._topology = Topology("", {}, {}, {})
        self._ways: dict[str, CellWay] = {}
        self._policy_message = NetworkPolicy()
        self._policy = AccessPolicy(self._policy_message)
        self._callers: dict[Scope, dict[Scope, int]] = {}  # by the scope that they call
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
        """Update the plan. `resolvers`: every scope that needs rules, with its DNS server or ""."""
        for _ in self.update_in_steps(directory, topology, containers, resolvers):
            pass

    def update_in_steps(
        self,
        directory: ServiceDirectory,
        topology: Topology,
        containers: Collection[LocalContainer],
        resolvers: Mapping[Scope, str],
    ) -> Iterator[None]:
        """Update the plan in steps. The plan is valid only after the last step.

        The first step reads all rows, so the directory may change between steps.
        """
        outdated, by_address = _Outdated(), {each.address: each for each in containers}
        is_cluster_new = self._update_policy(directory, outdated)
        is_cluster_new |= self._update_cell_routes(topology, outdated)
        has_new_scopes = self._update_scopes(resolvers, outdated)
        if is_cluster_new:
            self._update_cluster()
        if is_cluster_new or has_new_scopes:
            self.elements.replace("published", self._of_published())
        if is_cluster_new or has_new_scopes or by_address != self._containers:
            self._containers = by_address
            self.elements.replace("containers", self._of_containers())
        service_guids, task_guids = self._outdated_guids(directory, outdated)
        services = [
            (g, directory.services.get(g), [*directory.instances(g)]) for g in service_guids
        ]
        tasks = [(guid, directory.tasks.get(guid)) for guid in task_guids]
        for guid, service, instances in services:
            self._update_service(guid, service, instances)
            yield
        for guid, task in tasks:
            self.elements.replace(("task", guid), self._of_task(task) if task else ())
            yield

    @property
    def has_containers(self) -> bool:
        return bool(self._containers)

    def is_container(self, address: IPv4Address) -> bool:
        """Whether the address is in a cell's subnet. The first one there is the cell's own."""
        subnets = (each for path in self._topology.paths.values() for each in path.networks)
        return any(address in subnet and address > subnet[1] for subnet in subnets)

    def used_cells(self) -> Collection[str]:
        """Return the cells that have an instance which this cell may send traffic to."""
        return self._used_cells.keys()

    def service_at(self, address: str) -> str:
        """Return the guid of the service whose block contains this virtual IP, or ""."""
        return self._guids.get(service_address(IPv4Address(address)), "")

    def flow_classifier(
        self, lost_cells: Collection[str], gateways: Collection[str] = ()
    ) -> Callable[[TrackedFlow], FlowAction]:
        """Return the function that decides about an open connection from this cell.

        `lost_cells` are silent and missing. A connection to one would hang for many minutes,
        and so would one to the former primary of a database.
        `gateways` are the addresses of this cell's bridges.
        """
        paths = [path for each in lost_cells if (path := self._topology.paths.get(each))]
        lost = [subnet for path in paths for subnet in path.networks]
        lost += [IPv4Network(ip) for path in paths for ip in _ipv4([path.ports_ip])]

        def judge(flow: TrackedFlow) -> FlowAction:
            if ":" in flow.destination:  # services and DNS servers have only IPv4
                return FlowAction.KEEP
            is_movable = flow.protocol == UDP or flow.is_unanswered
            if IPv4Address(flow.destination) not in SERVICE_RANGE:
                is_stale = is_movable and self._has_other_resolver(flow, gateways)
                return FlowAction.FORGET if is_stale else FlowAction.KEEP
            planned = self._services.get(self.service_at(flow.destination))
            if is_movable or (
                planned and planned.primary and planned.virtual_address == flow.destination
            ):
                targets = planned.targets if planned else frozenset()
                to = FlowTarget(flow.destination, flow.target)
                is_stale = to not in targets and to._replace(port=flow.target_port) not in targets
            else:
                target = IPv4Address(flow.target)
                is_stale = any(target in each for each in lost)
            return FlowAction.FORGET if is_stale else FlowAction.KEEP

        return judge

    def access_action(self, flow: TrackedFlow) -> FlowAction:
        """Cut a connection that the policy forbids, and release one that it permits again."""
        container = self._containers.get(ipv4_of(flow.source))
        is_confined = container is not None and container.scope.domain in self._policy.confined
        if container is None or not self._is_checked(flow, is_confined=is_confined):
            is_permitted = True
        else:
            number, port = self._numbers[container.scope], NetworkPort(flow.protocol, flow.port)
            is_permitted = permissions.is_permitted(
                self.elements, number, flow.destination, port, is_confined=is_confined
            )
        if flow.mark == ruleset.CUT_MARK:
            return FlowAction.FORGET if is_permitted else FlowAction.KEEP
        return FlowAction.KEEP if is_permitted else FlowAction.CUT

    def _is_checked(self, flow: TrackedFlow, *, is_confined: bool) -> bool:
        """Whether the chain `from_container` sends this connection to `check`."""
        if flow.port == _DNS_PORT and ip_address(flow.target).is_loopback:
            return False  # a query to the cell's DNS server
        if _host(flow.destination) in self.elements:
            fixed = _guarded_host_port(flow.destination, flow.port)
            port = NetworkPort(flow.protocol, flow.port)
            guards = [ruleset.GUARDED_PUBLISHED]
            guards += [ruleset.GUARDED_IF_CONFINED] if is_confined else []
            published = (permissions.guarded_published(g, flow.destination, port) for g in guards)
            is_listed = any(each in self.elements for each in (fixed, *published))
            return is_listed or any(flow.port in ports for ports in self._guarded)
        address = ip_address(flow.destination)
        return any(address in each for each in (SERVICE_RANGE, *self._subnets))

    def _has_other_resolver(self, flow: TrackedFlow, gateways: Collection[str]) -> bool:
        container = self._containers.get(flow.source)
        resolver = self._resolvers[container.scope] if container else ""
        is_redirected = (flow.target, flow.target_port) != (flow.destination, flow.port)
        # A query that was sent while the table was missing has no redirect.
        is_for_cell = is_redirected or flow.destination in (*gateways, DOCKER_RESOLVER)
        return flow.port == _DNS_PORT and is_for_cell and resolver not in ("", flow.target)

    def _outdated_guids(
        self, directory: ServiceDirectory, outdated: _Outdated
    ) -> tuple[set[str], set[str]]:
        """Return the guids of the outdated services and of the outdated tasks."""
        changes, domains, cells = self._changes.read(directory), outdated.domains, outdated.cells
        services, tasks = changes.services | changes.instances_of, changes.tasks
        for domain in domains:
            services.update(directory.services_in(domain), directory.guests_of(domain))
        if not self._used_cells.keys().isdisjoint(cells):
            services.update(g for g, each in self._services.items() if each.cells & cells)
        if domains or cells:
            for guid, each in directory.tasks.items():
                if each.cell_id in cells or domains & task_callee(each).scope.domains:
                    tasks.add(guid)
        return services, tasks

    def _update_cluster(self) -> None:
        paths = self._topology.paths.values()
        subnets = [subnet for path in paths for subnet in path.networks]
        self._subnets = list(collapse_addresses(subnets))
        self._guarded = host_port_ranges(paths) if self._policy.closes_any else []
        self.elements.replace("cluster", self._of_cluster())

    def _update_policy(self, directory: ServiceDirectory, outdated: _Outdated) -> bool:
        """Update the policy, and return whether it has changed."""
        before, after = self._policy_message, directory.policy
        self._policy_message = after
        if before is after or before == after:
            return False
        policy = AccessPolicy(after)
        outdated.domains |= changed_domains(before, after)
        if (
            policy.closes_any != self._policy.closes_any
            or policy.confined != self._policy.confined
            or not has_same_defaults(before, after)
        ):
            outdated.domains.update(each.domain for each in directory.services.values())
            outdated.domains.update(each.domain for each in directory.tasks.values())
        self._policy, self._callers, self.has_new_policy = policy, {}, True
        return True

    def _update_cell_routes(self, topology: Topology, outdated: _Outdated) -> bool:
        """Return whether anything other than the reachability of some cells has changed."""
        before, self._topology = self._topology, topology
        if topology == before:
            return False
        ways = {
            c: _cell_route(path, topology.reaches.get(c), has_ipv6=topology.has_ipv6)
            for c, path in topology.paths.items()
        }
        outdated.cells.update(c for c in ways | self._ways if ways.get(c) != self._ways.get(c))
        # A cell without a path counts as changed, because the address of its host may have.
        outdated.cells |= self._used_cells.keys() - ways.keys()
        self._ways = ways
        return (topology.paths, topology.has_ipv6) != (before.paths, before.has_ipv6)

    def _of_cluster(self) -> Iterator[Element]:
        yield from (Element(ruleset.SUBNETS, str(each)) for each in self._subnets)
        yield from ruleset.range_elements(ruleset.GUARDED_PORTS, self._guarded)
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
        guarded = {ruleset.GUARDED_PUBLISHED: self._policy_message.closed_published_ports}
        if any(scope.domain in self._policy.confined for scope in self._numbers):
            guarded[ruleset.GUARDED_IF_CONFINED] = self._policy_message.ports_closed_to_confined
        for guard, ports in guarded.items():
            for closed in ports:
                if way := self._ways.get(closed.cell_id):
                    yield from permissions.of_published(guard, self._numbers, closed, way.hosts)

    def _update_scopes(self, resolvers: Mapping[Scope, str], outdated: _Outdated) -> bool:
        """Return whether a scope or its DNS server has changed."""
        if resolvers == self._resolvers:
            return False
        self.has_lost_targets |= any(
            self._resolvers.get(s, at) != at for s, at in resolvers.items()
        )
        self._resolvers = dict(resolvers)
        for scope in resolvers.keys() ^ self._numbers.keys():
            outdated.domains.update(scope.domains, self._policy.domains_allowing(scope.domain))
        known, self._callers = self._numbers, {}
        self._numbers = {s: known.get(s) or next(self._next_number) for s in resolvers}
        return True

    def _callers_of(self, callee: Scope) -> Mapping[Scope, int]:
        """Return the scopes whose access to `callee` may differ from the default."""
        if callee not in self._callers:
            self._callers[callee] = {
                scope: number
                for scope, number in self._numbers.items()
                if scope.domains & callee.domains
                or self._policy.has_allow_rules(scope.domain, callee.domain)
            }
        return self._callers[callee]

    def _update_service(
        self, guid: str, service: Service | None, instances: Iterable[ServiceInstance]
    ) -> None:
        earlier, planned = self._services.pop(guid, _PlannedService()), _PlannedService()
        if self._guids.get(earlier.virtual_address) == guid:
            del self._guids[earlier.virtual_address]
        elements: set[Element] = set()
        if service is not None:
            placed = place(instances, self._route_to)
            callers = self._callers_of(Scope.of(service.domain, service.networks))
            rotation, vip = rotation_of(service, placed, earlier.order), service.virtual_address
            access = permissions.of_service(self._policy, callers, service, placed)
            elements = rotation.elements.union(access)
            cells = frozenset(each.instance.cell_id for each in placed)
            targets = frozenset(rotation.targets)
            planned = _PlannedService(targets, rotation.order, cells, vip, rotation.primary)
            self._services[guid], self._guids[vip] = planned, guid
        self.elements.replace(("service", guid), elements)
        self.has_lost_targets |= not earlier.targets <= planned.targets
        self.has_lost_targets |= planned.primary not in ("", earlier.primary)
        self._used_cells.update(planned.cells - earlier.cells)
        for cell_id in earlier.cells - planned.cells:
            self._used_cells[cell_id] -= 1
            if not self._used_cells[cell_id]:
                del self._used_cells[cell_id]

    def _route_to(self, instance: ServiceInstance) -> CellWay:
        """Return how this cell reaches the instance.

        A cell that has not joined the cluster network has no path.
        """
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
                if scope.domain in self._policy.confined:
                    yield Element(ruleset.set_for(ruleset.CONFINED, ip), ip)
                if container.is_internal:
                    yield Element(ruleset.set_for(ruleset.INTERNAL, ip), ip)
            if resolver := self._resolvers[scope]:
                yield Element(ruleset.RESOLVERS, address, resolver)
                yield Element(ruleset.HAS_RESOLVER, address)
            yield from self._of_address(Callee(scope), address)

    def _of_task(self, task: TaskAddress) -> Iterator[Element]:
        if (way := self._ways.get(task.cell_id)) and way.routes_to(task.container_address):
            yield from self._of_address(task_callee(task), task.container_address)

    def _of_address(self, callee: Callee, address: str) -> Iterator[Element]:
        callers = self._callers_of(callee.scope)
        return permissions.of_addresses(self._policy, callers, callee, [address])


def _host(address: str) -> Element:
    return Element(ruleset.set_for(ruleset.HOSTS, address), address)


def _guarded_host_port(address: str, port: int) -> Element:
    return Element(ruleset.set_for(ruleset.GUARDED_HOST_PORTS, address), f"{address} . {port}")


def _cell_route(path: PeerPath, reach: Reach | None, *, has_ipv6: bool) -> CellWay:
    is_local = path.tunnel is Tunnel.SAME_MACHINE
    gateways = [str(each[1]) for each in path.networks] if is_local else []
    hosts = {path.ip, path.ports_ip, *path.node.host_addresses, *gateways} - {""}
    return CellWay(
        reach or Reach.DIRECT,  # this cell does not probe itself
        next(_ipv4([path.ports_ip]), ""),
        path.networks if path.tunnel is not Tunnel.NONE else (),
        hosts=tuple(sorted(hosts if has_ipv6 else _ipv4(hosts))),
        is_probed=not is_local,
    )


def _ipv4(addresses: Iterable[str]) -> Iterator[str]:
    """Yield only the IPv4 addresses, because a virtual IP cannot be translated to IPv6."""
    return (each for each in addresses if each and ":" not in each)
