"""Finding free ports, and the errors for ports that cannot be used."""

import itertools
import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from diegod.process import ports
from diegod.process.ports import free_ports, unusable
from tests.namespaces import new_namespace

HOST = "127.0.0.1"


def test_free_ports_are_free_and_different() -> None:
    ports = free_ports(20)
    assert len({*ports, *free_ports(20)}) == 40
    with socket.socket() as listener:
        listener.bind((HOST, ports[0]))


@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM])
def test_bound_port_is_not_free(monkeypatch: pytest.MonkeyPatch, kind: socket.SocketKind) -> None:
    with socket.socket(socket.AF_INET, kind) as other:
        other.bind((HOST, free_ports(1)[0]))
        theirs = other.getsockname()[1]
        monkeypatch.setattr(ports, "_PORT_RANGE", range(theirs, theirs + 1))
        with pytest.raises(OSError, match="free ports"):
            free_ports(1)


def test_port_in_time_wait_is_not_free(monkeypatch) -> None:
    [port] = free_ports(1)
    with socket.create_server((HOST, port)) as server, socket.create_connection((HOST, port)):
        server.accept()[0].close()
    monkeypatch.setattr(ports, "_PORT_RANGE", range(port, port + 1))
    with pytest.raises(OSError, match="free ports"):
        free_ports(1)


def test_free_ports_does_not_return_the_same_port_to_another_process() -> None:
    [port] = free_ports(1)
    script = (
        "import itertools; from diegod.process import ports;"
        f"ports._next_index = itertools.count({ports._PORT_RANGE.index(port)});"
        "print(*ports.free_ports(1))"
    )
    assert int(subprocess.check_output([sys.executable, "-c", script])) != port


@pytest.mark.root
def test_port_reservations_are_separate_for_each_network_namespace(monkeypatch) -> None:
    monkeypatch.setattr(ports, "_next_index", itertools.count())
    with new_namespace() as first, new_namespace() as second:
        with first.entered():
            free_ports(1)
        with second.entered():
            test_free_ports_does_not_return_the_same_port_to_another_process()


def test_port_in_use_error_names_the_listening_process() -> None:
    with socket.socket() as listener:
        listener.bind((HOST, 0))
        listener.listen()
        port = listener.getsockname()[1]
        me = Path("/proc/self/comm").read_text().strip()
        assert unusable(HOST, port).message == (
            f"port {port} is in use by pid {os.getpid()} ({me}). "
            "Stop that process, or choose another port."
        )


def test_port_in_use_error_omits_an_unknown_process() -> None:
    """The port is bound but not listening, so the kernel's tables do not list it."""
    with socket.socket() as bound:
        bound.bind((HOST, 0))
        port = bound.getsockname()[1]
        assert unusable(HOST, port).message == (
            f"port {port} is in use. Stop that process, or choose another port."
        )


def test_bind_error_reports_a_nonlocal_address() -> None:
    message = unusable("192.0.2.1", 1801).message
    assert message == "this machine has no address 192.0.2.1. Correct [node] bind."


def test_bind_error_shows_an_unresolvable_host_name() -> None:
    message = unusable("no such host", 1801).message  # the spaces prevent a DNS query
    assert message.startswith("cannot listen on no such host:1801 (")


@pytest.mark.parametrize("has_sock_diag", [True, False])
def test_listening_ports_include_ipv4_and_ipv6(
    monkeypatch: pytest.MonkeyPatch, has_sock_diag: bool
) -> None:
    if not has_sock_diag:  # fall back to /proc/net/tcp
        monkeypatch.setattr(ports, "listening_ports", lambda: None)
    with socket.socket() as four, socket.socket(socket.AF_INET6) as six, socket.socket() as bound:
        for each, host in ((four, HOST), (six, "::1"), (bound, HOST)):
            each.bind((host, 0))
        four.listen()
        six.listen()
        listening = {four.getsockname()[1], six.getsockname()[1]}
        mine = {*listening, bound.getsockname()[1]}
        found = ports.listening_ports_in(range(1, 65_536))
    assert found & mine == listening
