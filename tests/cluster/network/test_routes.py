"""External requests pass through a separate router while the instances behind it change."""

import re
import socket
import ssl
import time
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from diegod.haproxy.proxy import PROGRAM as HAPROXY
from diegod.process.ports import free_ports
from diegod.security.certificate import alternative_names, hosts_of, parse_certificate
from diegod.world.background import find_program
from tests.cluster.dev import BEST_BACKEND, Dev
from tests.cluster.pebble import IS_INSTALLED, pebble, served_certificate
from tests.cluster.router_process import router
from tests.cluster.served import serve
from tests.cluster.steady_asking import asked_all_the_time
from tests.cluster.waiting import until
from tests.stress.steady.web_clients import Behaviour, Destination, web_clients

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(find_program(HAPROXY) is None, reason="needs haproxy"),
]


@pytest.mark.parametrize("dev", [BEST_BACKEND], indirect=True)
def test_no_request_is_lost_through_a_route(dev: Dev, tmp_path: Path) -> None:
    """The route uses an IP address, because the test machine has no DNS name for it."""
    moments: dict[str, float] = {}

    def moment(name: str, *command: str) -> None:
        moments[name] = time.time()
        dev.run(*command, timeout_s=120).succeeded()

    with router(dev, tmp_path, free_ports(1)[0]) as outside:
        serve(dev, 2, "--route", "127.0.0.1", "--route", "web.example.com/none", guid="site")
        try:
            until("the router is ready", outside.is_ready)
            until("the route leads on", lambda: outside.answer() == 200)
            assert outside.answer("web.example.com") == 404
            [own] = re.findall(r"http://NAME\.localhost:(\d+)", dev.output)
            by_name = replace(outside, port=int(own))
            until("the dev router serves it", lambda: by_name.answer("site.localhost") == 200)
            with asked_all_the_time(f"127.0.0.1:{outside.port}") as asked:
                moment("update", "lrp", "update", "site", "-e", "VERSION=2")
                moment("agent killed", "dev", "kill", "cell-2")
                moment("scale up", "lrp", "scale", "site", "4")
                moment("agent back", "dev", "start", "cell-2")
                outside.kill()
                moments["router killed"] = time.time()
                time.sleep(0.5)
                outside.start()
                until("the router is back", outside.is_ready)
                moment("scale down", "lrp", "scale", "site", "1")
                moment("restart", "lrp", "restart", "site")
            assert not asked.lost, asked.told(moments)
            assert asked.answered > 500
        finally:
            dev.run("lrp", "rm", "-y", "site").succeeded()


@pytest.mark.skipif(not (find_program("lego") and find_program("pebble")), reason="needs pebble")
@pytest.mark.parametrize("dev", [BEST_BACKEND], indirect=True)
@pytest.mark.timeout(900)
def test_routes_get_their_certificates_from_a_ca_that_misbehaves(dev: Dev, tmp_path: Path) -> None:
    """Eight orders make a rejected nonce likely. A second order can reuse an authorization."""
    http, https = free_ports(2)
    hosts = [f"shop-{number}.example.com" for number in range(4)]

    with (
        pebble(tmp_path, http, lifetime_s=90, misbehaves=True) as ca,
        router(dev, tmp_path, http, f"https_port = {https}", *ca.settings()),
    ):
        serve(dev, 1, *(f"--route={host}" for host in hosts), guid="shop")
        try:
            for host in hosts:
                assert until(host, partial(names_at, https, host), 300.0) == [host]
            kept = dev.run("secret", "ls", "-d", "router.certificates", "-o", "json").records
            assert {each["name"] for each in kept} == {"account", *hosts}
            for host, first in [(host, served_certificate(https, host)) for host in hosts]:
                until("a renewal", partial(is_renewed, https, host, first), 300.0)
        finally:
            dev.run("lrp", "rm", "-y", "shop").succeeded()


def is_renewed(port: int, hostname: str, first: object) -> bool:
    now = served_certificate(port, hostname)
    return now is not None and now != first and now.hostnames == (hostname,)


@pytest.mark.ci
@pytest.mark.skipif(not IS_INSTALLED, reason="needs pebble")
@pytest.mark.parametrize("dev", [BEST_BACKEND], indirect=True)
def test_an_update_loses_no_request_over_https_or_tcp(dev: Dev, tmp_path: Path) -> None:
    http, https, tcp = free_ports(3)
    host = "secure.example.com"
    clients = [Behaviour("keep-alive"), Behaviour("new connections", keep_alive=False)]

    def instances() -> set[str]:
        rows = dev.run("lrp", "ps", "secure", "-o", "json").succeeded().records
        return {row["instance_guid"] for row in rows}

    with (
        pebble(tmp_path, http) as ca,
        router(dev, tmp_path, http, f"https_port = {https}", *ca.settings()),
    ):
        serve(dev, 2, "--route", host, "--publish", f"{tcp}:8080", guid="secure")
        try:
            site = Destination(host, http, https, ca.client_context())
            until("HTTPS", lambda: served_certificate(https, host, site.trust), 60.0)
            old = instances()
            with (
                web_clients(site, clients) as secure,
                asked_all_the_time(f"127.0.0.1:{tcp}") as raw,
            ):
                dev.run("lrp", "update", "secure", "-e", "VERSION=2", timeout_s=120).succeeded()
                until("the old instances have stopped", lambda: not old & instances(), 60.0)
            assert [failure for each in (*secure, raw) for failure in each.lost] == []
            assert all(each.answered > 20 for each in (*secure, raw))
        finally:
            dev.run("lrp", "rm", "-y", "secure").succeeded()


def names_at(port: int, hostname: str) -> list[str]:
    """Return the names in the certificate that a browser would receive."""
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        with (
            socket.create_connection(("127.0.0.1", port), timeout=5) as plain,
            context.wrap_socket(plain, server_hostname=hostname) as secure,
        ):
            shown = secure.getpeercert(binary_form=True) or b""
    except OSError:
        return []
    return hosts_of(alternative_names(parse_certificate(shown)))
