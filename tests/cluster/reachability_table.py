"""The table of which container reaches which, by every kind of address. For any backend.

`check_reachability(site)` runs all of it on a cluster with two or more machines. Every workload is
both a client and a server. The expected results come from `_may_connect`, which restates the
manual's rules and shares no code with the product.
"""

import asyncio
import random
import resource
import socket
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from itertools import product
from typing import Any, NamedTuple

from tests.cluster import probes
from tests.cluster.idle_workloads import Container, Workload, start_idle
from tests.cluster.probes import NO_ANSWER, REFUSED, TCP, UDP, UNRESOLVED, Answer
from tests.cluster.site_on_machines import SiteOnMachines
from tests.cluster.waiting import until

BOTH_PORT, TCP_PORT, UNDECLARED_PORT = PORTS = (8080, 8081, 9000)
_FIXED_HOST_PORT = 18080
_UNUSED_PORT = 9999
_DECLARED = {(TCP, BOTH_PORT), (UDP, BOTH_PORT), (TCP, TCP_PORT)}
_APPLY_S = 45.0
_ANSWER_S = 8.0
#: The kernel limits the rate of ICMP errors, so a rejected datagram may get no reply at all.
_SILENCE_S = 0.5
#: Settings for `check_outages`. Tasks fail if their agent is down for longer than its lease.
LONG_LEASES = {"bbs-1": {"bbs": {"lease_ttl_s": 120}}}

NAME, BARE_NAME, INSTANCE_NAME = "name", "bare name", "instance name"
VIRTUAL, CONTAINER, HOST_PORT = "virtual address", "container address", "host port"


class Allow(NamedTuple):
    from_domain: str
    to_domain: str
    service: str = ""
    port: int = 0

    @property
    def words(self) -> tuple[str, str]:
        service = f"/{self.service}" if self.service else ""
        return self.from_domain, self.to_domain + service + (f":{self.port}" if self.port else "")


@dataclass
class Policy:
    opened: set[str] = field(default_factory=set)  # the others have the default isolation
    isolated: set[str] = field(default_factory=set)
    confined: set[str] = field(default_factory=set)
    allowed: set[Allow] = field(default_factory=set)


class Row(NamedTuple):
    caller: Workload
    callee: Workload
    by: str
    protocol: str
    port: int  # in the callee's container

    def __str__(self) -> str:
        caller, callee = f"{self.caller}@{self.caller.cell}", f"{self.callee}@{self.callee.cell}"
        return f"{caller} -> {callee} by {self.by}, {self.protocol}/{self.port}"


def _workloads(cells: Sequence[str]) -> list[Workload]:
    """Define the workloads. Most servers are on `near`, and clients are there and elsewhere.

    Each domain has clients in both places.
    """
    far, near, third = cells[0], cells[1], cells[2 % len(cells)]
    both, tcp = {"container_port": BOTH_PORT, "udp": True}, {"container_port": TCP_PORT}
    ports, fixed = [both, tcp], [both | {"host_port": _FIXED_HOST_PORT}, tcp]
    public = [each | {"public": True} for each in ports]
    return [
        Workload("shop", "web", near, spec={"ports": public, "networks": ["default", "back"]}),
        Workload("shop", "db", near, spec={"ports": fixed, "networks": ["back"]}),
        Workload("shop", "worker", near),
        Workload("shop", "front", far, spec={"ports": ports}),
        Workload("shop", "backup", third, is_task=True, spec={"networks": ["back"]}),
        Workload("blog", "db", far, spec={"ports": ports}),
        Workload("blog", "editor", near),
        Workload("news", "import", near, is_task=True),
        Workload("news", "reader", third),
    ]


def _may_connect(row: Row, policy: Policy) -> bool:
    caller, callee = row.caller, row.callee
    is_declared = "ports" in callee.spec and (row.protocol, row.port) in _DECLARED
    is_public = is_declared and callee.domain in policy.opened
    if row.by == HOST_PORT and callee.domain not in policy.isolated:  # as under Docker
        is_public |= any(
            each["container_port"] == row.port and "host_port" in each
            for each in callee.spec["ports"]
        )
    if row.by == HOST_PORT and not any(
        each["container_port"] == row.port and each.keys() & {"public", "host_port"}
        for each in callee.spec["ports"]
    ):
        return False
    if caller.domain == callee.domain:
        ours, theirs = (set(each.spec.get("networks", ["default"])) for each in (caller, callee))
        return bool(ours & theirs) or (row.by == HOST_PORT and is_public)  # as in Compose
    return (is_public and caller.domain not in policy.confined) or any(
        (rule.from_domain, rule.to_domain) == (caller.domain, callee.domain)
        and not callee.is_task
        and rule.service in ("", callee.name)
        and (rule.port == row.port if rule.port else is_declared)
        for rule in policy.allowed
    )


