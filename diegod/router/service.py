"""The router: watches the cluster's services and sends the route table to each emitter.

An emitter may be third-party code that hangs or raises any exception. So each runs in its own task,
and a failure is reported in the router's status.
"""

import asyncio
from collections.abc import Awaitable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

import structlog

from diegod.contracts.routes import (
    Certificate,
    CountsRequests,
    RouteEmitter,
    RouteEmitterError,
    RouteTable,
)
from diegod.internal.v1.ring_pb2 import RouterReport
from diegod.models.network.traffic import RequestCounts
from diegod.router.access_log.serving import access_log_of
from diegod.router.dashboard_relay import RouterDashboardRelay
from diegod.router.emitter_support import options_of_emitter, restricted
from diegod.router.entrances import BindsPorts, RouterEntrances
from diegod.router.floating.supervision import FloatingAddresses
from diegod.router.https.needs import HostNames, host_names
from diegod.router.https.served import ServedCertificates
from diegod.router.instance_checks import InstanceChecks
from diegod.router.registration import registration_of
from diegod.router.reporting import report_of
from diegod.router.route_users import RouteUserCache, RouteUserSource
from diegod.router.table import RouteTables
from diegod.rpc.service_feed import ServiceFeed
from diegod.rpc.traffic import Counts
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.ingress_pb2 import IngressCertificate
from diegod.world import SystemClock
from diegod.world.time_slices import run_in_slices

_LOOK_EVERY_S = 2.0
_CALL_MAX_S = 30.0
_ENTRANCES_EVERY_S = 0.5

_log = structlog.get_logger("router")


@dataclass
class _Emitting:
    """One emitter and its state."""

    emitter: RouteEmitter
    news: asyncio.Event = field(default_factory=asyncio.Event)
    problem: str = ""
    told: asyncio.Event = field(default_factory=asyncio.Event)  # set after its first table
    withheld: Mapping[str, str] = field(default_factory=dict)  # host name -> the reason
    counts: Counts = field(default_factory=dict)  # the last totals that it returned
    certificates: Sequence[Certificate] | None = None  # of the last table that it has processed
    count_problem: str = ""  # why the last count failed

    def own_table(self, name: str, table: RouteTable) -> RouteTable:
        """Return the part of the table that this emitter can serve, and record the rest."""
        own = restricted(table, options_of_emitter(self.emitter))
        if own.problems and own.problems != self.withheld:
            _log.warning("routes.withheld", emitter=name, hostnames=sorted(own.problems))
        self.withheld = own.problems
        return own.table


@dataclass(frozen=True)
class RouterStatus:
    knows_services: bool
    http_routes: int
    tcp_routes: int
    problems: Mapping[str, str]  # by emitter; "": there is none
    certificates: Sequence[IngressCertificate] = ()


