"""Switching container traffic to WireGuard loses no request, and leaves nothing unencrypted."""

import time

import pytest

from diegod.wireguard.link import IN_USERSPACE, TOOL
from diegod.world.background import find_program
from tests.cluster import probes
from tests.cluster.captured_packets import VXLAN_PORT, captured, udp_payloads
from tests.cluster.echo_service import PORT, EchoService, echo_service
from tests.cluster.probes import TCP, UDP, Answer
from tests.cluster.served import PAGE
from tests.cluster.site_on_machines import HOST_PORTS, SiteOnMachines, site_on_machines
from tests.cluster.steady_asking import asked_all_the_time, in_container
from tests.cluster.terminal import Terminal
from tests.cluster.waiting import until

pytestmark = [
    pytest.mark.root,
    pytest.mark.long,
    pytest.mark.skipif(
        not (find_program(TOOL) and find_program(IN_USERSPACE)), reason="needs wireguard-go"
    ),
]

_WIREGUARD_PORT = 51820
_SECRET = b"this text must not be on the wire"


@pytest.mark.timeout(240)
def test_a_running_cluster_changes_to_wireguard(terminal: Terminal) -> None:
    with site_on_machines(terminal, 2) as site, echo_service(site) as echo:
        words = ("-n", "2", "-p", "8080", "--check", "tcp:8080", "--min-healthy", "100ms")
        site.run("lrp", "run", "web", *words, "--", "sh", "-c", PAGE)
        echo.await_routed()
        assert _is_plain(echo)
        client = in_container(echo.clients["cell-1"].pid, site.site.folder)
        moments = {}
        with asked_all_the_time("web.internal:8080", client) as asked:
            moments["offered"] = time.time()
            _set_mesh(site, "offered")
            until("the traffic is encrypted", lambda: not _is_plain(echo), 30)
            moments["wireguard"] = time.time()
            _set_mesh(site, "wireguard")
            echo.await_routed()
        assert not asked.lost, asked.told(moments)
        assert asked.answered > 100

        first, second = site.machines
        others = (f"tcp dport {HOST_PORTS}", f"udp dport {{ {HOST_PORTS}, {VXLAN_PORT} }}")
        with first.dropping(*others), second.dropping(*others):
            echo.await_routed()
            echo.check_large_transfers("cell-1", "cell-2")
        assert not _is_plain(echo)
        _check_no_fallback(echo)
        echo.await_routed()


def _set_mesh(site: SiteOnMachines, mesh: str) -> None:
    for cell in site.cells:
        site.restart(cell, {"network": {"mesh": mesh}})


def _send_secret(echo: EchoService, timeout_s: float) -> set[str]:
    """Send the text to the other cell by each kind of address. Return the cells that answered."""
    pid = echo.clients["cell-1"].pid
    names = (probes.resolve_once(pid, f"{index}.echo.internal") for index in range(2))
    addresses = [echo.instances["cell-2"].address, *filter(None, names), *[echo.address] * 8]
    answers = [
        probes.probe_once(pid, protocol, address, PORT, timeout_s, _SECRET)
        for protocol in (TCP, UDP)
        for address in addresses
    ]
    return {answer.server for answer in answers if isinstance(answer, Answer)}


def _is_plain(echo: EchoService) -> bool:
    with captured(echo.site.machines[1]) as packets:
        assert "cell-2" in _send_secret(echo, timeout_s=5)
    return any(_SECRET in packet for packet in packets)


def _check_no_fallback(echo: EchoService) -> None:
    """Check that a closed WireGuard port cuts off the other cell, and that `status` shows why."""
    site, closed = echo.site, f"udp dport {_WIREGUARD_PORT}"
    first, second = site.machines
    with first.dropping(closed), second.dropping(closed), captured(second) as packets:
        until("cell-2 is evicted", lambda: echo.servers_seen("cell-1", TCP, 0.5) == {"cell-1"})
        until(
            "status names the port", lambda: str(_WIREGUARD_PORT) in site.attempt("status").out, 30
        )
        assert _send_secret(echo, timeout_s=0.3) == {"cell-1"}
    assert udp_payloads(packets, _WIREGUARD_PORT)
    assert not udp_payloads(packets, VXLAN_PORT)
    assert not any(_SECRET in packet for packet in packets)