class ReachabilityTable:
    """Running workloads with servers, and the policy that the test has set so far."""

    def __init__(self, site: SiteOnMachines, servers: probes.EchoServers) -> None:
        self.site = site
        self.policy = Policy()
        self._servers = servers
        self.workloads = {str(each): each for each in _workloads(site.cells)}
        started = start_idle(site, list(self.workloads.values()))
        self.containers = {workload: container for (workload, _), container in started.items()}
        self._virtual: dict[Workload, str] = {}
        self._host_ports: dict[tuple[Workload, int], int] = {}
        for workload, container in self.containers.items():
            servers.add(str(workload), container.pid, PORTS)
            if not workload.is_task:
                self._read_addresses(workload, container)

    def _read_addresses(self, lrp: Workload, container: Container) -> None:
        def running() -> list[dict[str, Any]]:
            rows = self.site.records("lrp", "ps", "-d", lrp.domain, lrp.name)
            return [row for row in rows if row["state"] == "RUNNING"]

        [instance] = until(f"{lrp} is running", running, _APPLY_S)
        assert instance["net_info"]["instance_address"] == container.address
        for port in instance["net_info"].get("ports", ()):
            self._host_ports[lrp, port["container_port"]] = port["host_port"]
        self._virtual[lrp] = self.virtual_address(lrp)

    def virtual_address(self, lrp: Workload) -> str:
        [shown] = self.site.records("lrp", "show", "-d", lrp.domain, lrp.name)
        return str(shown["desired_lrp"]["virtual_address"])

    def container(self, workload: str) -> Container:
        return self.containers[self.workloads[workload]]

    def isolate(self, domain: str, is_on: bool = True) -> None:
        self.site.run("domain", "isolate", domain, *(() if is_on else ("--off",)))
        (self.policy.isolated.add if is_on else self.policy.isolated.discard)(domain)
        (self.policy.opened.discard if is_on else self.policy.opened.add)(domain)

    def confine(self, domain: str, is_on: bool = True) -> None:
        self.site.run(
            "domain", "isolate", domain, "--off", "--confine" if is_on else "--no-confine"
        )
        (self.policy.confined.add if is_on else self.policy.confined.discard)(domain)

    def allow(self, *rules: Allow) -> None:
        for rule in rules:
            self.site.run("domain", "allow", *rule.words)
            self.policy.allowed.add(rule)

    def disallow(self, *rules: Allow) -> None:
        for rule in rules:
            self.site.run("domain", "allow", *rule.words, "--rm")
            self.policy.allowed.remove(rule)

    def rows(self) -> Iterator[Row]:
        for caller in self.containers:
            for callee in self.containers:
                kinds = [CONTAINER]
                if not callee.is_task:
                    kinds += [NAME, INSTANCE_NAME, VIRTUAL]
                    kinds += [BARE_NAME] if caller.domain == callee.domain else []
                for protocol in (TCP, UDP):
                    for port in PORTS:
                        yield from (Row(caller, callee, by, protocol, port) for by in kinds)
                        if (callee, port) in self._host_ports and (protocol, port) in _DECLARED:
                            yield Row(caller, callee, HOST_PORT, protocol, port)

    def check_now(self, when: str) -> None:
        """Assert that every row is right at the first attempt."""
        wrong = asyncio.run(self._wrong_rows())
        assert not wrong, _report(when, wrong)

    def check_soon(self, when: str) -> None:
        """Assert that every row is right once the cells have applied the last change."""
        give_up = time.monotonic() + _APPLY_S
        while wrong := asyncio.run(self._wrong_rows()):
            assert time.monotonic() < give_up, _report(when, wrong)

    async def _wrong_rows(self) -> list[tuple[Row, str]]:
        rows = list(self.rows())
        names = list({(row.caller, name) for row in rows if (name := _dns_name(row))})
        queries = (probes.resolve(self.containers[caller].pid, name) for caller, name in names)
        resolved = dict(zip(names, await probes.results_of(queries), strict=True))
        errors = await probes.results_of(
            self._error(row, resolved.get((row.caller, _dns_name(row)))) for row in rows
        )
        return [(row, error) for row, error in zip(rows, errors, strict=True) if error]

    async def _error(self, row: Row, resolved: str | None) -> str:
        """Return how the result of this row differs from the expected one, or ""."""
        is_open, caller = _may_connect(row, self.policy), self.containers[row.caller]
        result: Answer | str = UNRESOLVED
        if resolved != "":
            address, port = (resolved, row.port) if resolved else self._destination(row)
            timeout_s = _ANSWER_S if is_open or row.protocol == TCP else _SILENCE_S
            result = await probes.probe(caller.pid, row.protocol, address, port, timeout_s)
        if not isinstance(result, Answer):
            is_closed = result in (REFUSED, UNRESOLVED, *([NO_ANSWER] * (row.protocol == UDP)))
            expected = "an answer" if is_open else REFUSED
            return "" if is_closed and not is_open else f"{result}, expected {expected}"
        if not is_open:
            return f"answered by {result.server}, expected {REFUSED}"
        if result.server != str(row.callee):
            return f"answered by {result.server}"
        # A reply to the container's own address would not pass through the host's NAT.
        may_translate = row.by == HOST_PORT or row.caller == row.callee
        if result.client_address != caller.address and not may_translate:
            return f"the server saw {result.client_address} instead of {caller.address}"
        return ""

    def _destination(self, row: Row) -> tuple[str, int]:
        if row.by == HOST_PORT:
            host = self.site.machine_of(row.callee.cell).address
            return host, self._host_ports[row.callee, row.port]
        if row.by == VIRTUAL:
            return self._virtual[row.callee], row.port
        return self.containers[row.callee].address, row.port

    @contextmanager
    def connected(self, rows: Sequence[Row]) -> Iterator[dict[Row, socket.socket]]:
        """Open a connection for each row, and exchange one request on it."""
        with ExitStack() as stack:
            clients = {}
            for row in rows:
                pid = self.containers[row.caller].pid
                client = clients[row] = stack.enter_context(probes.new_socket(pid, row.protocol))
                client.settimeout(_ANSWER_S)
                client.connect(self._destination(row))
                assert isinstance(probes.exchange(client, _ANSWER_S), Answer), str(row)
            yield clients

    def check_explain(self) -> None:
        """Check `diegod explain` against a sample with equally many open and closed rows."""
        rows = [row for row in self.rows() if row.by == CONTAINER]
        across = [row for row in rows if row.caller.domain != row.callee.domain]
        within = [row for row in rows if row.caller.domain == row.callee.domain]
        sample = random.Random(0).sample
        for group, is_open in product((across, within), (True, False)):
            for row in sample(
                [row for row in group if _may_connect(row, self.policy) == is_open], 4
            ):
                to = f"{row.callee}:{row.port}" + ("/udp" if row.protocol == UDP else "")
                done = self.site.attempt(
                    "explain", "-d", row.caller.domain, row.caller.name, "--to", to
                )
                assert (done.status, done.err) == (0 if is_open else 1, ""), f"{row}: {done.shown}"

    def check_unready_services(self) -> None:
        """Check that an unready service rejects connections at once, but instance names work."""
        cell = self.workloads["shop/web"].cell
        ports = [{"container_port": port} for port in (BOTH_PORT, _UNUSED_PORT)]
        failing = [{"tcp_check": {"port": _UNUSED_PORT}}]
        specs = {
            "starting": {"check_definition": {"checks": failing}, "start_timeout_ms": 3_600_000},
            "unready": {"check_definition": {"readiness_checks": failing}},
        }
        lrps = [
            Workload("shop", name, cell, spec=spec | {"ports": ports})
            for name, spec in specs.items()
        ]
        for (lrp, _), container in start_idle(self.site, lrps).items():
            self._servers.add(lrp.name, container.pid, PORTS)
        self.site.run("lrp", "run", "empty", "-d", "shop", "-n", "0", "-p", "8080", "--", "true")
        for caller in map(self.container, ("shop/worker", "shop/front")):
            for name in specs:
                expected = Answer(name, caller.address, b"?")
                until(
                    f"0.{name} answers",
                    lambda: _call(caller, f"0.{name}.internal", BOTH_PORT) == expected,  # noqa: B023
                    _APPLY_S,
                )
            until("the name resolves", lambda: probes.resolve_once(caller.pid, "empty"), _APPLY_S)  # noqa: B023
            for name in (*specs, "empty"):
                assert _call(caller, f"{name}.internal", BOTH_PORT) == REFUSED, name
            assert _call(caller, "web.internal", _UNUSED_PORT) == REFUSED

    @contextmanager
    def cutting_connections_to(self, domain: str, when: str) -> Iterator[None]:
        """Check that the block cuts the open connections that it forbids, and no others."""
        rows = [
            row
            for row in self.rows()
            if row.callee.domain == domain
            and row.port == BOTH_PORT
            and row.by in (VIRTUAL, CONTAINER, HOST_PORT)
            and _may_connect(row, self.policy)
        ]
        with self.connected(rows) as clients:
            yield
            self.check_soon(when)
            cut = {row: each for row, each in clients.items() if not _may_connect(row, self.policy)}
            assert cut
            give_up = time.monotonic() + _APPLY_S
            while still_open := _answering(cut):
                assert time.monotonic() < give_up, _report("connections must be cut", still_open)
            for row in clients.keys() - cut.keys():
                assert isinstance(probes.exchange(clients[row], _ANSWER_S), Answer), str(row)


