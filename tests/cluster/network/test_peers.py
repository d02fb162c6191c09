"""Clustered software gets DNS names from startup, real addresses and unproxied connections."""

import re
import socket
from functools import partial
from itertools import permutations
from typing import Any

import pytest

from tests.cluster import probes
from tests.cluster.roles import sweep
from tests.cluster.site_on_machines import SiteOnMachines, site_on_machines
from tests.cluster.terminal import Terminal
from tests.cluster.waiting import until

pytestmark = [pytest.mark.long, pytest.mark.root]

#: An instance is healthy only once it has reached the next one by name, so none can be healthy
#: before a name has worked for an instance that is not. Only instance 0 is ready.
_PEERS = """
kind: lrp
process_guid: peer
instances: 3
rootfs: preloaded:busybox
action: {run: {path: httpd, args: [-f, -p, "8080", -h, /etc]}}
stop_signal: KILL
drain_ms: 0
check_definition:
  checks:
    - command_check:
        path: sh
        args: [-c, "wget -qO- $(((INSTANCE_INDEX + 1) % 3)).peer.internal:8080/hosts"]
      timeout_ms: 5000
  readiness_checks:
    - command_check: {path: sh, args: [-c, "test $INSTANCE_INDEX = 0 -a ! -e /tmp/demoted"]}
      interval_ms: 500
update: {allow_standbys: true, min_healthy_ms: 0, max_in_flight: 3}
"""
_ECHO_PORT, _HALF_PORT = 9000, 9001


@pytest.mark.timeout(240)
def test_a_primary_with_standbys_forms_by_name_and_is_updated(terminal: Terminal) -> None:
    with site_on_machines(terminal, 2) as site:
        (terminal.home / "peers.yaml").write_text(_PEERS)
        applied = site.attempt("apply", "peers.yaml")
        assert (applied.status, "3 of 3, 1 ready" in applied.shown) == (0, True), applied.shown
        rows = site.records("lrp", "ps", "peer")
        assert len({row["cell_id"] for row in rows}) == 2  # so two of them share a cell
        pids = {row.get("index", 0): site.process_of(row) for row in rows}
        _check_caller_addresses(pids)
        for row in rows:
            if index := row.get("index", 0):
                _check_half_close(site, row["cell_id"], pids[index], pids[0])

        site.run("lrp", "update", "peer", "-e", "VERSION=2")
        updated = sorted(site.records("lrp", "ps", "peer"), key=lambda row: row.get("index", 0))
        new = [row for row in updated if row["instance_guid"] not in str(rows)]
        assert [row.get("routable", False) for row in new] == [True, False, False]
        assert max(new, key=lambda row: row["since"]) is new[0]
        _check_no_fallback_to_a_standby(site, site.process_of(new[1]))
        _check_names_after_a_reboot(site)


def _check_no_fallback_to_a_standby(site: SiteOnMachines, standby: int) -> None:
    """Check that the service name never falls back to a standby.

    A PostgreSQL standby that reached itself would replicate from itself, and never retry.
    """
    site.run("exec", "peer/0", "--", "touch", "/tmp/demoted")
    address = probes.resolve_once(standby, "peer.internal")
    until(
        "the service rejects its own standby",
        lambda: probes.probe_once(standby, probes.TCP, address, 8080, 1.0) == probes.REFUSED,
        within_s=30,
    )


def _check_names_after_a_reboot(site: SiteOnMachines) -> None:
    """Check the names after a reboot, when a cell starts instances during its network setup."""

    def running() -> dict[str, dict[str, Any]]:
        rows = site.records("lrp", "ps", "peer")
        on_cell = (row for row in rows if row.get("cell_id") == "cell-2")
        return {row["instance_guid"]: row for row in on_cell if row["state"] == "RUNNING"}

    site.run("cell", "cordon", "cell-1")
    before = running().keys()
    site.processes.kill("cell-2")
    sweep(site.site.terminal, site.site.nodes["cell-2"])
    site.processes.start("cell-2")
    until("a new instance has reached its peer by name", lambda: running().keys() - before, 50)


def _check_caller_addresses(pids: dict[int, int]) -> None:
    calls = [(caller, f"{to}.peer.internal", to) for caller, to in permutations(pids, 2)]
    calls += [(caller, "peer.internal", 0) for caller in (1, 2)]
    with probes.echo_servers() as servers:
        for index, pid in pids.items():
            servers.add(str(index), pid, [_ECHO_PORT])
        for caller, name, to in calls:
            pid = pids[caller]
            address = probes.resolve_once(pid, name)
            expected = probes.Answer(str(to), probes.own_address(pid), b"?")
            for protocol in (probes.TCP, probes.UDP):
                what = f"{name} answers {caller} by {protocol}"
                answer = until(what, partial(_answer, pid, protocol, address), within_s=30)
                assert answer == expected, (caller, name, protocol)


def _answer(pid: int, protocol: str, address: str) -> probes.Answer | None:
    """Probe an instance, and return its response or None.

    A cell rejects connections until its service feed has delivered the instance's state.
    """
    result = probes.probe_once(pid, protocol, address, _ECHO_PORT)
    return result if isinstance(result, probes.Answer) else None


def _check_half_close(site: SiteOnMachines, cell_id: str, caller: int, primary: int) -> None:
    """Check a half-closed connection. Only the caller's cell tracks it, for an hour."""
    with (
        probes.new_socket(primary, probes.TCP) as listener,
        probes.new_socket(caller, probes.TCP) as client,
    ):
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(("", _HALF_PORT))
        listener.listen()
        listener.settimeout(10)
        client.settimeout(10)
        client.connect((probes.resolve_once(caller, "peer.internal"), _HALF_PORT))
        client.sendall(b"job")
        client.shutdown(socket.SHUT_WR)
        server, peer = listener.accept()
        with server, server.makefile("rb") as request:
            server.settimeout(10)
            assert (peer, request.read()) == (client.getsockname(), b"job")
            server.sendall(b"a")  # acknowledges the FIN
            assert client.recv(1) == b"a"
            selection = ("-p", "tcp", "--src", peer[0], "--sport", str(peer[1]))
            entry = site.machine_of(cell_id).run("conntrack", "-L", *selection)
            [seconds_left] = re.findall(r"(\d+) CLOSE_WAIT", entry)
            assert int(seconds_left) > 3500
            server.sendall(b"b")
            assert client.recv(1) == b"b"