class Router:
    def __init__(
        self,
        feed: ServiceFeed,
        emitters: Mapping[str, RouteEmitter],
        domain: str = "",
        https: ServedCertificates | None = None,
        call_max_s: float = _CALL_MAX_S,
        users: RouteUserSource | None = None,
        *,
        names_all: bool = False,
    ) -> None:
        """`domain` and `names_all`: see `RouteTables`. `https` has the certificates."""
        self._https = https or ServedCertificates(SystemClock(), domain)
        self._feed, self.directory = feed, feed.directory
        self._users = RouteUserCache(users, feed.directory)
        self._tables = RouteTables(
            self._feed.ip_of, domain, self._users.auth_of, names_all=names_all
        )
        self._table = RouteTable()
        self._emitting = {name: _Emitting(emitter) for name, emitter in emitters.items()}
        self._certificate_states: Sequence[IngressCertificate] = ()
        self._call_max_s = call_max_s
        self._checks = InstanceChecks()
        self.registration = registration_of(domain, emitters.values())
        self.floating: FloatingAddresses | None = None
        self.entrances: RouterEntrances | None = None
        self.dashboard: RouterDashboardRelay | None = None
        self.access_log = access_log_of(emitters.values())

    def status(self) -> RouterStatus:
        return RouterStatus(
            self._feed.whole.is_set(),
            len(self._table.http),
            len(self._table.tcp),
            {
                "certificates": "; ".join(self._https.file_problems),
                **{name: each.problem for name, each in self._emitting.items()},
            },
            self._https.states,
        )

    def alarms(self) -> Iterator[Alarm]:
        yield from self._checks.alarms()
        for name, each in self._emitting.items():
            if each.problem:  # its text may have the host names of any domain
                what, fix = f"the emitter {name} fails", "run `diegod status` to see the reason"
                yield Alarm(kind="emitter", what=what, fix=fix, is_summary=True)

    def report(self, other_problems: Mapping[str, str] | None = None) -> RouterReport:
        """Return the router's report.

        `other_problems` has the problems of the parts that run alongside the router, by name.
        """
        problems = {**self.status().problems, **(other_problems or {})}
        of_hosts: dict[str, Mapping[str, str]] = {"basic-auth": self._users.problems()}
        of_hosts |= {f"{name}-options": each.withheld for name, each in self._emitting.items()}
        emitters = {name: each.emitter for name, each in self._emitting.items()}
        report = report_of(problems, of_hosts, emitters, self._https)
        report.certificates.extend(self._served_certificates())
        report.router.naming = self._tables.naming(self._feed.directory)
        report.counting = self.counting
        if self.floating is not None:
            report.floating_addresses.extend(self.floating.configured())
            report.held_addresses.extend(self.floating.held())
        return report

    @property
    def counting(self) -> RouterReport.Counting.ValueType:
        """Whether the last result of `requests` is valid."""
        if any(each.count_problem for each in self._emitting.values()):
            return RouterReport.FAILING
        counts = any(isinstance(each.emitter, CountsRequests) for each in self._emitting.values())
        return RouterReport.COUNTING if counts else RouterReport.UNSUPPORTED

    def _served_certificates(self) -> Sequence[IngressCertificate]:
        """Return the certificate states, updated only once the emitters have applied them.

        A push prints an HTTPS URL as soon as the certificate is reported, so it must work.
        """
        latest = (None, self._https.certificates)
        if all(each.certificates in latest for each in self._emitting.values()):
            self._certificate_states = self._https.states
        return self._certificate_states

    def in_maintenance(self) -> set[str]:
        """Return the LRPs that have a route in maintenance mode."""
        routes = self._table.http if self.directory.maintenance else ()
        return {each.to.process_guid for each in routes if each.options.maintenance is not None}

    def tcp_ports(self) -> frozenset[int]:
        """Return the ports on which the proxy listens, or none until the routes are known.

        A route's port that another process has bound is not among them.
        """
        emitters = (each.emitter for each in self._emitting.values())
        return frozenset().union(*(e.bound_ports for e in emitters if isinstance(e, BindsPorts)))

    def _host_names(self) -> HostNames:
        directory = self._feed.directory
        naming = self._tables.naming(directory)
        names = host_names(
            directory.services.values(), self._https.domain, naming, directory.confined
        )
        own = {directory.dashboard_host} - {""}
        return HostNames(names.routed | own, names.automatic - own, names.confined - own)

    async def run(self) -> None:
        """Run until cancelled. Emitters wait until services and certificates are known."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._feed.follow())
            tasks.create_task(self._checks.keep_checking(lambda: self._table, self._feed.directory))
            if self.floating is not None:
                tasks.create_task(self.floating.supervise())
            if self.access_log is not None:
                tasks.create_task(self.access_log.collect())
            for name, emitting in self._emitting.items():
                tasks.create_task(self._keep(name, emitting))
            await self._feed.whole.wait()
            await self._users.load()
            tasks.create_task(self._users.poll(self._feed.news.set))
            self._feed.news.set()
            await self._https.start(tasks, self._host_names, self._feed.news.set, self.begun)
            if self.entrances is not None:
                tasks.create_task(self._keep_updating_entrances(self.entrances))
            while True:
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(self._tables.pauses.next_deadline):
                        await self._feed.news.wait()
                self._feed.news.clear()
                if await self._feed.find_hosts():
                    self._tables.forget()
                await self._users.read_new()
                if self.dashboard is not None and self._feed.directory.dashboard_host:
                    self._tables.relay_port = await self.dashboard.port()
                self._tables.certified_names = {
                    name for each in self._https.certificates for name in each.hostnames
                }
                now = asyncio.get_running_loop().time()
                await run_in_slices(self._tables.update_in_steps(self._feed.directory, now))
                self._table = self._whole_table()
                for emitting in self._emitting.values():
                    emitting.news.set()

    async def _keep_updating_entrances(self, entrances: RouterEntrances) -> None:
        await self.begun()
        while True:
            await asyncio.to_thread(entrances.update, self._table, self.tcp_ports())
            await asyncio.sleep(_ENTRANCES_EVERY_S)

    def _whole_table(self) -> RouteTable:
        return replace(
            self._tables.latest,
            certificates=self._https.certificates,
            acme_thumbprint=self._https.thumbprint,
        )

    async def begun(self) -> None:
        """Wait until each emitter has processed its first table, successfully or not."""
        for each in self._emitting.values():
            await each.told.wait()

    async def requests(self) -> Counts:
        """Return the request totals of all emitters that have them, by process guid.

        A failing emitter retains its last totals, so that its recovery does not look like a burst
        of requests.
        """
        found: dict[str, RequestCounts] = {}
        for name, each in self._emitting.items():
            if not isinstance(each.emitter, CountsRequests):
                continue
            try:
                async with asyncio.timeout(self._call_max_s):
                    each.counts, each.count_problem = dict(await each.emitter.requests()), ""
            except Exception as error:  # a plugin can raise anything
                if not each.count_problem:
                    _log.info("requests.count_failed", emitter=name, why=str(error))
                each.count_problem = repr(error)
            for guid, counts in each.counts.items():
                found[guid] = found.get(guid, RequestCounts()) + counts
        return found

    async def close(self) -> None:
        if self.dashboard is not None:
            self.dashboard.close()
        for each in self._emitting.values():
            with suppress(Exception):
                await each.emitter.close()

    async def _keep(self, name: str, emitting: _Emitting) -> None:
        emitter = emitting.emitter
        await emitting.news.wait()
        while True:
            if emitting.news.is_set():
                emitting.news.clear()
                table = self._table
                problem = await self._problem(emitter.emit(emitting.own_table(name, table)))
                emitting.certificates = table.certificates
            else:
                problem = await self._problem(emitter.check())
            if problem != emitting.problem:
                _log.warning("routes.problem", emitter=name, problem=problem or "resolved")
            emitting.problem = problem
            emitting.told.set()
            with suppress(TimeoutError):
                async with asyncio.timeout(_LOOK_EVERY_S):
                    await emitting.news.wait()
            if problem:
                emitting.news.set()

    async def _problem(self, work: Awaitable[None]) -> str:
        try:
            async with asyncio.timeout(self._call_max_s):
                await work
        except TimeoutError:
            return f"the emitter did not respond within {self._call_max_s:g} s"
        except RouteEmitterError as error:
            return " ".join(str(error).split())
        except Exception as error:  # a plugin can raise anything
            return f"{type(error).__name__}: {' '.join(str(error).split())}".removesuffix(": ")
        return ""
