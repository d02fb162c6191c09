"""Faults between machines: a dead machine or agent, a closed port, public addresses, a low MTU."""

import os
import re
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from ipaddress import ip_network

import pytest

from tests.cluster import probes
from tests.cluster.captured_packets import VXLAN_PORT, captured, udp_payloads
from tests.cluster.echo_service import PORT, EchoService, echo_service
from tests.cluster.idle_workloads import Workload, start_idle
from tests.cluster.machines import machines
from tests.cluster.probes import TCP, UDP, Answer
from tests.cluster.site_on_machines import site_on, site_on_machines
from tests.cluster.terminal import Terminal
from tests.cluster.waiting import is_alive, until

pytestmark = [pytest.mark.long, pytest.mark.root, pytest.mark.timeout(240)]

#: The guaranteed limit is 2 s, which `make bench ARGS=rotation` measures. A lease lasts 10 s.
_EVICTED_WITHIN_S = 6.0
#: The kernel repeats a SYN after 1 s, so a faster connection was answered at its first attempt.
_FIRST_SYN_S = 0.9
#: These addresses are public, but the test's machines have no connection to any other network.
_PUBLIC_NETWORK = "11.78.0"


@pytest.fixture
def echo(terminal: Terminal) -> Iterator[EchoService]:
    with site_on_machines(terminal, 3) as site, echo_service(site) as service:
        service.await_routed()
        yield service


def test_a_dead_agent_evicts_nothing_and_a_dead_machine_is_evicted(echo: EchoService) -> None:
    site, survivors = echo.site, {"cell-1", "cell-2"}
    site.processes.kill("cell-3")
    end = time.monotonic() + 4
    while time.monotonic() < end:
        assert echo.servers_seen("cell-1") == {*survivors, "cell-3"}
    site.processes.start("cell-3")

    with ExitStack() as stack, ThreadPoolExecutor(1) as pool:
        flow, stream = (
            stack.enter_context(echo.connect("cell-1", p, "cell-3")) for p in (UDP, TCP)
        )
        site.machine_of("cell-3").run("ip", "link", "set", "eth0", "down")
        lost_at = time.monotonic()
        # A third of these send their first SYN to the dead machine.
        unanswered = pool.submit(echo.servers_seen, "cell-1", timeout_s=20)
        until("the UDP flow moves", lambda: isinstance(probes.exchange(flow, 0.1), Answer))
        for cell in survivors:
            while (seen := echo.servers_seen(cell, timeout_s=_FIRST_SYN_S)) != survivors:
                assert time.monotonic() - lost_at < _EVICTED_WITHIN_S, f"{cell} sees {seen}"
        assert time.monotonic() - lost_at < _EVICTED_WITHIN_S
        assert unanswered.result() == survivors

        site.machine_of("cell-3").run("ip", "link", "set", "eth0", "up")
        until("cell-3 is back", lambda: echo.servers_seen("cell-1") == {*survivors, "cell-3"}, 30)
        answer = probes.exchange(stream, 20)
        assert isinstance(answer, Answer), "an established connection survives a short outage"


def test_sockets_that_were_used_without_the_rules_recover(terminal: Terminal) -> None:
    """conntrack keeps a flow untranslated for as long as its socket sends, as nginx's does."""
    with site_on_machines(terminal, 1) as site, echo_service(site) as echo:
        [machine], pid = site.machines, echo.clients["cell-1"].pid
        tables = machine.run("nft", "list", "tables", "inet").split()
        [table] = [each for each in tables if each.startswith("diegod_net_")]
        with probes.dns_socket(pid) as resolver, probes.new_socket(pid, UDP) as flow:
            flow.connect((echo.address, PORT))
            os.kill(site.processes.pid("cell-1"), signal.SIGSTOP)
            try:
                machine.run("nft", "delete", "table", "inet", table)
                assert not probes.query_once(resolver, "echo")
                assert not isinstance(probes.exchange(flow, 0.3), Answer)
            finally:
                os.kill(site.processes.pid("cell-1"), signal.SIGCONT)
            until("names resolve", lambda: probes.query_once(resolver, "echo") == echo.address, 20)
            until("the service answers", lambda: isinstance(probes.exchange(flow, 1), Answer), 20)


