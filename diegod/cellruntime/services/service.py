"""Applies the service feed to this cell's network, DNS servers and proxy.

All three outlive the agent and keep their last configuration. So a restarted agent does not
reconfigure them until it knows all services and its own containers again. If a program is not
installed, the cell runs without the part that needs it, and reports that.
"""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from ipaddress import IPv4Address
from pathlib import Path

from diegod.cellruntime.network import programs
from diegod.cellruntime.network.cell_network import CellNetwork
from diegod.cellruntime.network.container_ledger import ContainerLedger
from diegod.cellruntime.network.local_containers import LocalContainer, local_container
from diegod.cellruntime.network.port_filter import HostPortPolicy
from diegod.cellruntime.services import dns_servers, dnsmasq, known_hosts, service_proxy
from diegod.cellruntime.services.dns_servers import DNS_PORT, DnsServers
from diegod.cellruntime.services.dns_updates import DnsResult, DnsUpdates
from diegod.cellruntime.services.service_proxy import RedirectingBackend, ServiceProxy
from diegod.cellruntime.services.truncated_answers import keep_refilling
from diegod.cellruntime.services.variables import dns_endpoint, service_variables
from diegod.contracts.backend import (
    BackendError,
    ContainerBackend,
    PortSpec,
    SupportsServiceRouting,
    SupportsUdpForwarding,
)
from diegod.contracts.network import SupportsClusterNetwork
from diegod.haproxy.proxy import PROGRAM, HaproxyError
from diegod.models.cluster.probe_failures import ProbeFailures
from diegod.models.definitions.features import SCOPED_NAMES, Definition
from diegod.models.history.samples import SeriesKey
from diegod.models.network.reachability import Scope
from diegod.models.network.traffic import RequestCounts
from diegod.process.open_ports import OpenPortsFile
from diegod.rpc.service_feed import ServiceFeed
from diegod.rpc.traffic import Counts
from diegod.v1.cluster_pb2 import Alarm
from diegod.world.background import BackgroundError

#: Program -> the Debian package that has it.
PACKAGES = {PROGRAM: "haproxy", dnsmasq.PROGRAM: "dnsmasq-base", **programs.PACKAGES}
_CHECK_EVERY_S = 2.0
_RETRY_S = 0.5
#: A process outside the cluster network starts after this long even without its variables.
_VARIABLES_S = 5.0
_ADMIT_S = 30.0
_ERRORS = (HaproxyError, BackendError, BackgroundError, OSError)

#: Returns the cell's containers by handle, or None while the agent does not know them yet.
ContainerSource = Callable[[], Mapping[str, LocalContainer | None] | None]


