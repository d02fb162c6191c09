"""The route emitter `haproxy`: runs the router's own HAProxy and updates its servers at runtime."""

import asyncio
import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

import structlog

from diegod.contracts.routes import ALL_OPTIONS, RouteEmitterError, RouteTable, ServicePort
from diegod.haproxy.proxy import ConfigurationRejectedError, Haproxy, HaproxyError
from diegod.haproxy.reloads import ReloadPace
from diegod.haproxy.slots import Slots, with_reserve
from diegod.haproxy.traffic import ProxyTally
from diegod.models.network.traffic import RequestCounts
from diegod.router.access_log.collector import AccessLog
from diegod.router.emitter_settings import SettingsReader
from diegod.router.haproxy_backends import route_backend
from diegod.router.haproxy_frontends import HEADER_KB, Listeners
from diegod.router.haproxy_hold import LUA_PROBE
from diegod.router.haproxy_passthrough import is_passthrough
from diegod.router.haproxy_ports import Ports, probe_ports
from diegod.router.haproxy_rejections import Rejections
from diegod.router.haproxy_routes import RouteBackends, port_name
from diegod.router.haproxy_state import RouterProxy, route_context, router_proxy
from diegod.router.rules.connections import POOL_NAME_PROBE
from diegod.router.rules.https import HttpsDefaults
from diegod.security.https_certificates import new_placeholder
from diegod.world import RandomIds, SystemClock
from diegod.world.time_slices import run_in_slices

_HSTS_DAYS_MAX, _DAY_S = 3650, 86_400
_HEADER_KB_RANGE = (16, 512)
_OLD_PROCESSES, _OLD_PROCESSES_RANGE = 50, (0, 1000)
_LINES_PER_S, _LINES_PER_S_RANGE = 1000, (0, 100_000)

SCHEMA: Mapping[str, object] = {
    "type": "object",
    "properties": {
        "address": {
            "type": "string",
            "description": "IP address to listen on (default: all, IPv4 and IPv6)",
        },
        "http_port": {"type": "integer", "minimum": 1, "default": 80},
        "https_port": {"type": "integer", "minimum": 1, "default": 443},
        "accept_proxy": {
            "type": "boolean",
            "description": "expect the PROXY protocol from a load balancer in front of the router",
        },
        "trusted_proxies": {
            "type": "array",
            "description": "networks whose X-Forwarded-* and related headers are trusted",
        },
        "https_redirect": {
            "type": "boolean",
            "description": "redirect HTTP to HTTPS, for host names that have a certificate",
        },
        "hsts_days": {
            "type": "integer",
            "minimum": 0,
            "maximum": _HSTS_DAYS_MAX,
            "default": 0,
            "description": "how long browsers use only HTTPS for a host name (0: no HSTS header)",
        },
        "strict_sni": {
            "type": "boolean",
            "description": "reject TLS clients that request no host name with a certificate",
        },
        "max_header_kb": {
            "type": "integer",
            "minimum": _HEADER_KB_RANGE[0],
            "maximum": _HEADER_KB_RANGE[1],
            "default": HEADER_KB,
            "description": "size of the headers that a request or a response may have, in KiB",
        },
        "max_old_processes": {
            "type": "integer",
            "minimum": _OLD_PROCESSES_RANGE[0],
            "maximum": _OLD_PROCESSES_RANGE[1],
            "default": _OLD_PROCESSES,
            "description": "HAProxy processes that may remain after reloads, for open connections",
        },
        "access_log": {
            "type": "boolean",
            "default": True,
            "description": "log HTTP requests, for diegod route logs and the log target",
        },
        "access_log_lines_per_s": {
            "type": "integer",
            "minimum": _LINES_PER_S_RANGE[0],
            "maximum": _LINES_PER_S_RANGE[1],
            "default": _LINES_PER_S,
            "description": "the most access log lines per second for the log target; 0: none",
        },
    },
}


#: One thread handles tens of thousands of requests per second. HTTPS needs more threads.
_THREADS_MAX = 4

_log = structlog.get_logger(__name__)