def test_declared_ports_work_while_the_vxlan_port_is_closed(echo: EchoService) -> None:
    site = echo.site
    first, _, third = site.machines
    with third.dropping(f"ip saddr {first.address} udp dport {VXLAN_PORT}"):
        echo.await_all_instances(TCP, UDP)
        assert not echo.is_routed("cell-1", "cell-3")
        assert echo.is_routed("cell-1", "cell-2")
        assert echo.is_routed("cell-2", "cell-3")
        for command in ("status", "doctor"):
            report = until(command, lambda c=command: _lines(echo, c, "cell-1", "cell-3"), 30)
            assert str(VXLAN_PORT) in report
            assert "cell-2" not in report
    echo.await_routed()
    until("the problem is gone", lambda: not _lines(echo, "status", str(VXLAN_PORT)), 30)


def test_public_addresses_need_consent_and_the_mtu_follows_the_host(terminal: Terminal) -> None:
    with ExitStack() as stack:
        made = stack.enter_context(machines(2, _PUBLIC_NETWORK))
        for machine in made:
            machine.run("ip", "link", "set", "eth0", "mtu", "1400")
        with captured(made[1]) as packets:
            plain = {cell: {"network": {"mesh": "off"}} for cell in ("cell-1", "cell-2")}
            site = stack.enter_context(site_on(terminal, made, plain))
            echo = stack.enter_context(echo_service(site))
            until("status", lambda: _lines(echo, "status", "vxlan_over_public"), 30)
            consent = {"network": {"vxlan_over_public": True}}
            site.restart("cell-1", consent)  # the consent of one machine is not enough
            echo.await_all_instances(TCP, UDP)
            assert not echo.is_routed("cell-1", "cell-2")
            assert not echo.is_routed("cell-2", "cell-1")
        assert packets
        assert not udp_payloads(packets, VXLAN_PORT)

        site.restart("cell-2", consent)
        echo.await_routed()
        until("the problem is gone", lambda: not _lines(echo, "status", "vxlan_over_public"), 30)
        assert max(map(echo.mtu, site.cells)) <= 1400
        echo.check_large_transfers("cell-1", "cell-2")


def test_a_cell_leaves_the_host_network_of_a_peer_once_it_is_empty(terminal: Terminal) -> None:
    with site_on_machines(terminal, 2) as site:

        def subnet() -> str:
            return re.findall(r"(\S+) \(runc\)", site.run("cell", "show", "cell-1"))[0]

        def cover_subnet() -> str:
            old = subnet()
            wider = str(ip_network(old).supernet())
            site.machine_of("cell-2").run("ip", "route", "add", wider, "dev", "eth0")
            return old

        start_idle(site, [Workload("default", "web", "cell-1")])
        first = cover_subnet()
        until("the advice", lambda: "cell drain cell-1" in site.attempt("status").out, 60)
        assert subnet() == first
        site.run("lrp", "rm", "-y", "web")
        until("the emptied cell has moved", lambda: subnet() != first, 60)
        until("no overlap remains", lambda: "cannot reach" not in site.attempt("status").out, 60)
        second = cover_subnet()
        until("the empty cell has moved", lambda: subnet() != second, 60)


def test_an_address_is_not_reused_while_a_cell_may_still_route_to_it(terminal: Terminal) -> None:
    small = {"cell-2": {"backends.runc": {"subnet": "10.99.0.0/28", "spare_networks": 1}}}
    with machines(2) as made, site_on(terminal, made, small) as site:
        web, client = Workload("default", "web", "cell-2"), Workload("default", "client", "cell-1")
        started = start_idle(site, [web, client])
        held, client_pid = started[web, "cell-2"], started[client, "cell-1"].pid
        until("cell-1 knows web", lambda: probes.resolve_once(client_pid, "0.web.internal"))

        def next_address() -> str:
            words = ("--rm", "-d", "other", "--on", "cell-2")
            return site.run("task", "run", *words, "--", "hostname", "-i").strip()

        site.processes.kill("cell-1")
        site.run("lrp", "rm", "-y", "--detach", "web")
        until("the instance has stopped", lambda: not is_alive(held.pid), 30)
        # Longer than a lease, and than the time for which every released address is held.
        end, used = time.monotonic() + 20, []
        while time.monotonic() < end or len(used) < 20:
            used.append(next_address())
        assert all(address.startswith("10.99.0.") for address in used)
        assert held.address not in used
        site.processes.start("cell-1")
        until("the address is used again", lambda: next_address() == held.address, 90)


def _lines(echo: EchoService, command: str, *words: str) -> str:
    """Return the lines of the command's output that contain all of these words."""
    lines = echo.site.attempt(command).out.splitlines()
    return "\n".join(line for line in lines if all(word in line for word in words))
