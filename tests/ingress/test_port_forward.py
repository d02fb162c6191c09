"""`diegod port-forward` to real applications in runc containers, and across a leader election."""

import json
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import pytest

from diegod.process.ports import free_ports
from tests.cluster.dev import add_operator, dev_cluster
from tests.cluster.terminal import Terminal, new_terminal
from tests.cluster.waiting import until
from tests.ingress.commands import Background, in_background
from tests.ingress.image import COMMANDS
from tests.ingress.site import IMAGE, Site

pytestmark = pytest.mark.timeout(600)


@contextmanager
def forwarding(terminal: Terminal, ref: str, *ports: int) -> Iterator[tuple[Background, list[int]]]:
    """Run `diegod port-forward`. Yield the command, and the local port for each remote port."""
    pairs = (f"0:{port}" for port in ports)
    arguments = ("port-forward", ref, *pairs, "--address", "127.0.0.1", "-o", "json")
    with in_background(terminal, *arguments) as command:
        until(
            "the listeners", lambda: len(command.lines) == len(ports) or command.process.poll(), 60
        )
        assert command.process.poll() is None, command.errors
        yield command, [json.loads(line)["local_port"] for line in command.lines]


def described(port: int, body: bytes | None = None) -> Any:
    """Return the application's description of a request, or None if the connection fails."""
    with closing(HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
        try:
            connection.request("POST" if body else "GET", "/", body)
            return json.loads(connection.getresponse().read())
        except ConnectionError:
            return None


def test_an_undeclared_loopback_port_is_reached_across_an_update(site: Site) -> None:
    site.started.append("inner")
    site.run(
        *("lrp", "run", "inner", "--image", IMAGE, "-n", "2", "-m", "256"),
        *("--min-healthy", "200ms", "-e", "ADDRESS=127.0.0.1", "--", *COMMANDS["express"]),
    )
    with forwarding(site.dev.terminal, "inner/1", 8080, 9) as (command, (port, closed)):
        assert until("Express", lambda: described(port), 60)["index"] == 1
        sizes = [20_000_000, *range(1, 20)]
        with ThreadPoolExecutor(len(sizes)) as pool:
            replies = pool.map(lambda size: described(port, bytes(size)), sizes)
            assert [reply["body_bytes"] for reply in replies] == sizes
        assert described(closed) is None
        assert "port 9 failed: inner/1: nothing in the container listens" in command.errors
        site.run("lrp", "update", "inner", "-e", "VERSION=2")
        until("the replacement", lambda: (described(port) or {}).get("version") == "2", 60)
        site.run("lrp", "rm", "inner")
        described(port)
        assert command.process.wait(60) == 3


def test_a_container_in_the_hosts_network_exposes_only_its_own_ports(site: Site) -> None:
    [own] = free_ports(1)
    server = ("gunicorn", "--chdir", "/app", "--bind", f"127.0.0.1:{own}", "django_site")
    site.started.append("on-host")
    cells = ("--cell", "cell-1", "--cell", "cell-2")
    site.run("config", "set", "grants", "--domain", "default", *cells, "host-network")
    site.run("lrp", "run", "on-host", "--image", IMAGE, "--network", "host", "--", *server)
    with (
        socket.create_server(("127.0.0.1", 0)) as other,
        forwarding(site.dev.terminal, "on-host", own, other.getsockname()[1]) as (_, ports),
    ):
        assert until("Django", lambda: described(ports[0]), 60)["path"] == "/"
        assert described(ports[1]) is None
        other.setblocking(False)
        with pytest.raises(BlockingIOError):
            other.accept()


def test_only_an_operator_of_the_domain_forwards_and_is_audited(site: Site) -> None:
    site.start("guarded", "express")
    stranger = add_operator(site.dev, "stranger", "other")
    assert stranger.run("port-forward", "guarded", "0:8080", "-d", "default").status == 4
    operator = add_operator(site.dev, "operator", "default")
    with (
        forwarding(operator, "guarded", 8080) as (command, [port]),
        socket.create_connection(("127.0.0.1", port), 120) as open_connection,
    ):
        open_connection.sendall(b"GET /events HTTP/1.1\r\nHost: a\r\n\r\n")
        assert open_connection.recv(12) == b"HTTP/1.1 200"
        site.run("user", "add", "operator", "--role", "reader", "--domain", "default")
        assert command.process.wait(90) == 4
        with pytest.raises(ConnectionResetError):
            open_connection.makefile("rb").read()
    assert operator.run("port-forward", "guarded", "0:8080").status == 4
    entries = site.run("audit", "--user", "operator", "-o", "json").records
    assert [(each["command"], each["names"], each["cause"]) for each in entries] == [
        ("port_forward", ["guarded/0"], "port 8080")
    ]


def test_a_connection_to_a_task_survives_the_loss_of_each_member(tmp_path: Path) -> None:
    [remote] = free_ports(1)
    echo = (
        f"import socket; s = socket.create_server(('127.0.0.1', {remote}));"
        "print('up', flush=True); c = s.accept()[0];"
        "[c.sendall(data) for data in iter(lambda: c.recv(99), b'')]"
    )
    with dev_cluster(new_terminal(tmp_path), "exec", "--members", "3", "--cells", "1") as dev:
        dev.run(
            "task", "run", "--detach", "--name", "echo", "--", "python3", "-c", echo
        ).succeeded()
        until("the server", lambda: "up" in dev.run("logs", "echo").out, 60)
        with (
            forwarding(dev.terminal, "echo", remote) as (_, [port]),
            socket.create_connection(("127.0.0.1", port), 120) as connection,
        ):
            for member in [name for name, part in dev.parts().items() if part["role"] == "bbs"]:
                connection.sendall(b"a")
                assert connection.recv(1) == b"a"
                dev.run("dev", "kill", member).succeeded()
                connection.sendall(b"b")
                assert connection.recv(1) == b"b"
                dev.run("dev", "start", member).succeeded()
            until("the access log", lambda: dev.run("route", "logs").status == 0, 60)
