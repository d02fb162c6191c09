"""Who has a port, told to a person who wanted it."""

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
def test_a_port_that_somebody_has_is_not_free(
    monkeypatch: pytest.MonkeyPatch, kind: socket.SocketKind
) -> None:
    with socket.socket(socket.AF_INET, kind) as other:
        other.bind((HOST, free_ports(1)[0]))
        theirs = other.getsockname()[1]
        monkeypatch.setattr(ports, "_FOR_ANYBODY", range(theirs, theirs + 1))
        with pytest.raises(OSError, match="free ports"):
            free_ports(1)


def test_a_port_whose_connection_has_just_ended_is_not_free(monkeypatch) -> None:
    [port] = free_ports(1)
    with socket.create_server((HOST, port)) as server, socket.create_connection((HOST, port)):
        server.accept()[0].close()
    monkeypatch.setattr(ports, "_FOR_ANYBODY", range(port, port + 1))
    with pytest.raises(OSError, match="free ports"):
        free_ports(1)


def test_another_process_does_not_get_a_port_that_nobody_listens_on_yet() -> None:
    [port] = free_ports(1)
    asks = (
        "import itertools; from diegod.process import ports;"
        f"ports._turns = itertools.count({ports._FOR_ANYBODY.index(port)});"
        "print(*ports.free_ports(1))"
    )
    assert int(subprocess.check_output([sys.executable, "-c", asks])) != port


@pytest.mark.root
def test_a_claim_in_another_network_namespace_does_not_count(monkeypatch) -> None:
    monkeypatch.setattr(ports, "_turns", itertools.count())
    with new_namespace() as first, new_namespace() as second:
        with first.entered():
            free_ports(1)
        with second.entered():
            test_another_process_does_not_get_a_port_that_nobody_listens_on_yet()


def test_the_holder_is_named() -> None:
    with socket.socket() as listener:
        listener.bind((HOST, 0))
        listener.listen()
        port = listener.getsockname()[1]
        me = Path("/proc/self/comm").read_text().strip()
        assert unusable(HOST, port).message == (
            f"port {port} is in use by pid {os.getpid()} ({me}). "
            "Stop that process, or choose another port."
        )


def test_who_can_not_be_found_is_left_out() -> None:
    """Bound, and nobody listens: no table of the kernel says whose it is."""
    with socket.socket() as bound:
        bound.bind((HOST, 0))
        port = bound.getsockname()[1]
        assert unusable(HOST, port).message == (
            f"port {port} is in use. Stop that process, or choose another port."
        )


def test_an_address_of_another_machine_is_called_so() -> None:
    message = unusable("192.0.2.1", 1801).message
    assert message == "this machine has no address 192.0.2.1. Correct [node] bind."


def test_a_name_that_is_no_address_is_shown() -> None:
    message = unusable("no-such-host.invalid", 1801).message
    assert message.startswith("cannot listen on no-such-host.invalid:1801 (")


@pytest.mark.parametrize("system_tells", [True, False])
def test_who_listens_is_seen_on_each_kind_of_address(
    monkeypatch: pytest.MonkeyPatch, system_tells: bool
) -> None:
    if not system_tells:  # a kernel without sock_diag: its tables have the same
        monkeypatch.setattr(ports, "listening_ports", lambda: None)
    with socket.socket() as four, socket.socket(socket.AF_INET6) as six, socket.socket() as bound:
        for each, host in ((four, HOST), (six, "::1"), (bound, HOST)):
            each.bind((host, 0))
        four.listen()
        six.listen()
        listening = {four.getsockname()[1], six.getsockname()[1]}
        mine = {*listening, bound.getsockname()[1]}
        found = ports.listened_to(range(1, 65_536))
    assert found & mine == listening
