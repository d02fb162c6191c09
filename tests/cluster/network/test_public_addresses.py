"""With default settings, nothing crosses the link between public addresses in plain text.

The addresses exist only in the tests' namespaces, which reach nothing else.
"""

import io
import subprocess
import tarfile
from contextlib import ExitStack

import pytest

from diegod.wireguard.link import IN_USERSPACE, TOOL
from diegod.world.background import find_program
from tests.cluster import probes
from tests.cluster.captured_packets import VXLAN_PORT, captured, udp_payloads
from tests.cluster.echo_service import PORT, echo_service
from tests.cluster.machines import PRIVATE_NETWORK, Machine, machines
from tests.cluster.probes import TCP, UDP, Answer
from tests.cluster.site_on_machines import site_on
from tests.cluster.waiting import until

pytestmark = [
    pytest.mark.root,
    pytest.mark.long,
    pytest.mark.timeout(300),
    pytest.mark.skipif(
        not (find_program(TOOL) and find_program(IN_USERSPACE)), reason="needs wireguard-go"
    ),
]

PUBLIC_NETWORK = "11.78.0"
WIREGUARD_PORT = 51820
CLOSED = f"udp dport {WIREGUARD_PORT}"
KINDS = ("cookie", "page", "query", "log", "exec", "volume", "image")
ROUTER = {"cell-1": {"cell": {"router": True}}}
SHOP = "mkdir /tmp/w; echo canary-$KIND >/tmp/w/index.html; exec httpd -f -p 8080 -h /tmp/w"


def leaks(packets):
    return [kind for kind in KINDS if any(f"canary-{kind}".encode() in each for each in packets)]


def start_shop(site):
    """Run a routed service on the second machine only."""
    site.run("volume", "create", "shop", "--size", "8", "--cell", "cell-2")
    words = (
        "--mount",
        "source=shop,target=/data",
        "-p",
        "8080",
        "--check",
        "tcp:8080",
        "--route",
        "shop.test",
    )
    site.run("lrp", "run", "shop", *words, "-e", "KIND=page", "--", "sh", "-c", SHOP)


def visit(site):
    """Send a request to the router on the first machine."""
    first = site.machines[0]
    headers = ("-H", "Host: shop.test", "-H", "Cookie: canary-cookie")
    command = [*first.inside, "curl", "-s", "-m", "2", "--noproxy", "*", *headers, first.address]
    return subprocess.run(command, capture_output=True, text=True).stdout


def query(echo, cell, to_cell, timeout_s=5):
    """Return the cells that answer, at the container's address and at the service's."""
    addresses = [echo.instances[to_cell].address, *[echo.address] * 6]
    answers = [
        probes.probe_once(echo.clients[cell].pid, kind, each, PORT, timeout_s, b"canary-query")
        for kind in (TCP, UDP)
        for each in addresses
    ]
    return {each.server for each in answers if isinstance(each, Answer)}


def copy_volume_and_image(site):
    mount = ("--mount", "source=rows,target=/data")
    site.run("volume", "create", "rows", "--size", "8")
    site.run("task", "run", "--rm", "--on", "cell-1", *mount, "--", "sh", "-c",
             "echo canary-volume >/data/rows")  # fmt: skip
    site.run("volume", "move", "-y", "rows", "cell-2")
    read = site.run("task", "run", "--rm", "--on", "cell-2", *mount, "--", "cat", "/data/rows")
    assert read == "canary-volume\n"
    with tarfile.open(archive := site.site.folder / "root.tar", "w") as root:
        root.addfile(tarfile.TarInfo("canary-image"), io.BytesIO())
    site.run("image", "import", str(archive), "--name", "plain:1", "--wait")


@pytest.mark.ci
def test_a_capture_has_no_canary_even_while_the_port_is_closed(terminal):
    with ExitStack() as stack:
        first, second = made = stack.enter_context(machines(2, PUBLIC_NETWORK))
        with captured(second) as packets:
            with first.dropping(CLOSED), second.dropping(CLOSED):
                site = stack.enter_context(site_on(terminal, made, ROUTER))
                echo = stack.enter_context(echo_service(site))
                start_shop(site)
                until("status names the port", lambda: "51820" in site.attempt("status").out, 40)
                assert site.attempt("status", "--check").status == 1
                assert "canary-page" not in visit(site)
                assert query(echo, "cell-1", "cell-2", 0.3) == {"cell-1"}
                refused = site.attempt("config", "set", "network.mesh", "wireguard")
                assert (refused.status, site.records("config", "get", "network.mesh")) == (1, [])

            echo.await_routed()
            until("the route", lambda: visit(site) == "canary-page\n", 30)
            assert "cell-2" in query(echo, "cell-1", "cell-2")
            logged = site.run("task", "run", "--on", "cell-2", "--", "echo", "canary-log")
            assert logged == "canary-log\n"
            assert site.run("exec", "shop", "--", "echo", "canary-exec") == "canary-exec\n"
            copy_volume_and_image(site)
        assert udp_payloads(packets, WIREGUARD_PORT)
        assert leaks(packets) == []
        until("health", lambda: site.attempt("status", "--check").status == 0, 30)

        site.run("config", "set", "network.mesh", "off")
        with captured(second) as packets:
            until("the route", lambda: visit(site) == "canary-page\n", 30)
            until("plain text", lambda: query(echo, "cell-1", "cell-2", 0.3) >= {"cell-2"}, 30)
        assert leaks(packets) == ["cookie", "page", "query"]  # so the capture can detect them
        until("health", lambda: site.attempt("status", "--check").status == 0, 30)


def test_only_the_pairs_with_a_public_address_use_wireguard(terminal):
    with machines(3) as (first, second, third):
        public = Machine(third.pid, f"{PUBLIC_NETWORK}.3")
        public.run("ip", "address", "flush", "dev", "eth0")
        public.run("ip", "address", "add", f"{public.address}/24", "dev", "eth0")
        public.run("ip", "route", "add", f"{PRIVATE_NETWORK}.0/24", "dev", "eth0")
        for each in (first, second):
            each.run("ip", "route", "add", f"{PUBLIC_NETWORK}.0/24", "dev", "eth0")
        with (
            captured(public) as outside,
            site_on(terminal, [first, second, public]) as site,
            echo_service(site) as echo,
        ):
            echo.await_routed()
            assert "cell-1" in query(echo, "cell-3", "cell-1")
            assert "cell-3" in query(echo, "cell-2", "cell-3")
            with captured(second) as inside:
                assert "cell-2" in query(echo, "cell-1", "cell-2")
            echo.check_large_transfers("cell-1", "cell-3")
            until("health", lambda: site.attempt("status", "--check").status == 0, 30)

            site.processes.stop("cell-3")
            site.run("machine", "rm", "-y", "cell-3")
            peers = ("wg", "show", "all", "peers")
            until("its key is gone", lambda: len(first.run(*peers).splitlines()) == 1, 30)
    assert leaks(udp_payloads(inside, VXLAN_PORT)) == ["query"]
    assert leaks(outside) == []
