"""Keeps the kernel's part of the cluster network up to date on one cell.

Each `apply` makes the tunnels, the backends' rules and the table match the service feed. Nothing is
written before the feed is complete and the peers have been probed, so a restarted agent leaves the
working rules of its predecessor in place until it can replace them with equal ones.
"""

import asyncio
from collections.abc import Callable, Collection, Coroutine, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address
from typing import Any

import structlog

from diegod.cellruntime.network import (
    host_firewall,
    host_view,
    probe_endpoint,
    programs,
    ruleset,
    table,
    tunnels,
)
from diegod.cellruntime.network.conntrack import conntrack_alarms
from diegod.cellruntime.network.elements import Element
from diegod.cellruntime.network.flow_review import FlowReview
from diegod.cellruntime.network.forwarding_plan import ForwardingPlan, Topology
from diegod.cellruntime.network.host_firewall import HostFirewall
from diegod.cellruntime.network.kernel_changes import KernelChanges
from diegod.cellruntime.network.liveness import Reach
from diegod.cellruntime.network.local_containers import LocalContainer
from diegod.cellruntime.network.membership import NetworkMembership
from diegod.cellruntime.network.path_checks import PathChecks, PathTargets
from diegod.cellruntime.network.paths import PeerPath
from diegod.cellruntime.network.peer_paths import PeerPaths
from diegod.cellruntime.network.peer_reports import PeerReports
from diegod.cellruntime.network.port_filter import (
    HostPortPolicy,
    classify_ports,
    client_elements,
    port_elements,
)
from diegod.cellruntime.network.probes import PeerProbes
from diegod.cellruntime.network.programs import NetworkError
from diegod.cellruntime.network.ruleset import RuleFrame, TunnelNames
from diegod.cellruntime.network.service_counts import ServiceCounts
from diegod.cellruntime.network.table import KernelTable
from diegod.cellruntime.network.tunnels import TunnelEnd
from diegod.contracts.backend import BackendError
from diegod.contracts.network import BridgeNetwork, ClusterNetwork, SupportsClusterNetwork
from diegod.models.network.reachability import Scope
from diegod.models.network.service_directory import ServiceDirectory
from diegod.models.network.services import NETWORK as SERVICE_RANGE
from diegod.process.open_ports import OpenPorts
from diegod.rpc.service_feed import ServiceFeed
from diegod.rpc.traffic import Counts
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import PeerProblem
from diegod.wireguard.link import path_mtu
from diegod.world.time_slices import run_in_slices

#: One in this many checks also compares the host's routes and firewall.
_CHECKS_PER_FULL_CHECK = 5
_TUNNEL_BLOCKED = (PeerProblem.VXLAN_BLOCKED, PeerProblem.WIREGUARD_BLOCKED)
_NO_BRIDGE_FILTER = "its kernel lacks nftables for bridges"
_RESTORED = "the cluster network's rules were removed (was nftables reloaded?); restored them"

_log = structlog.get_logger(__name__)


@dataclass(frozen=True)
class CellNetworkSettings:
    short_id: str  # used in the names of the resources that the cell creates on its host
    tunnels: TunnelNames
    mesh_port: int
    manages_firewall: bool

    @property
    def table(self) -> str:
        return f"diegod_net_{self.short_id}"