class CellServices:
    def __init__(
        self,
        feed: ServiceFeed,
        network: CellNetwork,
        ledger: ContainerLedger,
        directory: Path,
        owner_id: str,
        hindrance: Callable[[], str] = str,
    ) -> None:
        """`directory` is deleted when the host shuts down.

        `hindrance` returns the current reason why this cell cannot reach others.
        """
        self._feed = feed
        self._network = network
        self.reached_cells = network.reached_cells
        self._ledger = ledger
        self._directory = directory
        self._open_ports = OpenPortsFile(directory)
        self._owner_id = owner_id
        self._hindrance = hindrance
        self._proxy = ServiceProxy(feed, directory, owner_id, network.membership.description.host)
        self._dns: DnsServers | None = None
        self._dns_updates = DnsUpdates(feed.directory, feed.news.set)
        self._admitted: Mapping[str, LocalContainer] = {}  # the containers that have their rules
        self._resolvers: Mapping[Scope, str] = {}
        self._has_new_hosts = self._has_own_rules = False
        self._progress = asyncio.Event()  # set for a moment after each pass
        self._problem = ""
        self._routing_problem = self._dns_problem = self._open_problem = ""
        self._failures = ProbeFailures()
        #: The cell features that one of its backends lacks.
        self.missing_features: Sequence[str] = ()

    async def open(self, backends: Mapping[str, ContainerBackend]) -> str:
        """Set up each part. Returns why one of them is disabled, or ""."""
        joining = {n: b for n, b in backends.items() if isinstance(b, SupportsClusterNetwork)}
        others = [backend for name, backend in backends.items() if name not in joining]
        redirecting = [
            (each, each if isinstance(each, SupportsUdpForwarding) else None)
            for each in others
            if isinstance(each, SupportsServiceRouting)
        ]
        has_processes = any(not each.capabilities.network_namespace for each in others)
        self.missing_features = [SCOPED_NAMES] if redirecting else []

        async def has_containers(name: str) -> bool:
            return bool(await backends[name].handles())

        self._network.membership.has_containers = has_containers
        self._network.backends_without_egress = [
            name for name in joining if "egress" not in backends[name].capabilities.options
        ]
        problems = [
            await _problem_of(self._open_network(joining)),
            await _problem_of(self._open_dns(redirecting)),
            await _problem_of(self._open_proxy(redirecting, has_processes=has_processes)),
        ]
        self._open_problem = problems[0]
        outside = [name for name in backends if name not in self._network.membership.backends]
        self._network.membership.description.cannot_isolate = (
            f"its {outside[0]} backend is not in the cluster network" if outside else ""
        )
        problem = next(filter(None, problems), "")
        return problem and f"service discovery is disabled on this cell: {problem}"

    @property
    def is_open(self) -> bool:
        return self._network.is_active or self._proxy.is_open

    @property
    def probes_tunnels(self) -> bool:
        return self._network.is_active

    def is_container(self, address: IPv4Address) -> bool:
        """Whether the address belongs to a container in the cluster network."""
        return self._network.is_container(address)

    def follow_port_policy(self, policy: Callable[[], HostPortPolicy]) -> None:
        self._network.port_policy = policy

    def alarms(self) -> Iterator[Alarm]:
        yield from self._network.alarms(self._dns_problem)
        if self._open_problem:
            what = f"it could not join the cluster network: {self._open_problem}"
            restart = "systemctl restart diegod-cell"
            yield Alarm(kind="network", what=what, fix="repair that first", command=restart)
        if self._failures.is_confirmed("routing") and self._routing_problem:
            what = f"service routing is out of date: {self._routing_problem}"
            yield Alarm(kind="routing", what=what)

    async def _open_network(self, backends: Mapping[str, SupportsClusterNetwork]) -> None:
        await self._network.open(backends)
        if backends:
            await asyncio.to_thread(self._ledger.load, self._subnets())
        for backend in backends.values():
            backend.avoid_addresses(
                lambda ip: self._ledger.is_held(ip) or self._network.is_probe(ip)
            )

    async def _open_dns(self, redirecting: Sequence[RedirectingBackend]) -> None:
        networks = [routing.service_network() for routing, _ in redirecting]
        upstreams = [each.name_servers for each in self._network.bridges()]
        upstreams += [each.name_servers for each in networks]
        if upstreams:
            upstream = next(filter(None, upstreams), ())
            gateways = [each.address for each in networks]
            dns = DnsServers(self._directory, self._owner_id, upstream, gateways)
            await dns.open()
            self._dns = dns

    async def _open_proxy(
        self, redirecting: Sequence[RedirectingBackend], *, has_processes: bool
    ) -> None:
        served = redirecting if self._dns is not None else ()
        try:
            if served or has_processes:
                await self._proxy.open(served, for_processes=has_processes)
        finally:
            for routing, _ in () if served and self._proxy.is_open else redirecting:
                await routing.configure_service_routing(None)

    async def keep(self, report: Callable[[str], None], containers: ContainerSource = dict) -> None:
        """Watch the BBS until cancelled. `report` receives notices for the operator."""
        loops = [*self._network.loops(report)]
        if self.is_open:
            loops += [self._feed.follow(), self._keep_applying(report, containers)]
            loops += [self._keep_checking(report), self._ledger.keep_saving()]
        if self._network.is_active:
            loops.append(self._keep_refilling())
        try:
            async with asyncio.TaskGroup() as group:
                for loop in loops:
                    group.create_task(loop)
        finally:
            self._dns_updates.cancel()

    async def joined(self) -> None:
        """Return once the BBS has answered this cell's request to join the network."""
        await self._network.membership.settled()

    def preparing(self) -> AbstractAsyncContextManager[None]:
        """Enter this while a backend prepares a container."""
        return self._network.membership.preparing()

    async def await_backend(self, backend: str) -> None:
        """Wait until the backend knows the cell's DNS server. Raises BackendError.

        A container that is prepared earlier would use the host's DNS servers for its lifetime.
        """
        if backend in self._network.membership.backends:
            await self._require(lambda: self._network.has_configured_backends)

    async def await_own_rules(self) -> None:
        """Wait, for a limited time, until this agent has replaced the previous agent's rules."""
        if self.is_open:
            await self._until(lambda: self._has_own_rules, _ADMIT_S)

    def note_containers_changed(self) -> None:
        self._feed.news.set()

    async def admit(
        self,
        handle: str,
        backend: str,
        address: str,
        definition: Definition,
        ports: Sequence[PortSpec] = (),
    ) -> None:
        """Wait until a prepared container has its rules and names. Raises BackendError.

        Without them, its first query for `db` would fail, and outsiders could connect to its
        private host ports.
        """
        directory, container = self._feed.directory, local_container(address, definition, ports)
        if container is None or backend not in self._network.membership.backends:
            if definition.container.internal:
                raise BackendError(
                    f"container.internal: the backend {backend} of this cell is not part of the "
                    "cluster network, which enforces it"
                )
            if self._proxy.is_open:
                await self._until(lambda: directory.serves(definition.domain), _VARIABLES_S)
            return
        self._ledger.containers.by_handle[handle] = container
        self._feed.news.set()
        await self._require(lambda: self._admitted.get(handle) == container)

    async def _require(self, condition: Callable[[], bool]) -> None:
        if not await self._until(condition, _ADMIT_S):
            why = self._problem or "the BBS has not sent the services of its domain"
            raise BackendError(f"cannot connect the container to the cluster network: {why}")

    async def requests(self) -> Counts:
        """Return the connections that this cell's containers have made, by process guid."""
        counts = dict(await self._network.requests())
        for guid, proxied in (await self._proxy.requests()).items():
            counts[guid] = counts.get(guid, RequestCounts()) + proxied
        return counts

    def with_domains(self, counts: Counts) -> dict[SeriesKey, int]:
        """Convert a result of `requests` for the history."""
        services = filter(None, map(self._feed.directory.services.get, counts))
        return {
            SeriesKey(e.domain, e.process_guid): counts[e.process_guid].requests for e in services
        }

    async def variables(self, domain: str, own_network: bool) -> dict[str, str]:
        """Return the addresses of this domain's services, for a new container's environment."""
        if not (self._dns is not None and self.is_open if own_network else self._proxy.is_open):
            return {}
        if not self._feed.whole.is_set():
            with suppress(TimeoutError):
                async with asyncio.timeout(_VARIABLES_S):
                    await self._feed.whole.wait()
        if own_network:
            return service_variables(self._feed.directory, domain, dns_endpoint)
        self._proxy.assign_ports()
        return service_variables(self._feed.directory, domain, self._proxy.loopback_endpoint)

    async def _until(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while not condition():
                    await self._progress.wait()
        return condition()

    async def _keep_applying(
        self, report: Callable[[str], None], containers: ContainerSource
    ) -> None:
        await self._feed.whole.wait()
        self._feed.remember(known_hosts.load(self._directory))
        while True:
            self._feed.news.clear()
            if await self._feed.find_hosts():
                self._has_new_hosts = True
                known_hosts.save(self._directory, self._feed.named_ips())
            problem = await self._apply(containers)
            self._progress.set()
            self._progress.clear()
            is_failed, self._routing_problem = bool(problem), problem or self._hindrance()
            problem = problem or self._network.problem or self._hindrance()
            if problem and problem != self._problem:
                report(f"service routing is out of date: {problem}")
            self._problem = problem
            with suppress(TimeoutError):
                async with asyncio.timeout(_RETRY_S if is_failed else None):
                    await self._feed.news.wait()

    async def _apply(self, source: ContainerSource) -> str:
        """Return the first problem. A part that fails does not hold up the others."""
        directory, containers = self._feed.directory, source()
        if self._network.is_active:
            if containers is None:
                return ""
            own_id = self._network.membership.description.cell_id
            self._ledger.update(containers, directory.missing_cells - {own_id}, self._subnets())
        local, scopes = dict(self._ledger.containers.by_handle), [*self._ledger.containers.scopes()]
        served = {h: c for h, c in local.items() if all(map(directory.serves, c.scope.domains))}
        dns = DnsResult(containers=served)
        if self._dns is not None:
            dns = await self._dns_updates.update(self._dns, scopes, served)
        resolvers = self._resolvers = {scope: dns.resolvers.get(scope, "") for scope in scopes}
        try:
            if self._network.is_active and not await self._apply_network(local, resolvers):
                return dns.problem
        except _ERRORS as error:
            return str(error)
        self._admitted = {h: each for h, each in served.items() if dns.containers.get(h) == each}
        has_new_hosts, self._has_new_hosts = self._has_new_hosts, False
        problem = await _problem_of(self._proxy.apply(has_new_hosts=has_new_hosts))
        self._has_own_rules = True
        return problem or dns.problem

    async def _apply_network(
        self, local: Mapping[str, LocalContainer], resolvers: Mapping[Scope, str]
    ) -> bool:
        dns = (self._dns.shared_address if self._dns is not None else "", DNS_PORT)
        async with self.preparing():
            return await self._network.apply([*local.values()], resolvers, dns)

    async def _keep_refilling(self) -> None:
        while self._dns is None:
            await self._progress.wait()
        await keep_refilling(self._dns.shared_address, DNS_PORT, self._resolver_of)

    def _resolver_of(self, address: str) -> str:
        containers = self._ledger.containers.by_handle.values()
        return next(
            (self._resolvers.get(c.scope, "") for c in containers if c.address == address), ""
        )

    async def _keep_checking(self, report: Callable[[str], None]) -> None:
        """Restart the programs that have exited, and restore the rules that were removed."""
        await self._feed.whole.wait()
        reported = ""
        while True:
            await asyncio.sleep(_CHECK_EVERY_S)
            self._failures.note("routing", has_passed=not self._routing_problem)
            notices = [await _problem_of(self._proxy.keep_running())]
            if self._dns is not None and not self._network.is_pending:
                self._dns_problem = await _problem_of(self._dns.keep_running())
                notices.append(self._dns_problem)
            elif self._dns is None and self._network.is_active:
                await self._retry_dns()
            try:
                notices.append(await self._network.check())
            except _ERRORS as error:
                notices.append(f"cannot check the cluster network: {error}")
            if self._network.is_active and not self._network.is_pending:
                await asyncio.to_thread(self._open_ports.write, self._network.open_ports)
            notice = next(filter(None, notices), "")
            if notice and notice != reported:
                report(notice)
            reported = notice

    async def _retry_dns(self) -> None:
        """Retry starting the DNS servers.

        `open` has reported the problem. Running containers have no names until it is solved.
        """
        self._dns_problem = await _problem_of(self._open_dns(()))
        if not self._dns_problem:
            self._feed.news.set()

    def _subnets(self) -> list[str]:
        return [each.subnet for each in self._network.bridges()]


async def _problem_of(work: Awaitable[None]) -> str:
    try:
        await work
    except _ERRORS as error:
        return str(error)
    return ""


def remove(directory: Path) -> None:
    """Stop the DNS servers and the proxy that have their files in this directory. Blocking."""
    OpenPortsFile(directory).remove()
    dns_servers.remove(directory)
    service_proxy.remove(directory)


def short_id(owner_id: str) -> str:
    return hashlib.blake2b(owner_id.encode(), digest_size=4).hexdigest()


def folder_of(run_dir: Path, owner_id: str) -> Path:
    return run_dir / f"services-{short_id(owner_id)}"
