"""Canary shares, route moves and TLS passthrough, with real applications behind a real router."""

import json
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import grpc
import pytest

from tests.cluster.waiting import until
from tests.ingress.image import COMMANDS
from tests.ingress.site import IMAGE, ZONE, Site
from tests.unit.router.self_signed import self_signed

pytestmark = pytest.mark.timeout(600)

#: A gRPC server that terminates TLS and responds with the name in the client's certificate.
_TLS_SERVER = """
import os, grpc
from concurrent.futures import ThreadPoolExecutor
pem = os.environ["PEM"].encode()
name = lambda request, context: context.auth_context()["x509_common_name"][0]
methods = {"Name": grpc.unary_unary_rpc_method_handler(name)}
server = grpc.server(ThreadPoolExecutor(2), [grpc.method_handlers_generic_handler("Site", methods)])
clients = os.environ["CLIENTS"].encode()
server.add_secure_port("0.0.0.0:8443", grpc.ssl_server_credentials([(pem, pem)], clients, True))
server.start()
server.wait_for_termination()
"""


@contextmanager
def steady_client(site: Site, host: str) -> Iterator[None]:
    """Send requests on a keep-alive HTTPS connection. Each must succeed."""
    stop = threading.Event()

    def send() -> Counter[int]:
        statuses: Counter[int] = Counter()
        while not statuses or not stop.is_set():
            with closing(site.connect(host, tls=True)) as connection:
                while connection.sock and not (statuses and stop.wait(0.01)):
                    connection.request("POST", "/", b"order")
                    response = connection.getresponse()  # after a reload, it may close `sock`
                    response.read()
                    statuses[response.status] += 1
        return statuses

    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(send)
        try:
            yield
        finally:
            stop.set()
        assert set(sending.result()) == {200}


def wait_for_share(site: Site, host: str, version: str, percent: int) -> None:
    def has_share() -> bool:
        versions = Counter(site.request(host).json["version"] for _ in range(100))
        return abs(versions[version] - percent) <= (2 if 0 < percent < 100 else 0)

    until(f"version {version} receives {percent}%", has_share)


def instance_guids(site: Site, name: str) -> set[str]:
    shown = json.loads(site.run("lrp", "show", name, "-o", "json").out)
    return {each["instance_guid"] for each in shown["instances"] if each["routable"]}


def test_a_canary_receives_its_share_until_it_is_promoted_or_rolled_back(site: Site) -> None:
    host = site.start("canary", "express", instances=3)
    site.run(
        "lrp", "update", "canary", "-e", "VERSION=2", "--canaries", "1", "--canary-percent", "5"
    )
    wait_for_share(site, host, "2", 5)
    for percent in (25, 0, 50):
        site.run("lrp", "update", "canary", "--canary-percent", str(percent))
        wait_for_share(site, host, "2", percent)
    assert "50% to 1 ready canary" in site.run("lrp", "show", "canary").out
    assert "50%" in site.run("route", "ls").out
    with steady_client(site, host):
        site.run("lrp", "rollback", "canary")
        wait_for_share(site, host, "1", 100)
        site.run(
            "lrp", "update", "canary", "-e", "VERSION=3", "--canaries", "1", "--canary-percent", "0"
        )
        wait_for_share(site, host, "1", 100)
        site.run("lrp", "promote", "canary")
        wait_for_share(site, host, "3", 100)


def test_the_other_instances_take_over_from_a_canary_that_crashes(site: Site) -> None:
    host = site.start("crash", "express", instances=2)
    site.run(
        "lrp", "update", "crash", "-e", "VERSION=2", "--canaries", "1", "--canary-percent", "100"
    )
    wait_for_share(site, host, "2", 100)
    assert site.request(host, "/crash").status == 502
    with steady_client(site, host):
        until("a response", lambda: site.request(host).json["version"])


def test_a_route_moves_without_a_failed_request(site: Site) -> None:
    host = site.start("blue", "express", "--response-header", "X-Site: shop")
    site.started.append("green")
    run_green = ("lrp", "run", "green", "--image", IMAGE, "-m", "256", "--port", "8080")
    run_green += ("--check", "tcp:8080", "--min-healthy", "200ms", "-e", "VERSION=2")
    site.run(*run_green, "--", *COMMANDS["express"])
    before = [instance_guids(site, name) for name in ("blue", "green")]
    with steady_client(site, host), closing(site.connect(host)) as slow:
        slow.request("GET", "/slow?s=6")
        site.run("route", "move", host, "green")
        wait_for_share(site, host, "2", 100)
        assert site.request(host).headers["X-Site"] == "shop"
        assert json.load(slow.getresponse())["version"] == "1"
        stale = site.dev.run(*run_green, "--", *COMMANDS["express"])
        assert stale.status == 4
        assert f"diegod lrp update green --route-rm {host}" in stale.err
        site.run("route", "move", host, "blue")
        wait_for_share(site, host, "1", 100)
    assert [instance_guids(site, name) for name in ("blue", "green")] == before


def test_a_grpc_server_checks_client_certificates_through_the_router(site: Site) -> None:
    other, host = site.start("other", "express"), f"vault.{ZONE}"
    pem, client = self_signed(host), self_signed("ann").encode()

    def name(**identity: bytes) -> bytes | None:
        credentials = grpc.ssl_channel_credentials(pem.encode(), **identity)
        options = [("grpc.ssl_target_name_override", host), ("grpc.enable_http_proxy", 0)]
        with grpc.secure_channel(f"127.0.0.1:{site.https_port}", credentials, options) as channel:
            try:
                return channel.unary_unary("/Site/Name")(b"", timeout=30)
            except grpc.RpcError:
                return None

    with steady_client(site, other):
        site.started.append("vault")
        site.run(
            *("lrp", "run", "vault", "--image", IMAGE, "-m", "256", "--port", "8443"),
            *("--check", "tcp:8443", "--min-healthy", "200ms", "--route", host),
            *("--protocol", "tls", "-e", f"PEM={pem}", "-e", f"CLIENTS={client.decode()}"),
            *("--", "python3", "-c", _TLS_SERVER),
        )
        identity = {"private_key": client, "certificate_chain": client}
        until("the server reads the client's name", lambda: name(**identity) == b"ann")
        assert name() is None
        assert site.request(host).status == 301
        assert site.request(other, tls=True, headers={"Host": host}).status == 421
        assert site.request(other, tls=True).json["client"] == "127.0.0.1"
        site.run("lrp", "update", "vault", "--route-rm", host)
        until("the route is removed", lambda: site.request(host).status == 404)