class HaproxyEmitter:
    """Implements `RouteEmitter`."""

    supported_options = ALL_OPTIONS

    def __init__(self, state_dir: Path, settings: Mapping[str, object]) -> None:
        """Create the emitter. Neither `state_dir` nor HAProxy survives a reboot."""
        read = SettingsReader(settings)
        self._listeners = Listeners(
            address=read.address("address", "0.0.0.0"),  # noqa: S104 - it is for everybody
            http_port=read.port("http_port", 80),
            https_port=read.port("https_port", 443),
            accept_proxy=read.of_type("accept_proxy", bool, False, "true or false"),
            trusted_proxies=read.networks("trusted_proxies"),
            strict_sni=read.of_type("strict_sni", bool, False, "true or false"),
            max_header_kb=read.number("max_header_kb", HEADER_KB, *_HEADER_KB_RANGE),
            has_access_log=read.of_type("access_log", bool, True, "true or false"),
            https_defaults=HttpsDefaults(
                redirect=read.of_type("https_redirect", bool, False, "true or false"),
                hsts_s=read.number("hsts_days", 0, 0, _HSTS_DAYS_MAX) * _DAY_S,
            ),
        )
        old_processes_max = read.number("max_old_processes", _OLD_PROCESSES, *_OLD_PROCESSES_RANGE)
        lines_per_s = read.number("access_log_lines_per_s", _LINES_PER_S, *_LINES_PER_S_RANGE)
        read.done()
        pipe = state_dir.absolute() / "access-log.pipe"
        self.access_log = AccessLog(
            pipe, lines_per_s, SystemClock(), RandomIds(), is_enabled=self._listeners.has_access_log
        )
        self._wants_ipv6 = "address" not in settings
        threads = min(_THREADS_MAX, os.cpu_count() or 1)
        self._proxy = Haproxy(state_dir, threads, old_processes_max, pipe)
        self.bound_ports: frozenset[int] = frozenset()
        self._has_started = False
        self._pace = ReloadPace()
        self._rejections = Rejections()
        self._route_problems: dict[str, str] = {}
        self._http = RouteBackends()
        self._slots = Slots()
        self._catch_all_ports: list[str] = []  # of the TCP routes that have a slot
        self._slot_count = 0  # never decreases, which would need a reload
        self._tally = ProxyTally()
        self._owners: Mapping[str, str] = {}  # backend -> process guid

    @property
    def http_ports(self) -> frozenset[int]:
        return self._listeners.ports

    @property
    def route_problems(self) -> Mapping[str, str]:
        """Why a route is not served, by host name."""
        return self._route_problems

    @property
    def http_and_https_port(self) -> tuple[int, int]:
        return self._listeners.http_port, self._listeners.https_port

    async def emit(self, table: RouteTable) -> None:
        self.access_log.update_instances(table.ports)
        await self._check_access_log()
        if table.certificates and not (self._listeners.placeholder or self._listeners.strict_sni):
            placeholder = await asyncio.to_thread(new_placeholder)
            self._listeners = replace(self._listeners, placeholder=placeholder)
        has_pool_names = await self._proxy.accepts_line(POOL_NAME_PROBE)
        has_lua = await self._proxy.accepts_line(LUA_PROBE)
        listeners = replace(self._listeners, has_pool_names=has_pool_names, has_lua=has_lua)
        if not table.certificates:
            listeners = replace(listeners, https_port=0)
        tcp_ports = [each.external_port for each in table.tcp]
        self._http.follow(table)
        tls_ports = [self._listeners.https_port] if self._http.passthrough_routes else []
        ports = probe_ports(listeners, tcp_ports + tls_ports, wants_ipv6=self._wants_ipv6)
        if tls_ports and tls_ports[0] not in ports.unusable:
            listeners = replace(listeners, passthrough_port=tls_ports[0])
        listeners = replace(listeners, ipv6_ports=frozenset(ports.with_ipv6))
        if listeners.https_port in ports.unusable:
            listeners = replace(listeners, https_port=0)
        tcp = tuple(each for each in table.tcp if each.external_port not in ports.unusable)
        table = replace(table, tcp=tcp)
        try:
            with self._assigning_slots([e.to for e in tcp if e.external_port in listeners.ports]):
                has_reloaded = await self._apply_accepted(table, listeners)
        except HaproxyError as error:
            raise RouteEmitterError(str(error)) from None
        self.bound_ports = frozenset({*listeners.ports, *tcp_ports, *tls_ports} - {*ports.unusable})
        # An error would make the router unready, so one route must not cause one.
        only_for_passthrough = (
            tls_ports and not table.certificates and tls_ports[0] not in tcp_ports
        )
        tls_problem = ports.unusable.pop(tls_ports[0], "") if only_for_passthrough else ""
        self._record_route_problems(table, tls_problem)
        problems = [*_port_problems(ports), *self._certificate_problems(table)]
        if has_reloaded:  # the router combines the changes that arrive in the meantime
            await asyncio.sleep(self._pace.pause_s(asyncio.get_running_loop().time()))
        if problems:
            raise RouteEmitterError("; ".join(problems))

    async def check(self) -> None:
        await self._check_access_log()
        try:
            await self._proxy.keep_running()
        except HaproxyError as error:
            raise RouteEmitterError(str(error)) from None

    async def requests(self) -> Mapping[str, RequestCounts]:
        """Return the request totals. Raise ConnectionError if HAProxy does not respond."""
        if not await self._proxy.count(self._tally, lambda backend: self._owners.get(backend, "")):
            raise ConnectionError("HAProxy does not respond")
        total_ms = self.access_log.response_times.total_ms
        return {k: replace(each, answered_ms=total_ms[k]) for k, each in self._tally.counts.items()}

    async def close(self) -> None:
        """Close the emitter, and leave HAProxy running."""
        await self.access_log.close()

    async def _check_access_log(self) -> None:
        """Open the log pipe, and record the number of dropped lines.

        Call this before a reload: HAProxy needs the pipe, and a new process counts from zero.
        """
        self.access_log.pipe.open()
        if "DroppedLogs" in (info := await self._proxy.info()):
            self.access_log.count_dropped(int(info["Pid"]), int(info["DroppedLogs"]))

    @contextmanager
    def _assigning_slots(self, catch_all: Iterable[ServicePort]) -> Iterator[None]:
        """Assign new slots before the block, and free unused ones after it.

        A slot is reused only after its routes are gone, or they would reach the new service.
        """
        earlier, self._catch_all_ports = self._catch_all_ports, [*map(port_name, catch_all)]
        self._http.has_other_ports |= earlier != self._catch_all_ports
        if not self._http.has_other_ports and self._slot_count:
            yield
            return
        names = [*self._http.port_names, *self._catch_all_ports]
        self._slots.assign([*self._slots.numbers, *names])
        if (needed := self._slots.count()) > self._slot_count:
            self._slot_count = with_reserve(needed)
        yield
        self._slots.assign(names)
        self._http.has_other_ports = False

    async def _apply_accepted(self, table: RouteTable, listeners: Listeners) -> bool:
        """Applies every part of the table that HAProxy accepts. Returns whether it reloaded."""

        async def check(part: RouteTable) -> str:
            wanted = await self._wanted(part, listeners, RouteBackends())
            return await self._proxy.rejection(wanted.state)

        self._rejections.update(table)
        while True:
            try:
                has_reloaded = await self._apply(await self._wanted(table, listeners, self._http))
            except ConfigurationRejectedError:
                if not await self._rejections.search(table, check):
                    raise
            else:
                self._rejections.accept(table)
                return has_reloaded

    async def _wanted(
        self, table: RouteTable, listeners: Listeners, http: RouteBackends
    ) -> RouterProxy:
        reason = self._rejections.reason
        certificates = tuple(each for each in table.certificates if not reason(each))
        if listeners.https_port and not certificates:
            tcp = tuple(each for each in table.tcp if each.external_port != listeners.https_port)
            table, listeners = replace(table, tcp=tcp), replace(listeners, https_port=0)
        rejected = [*map(route_backend, self._rejections.routes())]
        context = route_context(listeners, rejected)
        http.follow(table)
        await run_in_slices(http.convert(context, self._slots.numbers, self._slot_count))
        return router_proxy(
            replace(table, certificates=certificates),
            listeners,
            self._slots.numbers,
            self._slot_count,
            self._proxy.map_file("routes"),
            rejected,
            http,
        )

    async def _apply(self, wanted: RouterProxy) -> bool:
        needs_reload = self._proxy.needs_reload(wanted.state)
        if needs_reload and self._has_started:
            with suppress(ConnectionError):  # a dead process must still be replaced
                await self.requests()  # the new process counts from zero
        await self._proxy.apply(wanted.state)
        self._has_started, self._owners = True, wanted.owners
        return needs_reload

    def _record_route_problems(self, table: RouteTable, tls_problem: str) -> None:
        """Record why routes are not served.

        `tls_problem` is why HAProxy cannot listen on the port for TLS passthrough, or "".
        """
        problems = {
            each.hostname: f"route {each.hostname}{each.path} responds with status 503, because"
            f" HAProxy rejects its options; change them ({self._rejections.reason(each)})"
            for each in self._rejections.routes()
        }
        for each in filter(is_passthrough, table.http if tls_problem else ()):
            problems[each.hostname] = (
                f"route {each.hostname} is not served, because the router cannot listen on port "
                f"{self._listeners.https_port}: {tls_problem}"
            )
        for _, problem in problems.items() - self._route_problems.items():
            _log.warning("route.rejected", problem=problem)
        self._route_problems = problems

    def _certificate_problems(self, table: RouteTable) -> list[str]:
        return [
            f"certificate {each.name} is not served; replace it ({reason})"
            for each in table.certificates
            if (reason := self._rejections.reason(each))
        ]


def _port_problems(ports: Ports) -> list[str]:
    reasons = [f"port {port}: {why}" for port, why in ports.unusable.items()]
    reasons += [f"port {port}: its IPv6 address is already in use" for port in ports.ipv6_in_use]
    return [f"cannot listen on {', '.join(reasons)}"] if reasons else []