class CellNetwork:
    def __init__(
        self,
        feed: ServiceFeed,
        membership: NetworkMembership,
        reports: PeerReports,
        settings: CellNetworkSettings,
    ) -> None:
        self.membership = membership
        self._feed = feed
        self._reports = reports
        self._settings = settings
        self._plan = ForwardingPlan()
        self._table = KernelTable(settings.table)
        self._counts = ServiceCounts(self._table, self._plan.service_at)
        self._firewall = HostFirewall(settings.short_id)
        self._probes = PeerProbes(membership.description.cell_id, feed.news.set)
        self._flows = FlowReview(self._plan, self.bridges)
        self._peers = PeerPaths(feed)
        self._firewall_inputs: object = None
        self._tunnel_inputs: object = None
        self._tunnel_problem = ""
        self._bridge_inputs: object = None
        self._backend_inputs: object = None
        self._routes_bridges = True
        self.backends_without_egress: Collection[str] = ()
        self._is_ready = False
        self._has_written = False
        self._has_started_empty = False
        self._checks = 0
        self._changes = KernelChanges(settings.tunnels.vxlan)
        self._host_version: object = None
        self._firewall_notice = ""  # from the last full check
        self.problem = ""  # a problem with the host's firewall
        self.port_policy: Callable[[], HostPortPolicy] = HostPortPolicy
        self.open_ports = OpenPorts()  # as in the kernel's table
        self._filter_inputs: tuple[Mapping[str, PeerPath], HostPortPolicy] = ({}, HostPortPolicy())
        self._path_checks = PathChecks(settings.short_id, membership.description.cell_id)
        membership.unprobed_bridges = self._path_checks.unprobed_bridges
        self._probed_bridges: Sequence[BridgeNetwork] = ()

    @property
    def is_active(self) -> bool:
        """Whether a backend has joined. If not, the cell only reports its node."""
        return bool(self.membership.backends)

    @property
    def _has_ipv6(self) -> bool:
        return any(each.has_ipv6 for each in self.bridges())

    @property
    def is_pending(self) -> bool:
        """Whether the rules of an earlier agent or release still apply."""
        return self.is_active and not self._has_written

    @property
    def has_configured_backends(self) -> bool:
        return self._backend_inputs is not None

    def is_container(self, address: IPv4Address) -> bool:
        return self._plan.is_container(address)

    def is_probe(self, address: str) -> bool:
        return any(address in probe_endpoint.addresses(each.subnet) for each in self.bridges())

    def alarms(self, dns_problem: str) -> Iterator[Alarm]:
        """Yield the network alarms. `dns_problem`: why a DNS server is not running, or ""."""
        yield from self._path_checks.alarms(dns_problem)
        if self.is_active and (usage := host_view.conntrack_usage()):
            yield from conntrack_alarms(*usage)
        for name, backend in self.membership.backends.items():
            if self.membership.host.is_ipv6_only and not backend.bridge_network().has_ipv6:
                yield Alarm(
                    kind="ipv6",
                    what=f"its {name} containers cannot connect to the internet, because they "
                    "have only IPv4, and the machine's only default route is IPv6",
                    fix="use the backend runc with ipv6 = true, or add an IPv4 default route",
                    is_warning=True,
                )

    def reached_cells(self) -> list[str]:
        """Return the cells that answer probes through their tunnels."""
        return [each for each, reach in self._probes.reaches().items() if reach is Reach.DIRECT]

    def _path_targets(self) -> PathTargets | None:
        if not self._has_written:
            return None
        present = {c for c, peer in self._feed.directory.peers.items() if not peer.missing}
        problems = [each for each in self._problems() if each.peer_cell_id in present]
        reachable = present - {each.peer_cell_id for each in problems}
        reaches = self._probes.reaches()
        paths = [self._peers.paths[c] for c in reachable if reaches.get(c) is Reach.DIRECT]
        return PathTargets(
            self.bridges(), self._probed_bridges, self._interfaces(), paths, problems
        )

    def _admit_probes(self, containers: Sequence[LocalContainer]) -> None:
        """Reserve the probes' addresses, unless a container of an earlier release has one."""
        taken = {each.address for each in containers}
        wanted = [(each, probe_endpoint.addresses(each.subnet)) for each in self.bridges()]
        free = [(bridge, ips) for bridge, ips in wanted if ips and taken.isdisjoint(ips)]
        self._probed_bridges = [bridge for bridge, _ in free]
        self._plan.elements.replace("probes", [Element(ruleset.PROBES, ips[0]) for _, ips in free])

    def bridges(self) -> tuple[BridgeNetwork, ...]:
        return tuple(each.bridge_network() for each in self.membership.backends.values())

    async def open(self, backends: Mapping[str, SupportsClusterNetwork]) -> None:
        """Activate the network. On failure it raises NetworkError and stays inactive."""
        if backends:
            programs.require("nft")
            await asyncio.to_thread(tunnels.remove_outdated, self._settings.tunnels)
            own = [each.bridge_network().bridge for each in backends.values()]
            self.membership.host = await self._read_host(own)
            self.membership.backends = backends
            if not self._settings.manages_firewall:
                try:
                    await asyncio.to_thread(host_firewall.remove, self._settings.short_id)
                except BackendError as error:  # a broken iptables is a reason for this setting
                    _log.warning("network.firewall_cleanup_failed", why=str(error))

    def loops(self, report: Callable[[str], None]) -> Iterator[Coroutine[Any, Any, None]]:
        yield self.membership.keep_joined(report)
        if self.is_active:
            yield self._changes.keep_subscribed()
            yield self._probes.keep_probing()
            yield self._path_checks.keep_checking(self._path_targets)
            yield self._reports.keep_reporting()
            yield self._flows.keep_reviewing(report)

    async def apply(
        self,
        containers: Sequence[LocalContainer],
        resolvers: Mapping[Scope, str],
        dns: tuple[str, int],
    ) -> bool:
        """Return False while the first probes are in flight. Raises BackendError and OSError.

        `resolvers`: every scope that needs rules, with its DNS server or "". `dns`: the address and
        port of the shared DNS server.

        The tunnels come last: peers send traffic as soon as their probes are answered.
        """
        if self._peers.update(self.membership.node()):
            self._probes.follow(self._peers.paths)
        self._is_ready = self._is_ready or self._probes.is_decided
        if self._is_ready or self._has_written or not self._table.exists():
            await self._open_firewall()
            await self._sync_bridges()
            await self._write_table(containers, resolvers, dns)
            await self._sync_backends(resolves_names=bool(dns[0]))
        await self._sync_tunnels()
        return self._is_ready

    async def _write_table(
        self,
        containers: Sequence[LocalContainer],
        resolvers: Mapping[Scope, str],
        dns: tuple[str, int],
    ) -> None:
        reaches, directory = self._probes.reaches(), self._feed.directory
        own_host = self.membership.description.host
        topology = Topology(own_host, self._peers.paths, reaches, self._feed.ips(), self._has_ipv6)
        self._has_started_empty |= not self._has_written and not containers
        # No container starts before the peers are probed. Until then, every service would get rules
        # for host ports, only to lose them a moment later.
        planned = (
            ServiceDirectory() if self._has_started_empty and not self._is_ready else directory
        )
        async with self._flows.plan_lock:
            await run_in_slices(
                self._plan.update_in_steps(planned, topology, containers, resolvers)
            )
        self._probes.used = self._plan.used_cells() if containers else ()
        self._admit_probes(containers)
        open_ports = self._filter_ports(containers)
        is_new_table = await self._table.write(self._frame(dns), self._plan.elements)
        self.open_ports = open_ports
        if not self._has_written:
            host_view.raise_conntrack_limits()
        self._has_written = True
        lost = frozenset(c for c in directory.missing_cells if reaches.get(c) is Reach.NONE)
        self._flows.review(lost, is_new_table=is_new_table)
        self._reports.update(self._problems(), len(topology.paths), directory.missing_cells)

    def _filter_ports(self, containers: Sequence[LocalContainer]) -> OpenPorts:
        paths, policy = inputs = (self._peers.paths, self.port_policy())
        if inputs != self._filter_inputs:
            self._filter_inputs = inputs
            self._plan.elements.replace("clients", client_elements(paths.values(), policy))
        ports = classify_ports(containers, self._feed.directory.services, policy)
        self._plan.elements.replace("private ports", port_elements(ports))
        return ports

    def _problems(self) -> list[PeerProblem]:
        problems = self._probes.problems()
        for problem in problems:
            if problem.cause == PeerProblem.WIREGUARD_BLOCKED:
                problem.udp_port = self._settings.mesh_port
            elif problem.cause == PeerProblem.VXLAN_BLOCKED and self._tunnel_problem:
                problem.cause, problem.detail = PeerProblem.NO_TUNNEL, self._tunnel_problem
        return problems

    async def check(self) -> str:
        """Find what other software has changed. Returns a notice for the operator, or ""."""
        self._checks += 1
        notice = ""
        if self.is_active and self.port_policy() != self._filter_inputs[1]:
            self._feed.news.set()
        if self.is_active and not self._table.is_intact():
            notice = _RESTORED
            self._bridge_inputs = None
            self._feed.news.set()
        elif self.is_active and self._checks % _CHECKS_PER_FULL_CHECK == 0:
            await self._check_host()
            self._feed.news.set()
            earlier, self._firewall_notice = self._firewall_notice, await self._firewall.repair()
            notice = "" if self._firewall_notice == earlier else self._firewall_notice
        listed = self._feed.directory.peers.get(self.membership.description.cell_id)
        unreachable = [
            e.peer_cell_id for e in self._probes.problems() if e.cause in _TUNNEL_BLOCKED
        ]
        await self.membership.check(listed.node if listed else None, unreachable)
        return notice

    async def _check_host(self) -> None:
        """Read the host, and let `apply` compare the bridges and tunnels, if they may differ.

        The kernel sends no notification for a path's MTU or for `route_localnet`.
        """
        bridges = [each.bridge for each in self.bridges()]
        peers = [(p.ip, p.node.vxlan_port) for p in self._peers.paths.values() if p.accepts_vxlan]
        version = await asyncio.to_thread(lambda: (self._changes.count(), path_mtu(peers)))
        if version == self._host_version and self._routes_bridges and not self._tunnel_problem:
            for each in bridges:
                host_view.route_loopback(each)
            return
        self.membership.host = await self._read_host(bridges)
        self._bridge_inputs = self._tunnel_inputs = None
        self._host_version = version

    async def requests(self) -> Counts:
        is_used = self._has_written and bool(self._probes.used)
        return await self._counts.read(self._feed.directory) if is_used else self._counts.totals

    async def _read_host(self, bridges: Sequence[str]) -> host_view.HostView:
        names = self._settings.tunnels
        own = (*bridges, names.vxlan, names.wireguard)
        return await asyncio.to_thread(host_view.read_host, own)

    def _other_bridges(self) -> tuple[str, ...]:
        own = {each.bridge for each in self.bridges()}
        return tuple(sorted(self._peers.local_bridges - own))

    def _interfaces(self) -> tuple[str, ...]:
        """Return the interfaces, other than its own bridges, that link this cell to containers."""
        return (
            self._settings.tunnels.vxlan,
            self._settings.tunnels.wireguard,
            *self._other_bridges(),
        )

    def _frame(self, dns: tuple[str, int]) -> RuleFrame:
        return RuleFrame(
            self._settings.table,
            self.bridges(),
            self._other_bridges(),
            self._settings.tunnels,
            *dns,
            routes_bridges=self._routes_bridges,
            bridges_without_egress=tuple(
                backend.bridge_network().bridge
                for name, backend in self.membership.backends.items()
                if name in self.backends_without_egress
            ),
        )

    async def _open_firewall(self) -> None:
        """Open the host firewall for container traffic.

        A failure is reported, but the rest of the network does not depend on it.
        """
        router_ips = self.port_policy().router_ips
        inputs = (self._peers.paths, self.bridges(), router_ips)
        if not self._settings.manages_firewall or inputs == self._firewall_inputs:
            return
        self._firewall.ipv6_bridges = [each.bridge for each in self.bridges() if each.has_ipv6]
        machines = sorted(
            {ip for p in self._peers.paths.values() for ip in (p.ip, p.ports_ip) if ip}
        )
        bridges = [each.bridge for each in self.bridges()]
        try:
            await self._firewall.apply(bridges, self._interfaces(), [*machines, *router_ips])
        except BackendError as error:
            self.problem, self._firewall_inputs = str(error), None
        else:
            self.problem, self._firewall_inputs = "", inputs

    async def _sync_bridges(self) -> None:
        bridges = self.bridges()
        if bridges == self._bridge_inputs:
            return
        macs = [await asyncio.to_thread(host_view.mac_of, each.bridge) for each in bridges]
        for each in bridges:
            host_view.route_loopback(each.bridge)
        text = ruleset.bridge_table_text(self._settings.table, zip(bridges, macs, strict=True))
        description = self.membership.description
        try:
            await self._table.write_bridge_table(text)
        except NetworkError as error:
            if self._routes_bridges:
                _log.warning("network.bridge_table_failed", why=str(error))
            self._routes_bridges = False
            description.cannot_isolate = description.cannot_isolate or _NO_BRIDGE_FILTER
        else:
            self._routes_bridges = True
            if description.cannot_isolate == _NO_BRIDGE_FILTER:
                description.cannot_isolate = ""
        self._bridge_inputs = bridges

    async def _sync_backends(self, *, resolves_names: bool) -> None:
        interfaces, bridges = self._interfaces(), self.bridges()
        inputs = (interfaces, bridges, resolves_names)
        if inputs != self._backend_inputs:
            for backend in self.membership.backends.values():
                others = (each.bridge for each in bridges if each != backend.bridge_network())
                await backend.join_cluster_network(
                    ClusterNetwork(str(SERVICE_RANGE), (*interfaces, *others), resolves_names)
                )
            self._backend_inputs = inputs

    async def _sync_tunnels(self) -> None:
        """Update the tunnels.

        Without a tunnel, the probes fail, and connections use the peers' host ports.
        """
        ip = self._feed.plain_ip_of(self.membership.description.host)
        end = TunnelEnd(ip, ip in self.membership.host.addresses, self.bridges()[0].gateway)
        paths, names = self._peers.paths, self._settings.tunnels
        if (end, paths) == self._tunnel_inputs or self._peers.tunnel_owner is not None:
            return
        try:
            self._probes.tunnel_mtus = await asyncio.to_thread(
                tunnels.sync, names, end, paths.values()
            )
            self._tunnel_problem = ""
        except (NetworkError, OSError) as error:
            if str(error) != self._tunnel_problem:
                _log.warning("network.tunnel_failed", why=str(error))
            self._tunnel_problem = str(error)
        self._tunnel_inputs = (end, paths)


def remove(settings: CellNetworkSettings) -> None:
    """Remove everything that the cell created for the cluster network. Blocking."""
    table.remove(settings.table)
    probe_endpoint.remove_veths(probe_endpoint.veth_prefix(settings.short_id))
    tunnels.remove(settings.tunnels)
    host_firewall.remove(settings.short_id)