def _answering(clients: dict[Row, socket.socket]) -> list[tuple[Row, str]]:
    """Send a request on all connections concurrently, and return those that get an answer."""
    with ThreadPoolExecutor(len(clients)) as pool:
        results = pool.map(lambda client: probes.exchange(client, _SILENCE_S), clients.values())
    pairs = zip(clients, results, strict=True)
    return [(row, "still open") for row, result in pairs if isinstance(result, Answer)]


def _call(caller: Container, name: str, port: int) -> Answer | str:
    address = probes.resolve_once(caller.pid, name)
    return probes.probe_once(caller.pid, TCP, address, port) if address else UNRESOLVED


def _dns_name(row: Row) -> str:
    name = f"{row.callee.name}.{row.callee.domain}.internal"
    return {NAME: name, INSTANCE_NAME: f"0.{name}", BARE_NAME: row.callee.name}.get(row.by, "")


def _report(when: str, wrong: Sequence[tuple[Row, str]]) -> str:
    """List the wrong rows, with one line for all ports that have the same error."""
    ports: dict[tuple[str, str], list[str]] = {}
    for row, error in wrong:
        pair, _, port = str(row).rpartition(", ")
        ports.setdefault((pair, error), []).append(port)
    lines = [f"{pair}, {' '.join(each)}: {error}" for (pair, error), each in ports.items()]
    return "\n".join([f"{when}: {len(wrong)} wrong rows", *lines[:60]])


@contextmanager
def reachability_table(site: SiteOnMachines) -> Iterator[ReachabilityTable]:
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))  # a socket for each row
    try:
        with probes.echo_servers() as servers:
            yield ReachabilityTable(site, servers)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def check_policies(table: ReachabilityTable) -> None:
    """Check the table under each kind of rule. Afterwards, shop is isolated and has allow rules."""
    by_default = Allow("blog", "shop", "web")
    table.allow(by_default)
    table.check_soon("the domains are new")
    table.disallow(by_default)
    for domain in ("shop", "blog", "news"):
        table.isolate(domain, is_on=False)
    table.check_soon("no domain is isolated")
    table.check_unready_services()
    exception = Allow("news", "shop", "db", TCP_PORT)
    with table.cutting_connections_to("shop", "news is confined"):
        table.allow(exception)
        table.confine("news")
    table.confine("news", is_on=False)
    table.disallow(exception)
    table.check_soon("news is no longer confined")
    with table.cutting_connections_to("shop", "shop is isolated"):
        table.isolate("shop")
    whole, one_port = Allow("blog", "shop"), Allow("news", "shop", port=UNDECLARED_PORT)
    table.allow(whole, one_port, Allow("shop", "blog", "editor", UNDECLARED_PORT))
    table.check_soon("a domain and a port are allowed")
    table.disallow(whole, one_port)
    table.allow(Allow("blog", "shop", "db"), Allow("news", "shop", "web", TCP_PORT))
    table.check_soon("a service and a port of a service are allowed")
    table.check_explain()


def check_outages(table: ReachabilityTable) -> None:
    """Check that the rules apply without agents and without the BBS. Then stop isolating shop."""
    site = table.site
    members = [node.id for node in site.site.nodes.values() if node.role == "bbs"]
    site.processes.kill(*site.cells)
    table.check_now("the agents are killed")
    site.processes.start(*site.cells)
    table.check_now("the agents have restarted")
    site.processes.kill(*members)
    table.check_now("the BBS is down")
    site.processes.start(*members)
    table.isolate("shop", is_on=False)
    table.check_soon("shop is no longer isolated")


def check_reachability(site: SiteOnMachines) -> None:
    with reachability_table(site) as table:
        check_policies(table)
        check_outages(table)
