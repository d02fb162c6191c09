"""`diegod route logs` with real applications, a separate router and the router of `diegod dev`."""

import json
import re
import socket
from http.client import HTTPConnection
from typing import Any

import pytest

from tests.cluster.dev import add_operator
from tests.cluster.waiting import until, whole_lines
from tests.ingress.commands import in_background
from tests.ingress.site import Site

pytestmark = pytest.mark.timeout(600)


def logged(site: Site, count: int, *arguments: str) -> list[dict[str, Any]]:
    def enough() -> list[dict[str, Any]]:
        records = site.dev.run("route", "logs", *arguments, "-o", "json").records
        return records if len(records) >= count else []

    return until(f"{count} lines of {arguments}", enough, 60)


def request_of_dev_router(site: Site, host: str, path: str) -> int:
    port = re.search(r"NAME\.localhost:(\d+)", site.dev.output)
    assert port is not None
    connection = HTTPConnection("127.0.0.1", int(port[1]), timeout=30)
    try:
        connection.request("GET", path, headers={"Host": host})
        return connection.getresponse().status
    finally:
        connection.close()


def test_requests_of_all_routers_are_merged_and_reach_the_log_target(site: Site) -> None:
    host = site.start("logged", "django", instances=2)
    until("the second router", lambda: request_of_dev_router(site, host, "/") == 200)
    first = site.request(host, "/merged/1?token=hush", tls=True).json
    logged(site, 1, f"{host}/merged")
    request_of_dev_router(site, host, "/merged/2")
    logged(site, 2, f"{host}/merged")
    site.request(host, "/merged/3", method="POST", body=b"data")
    site.request(host, "/status/500")

    lines = logged(site, 3, f"https://{host}/merged")
    assert [(each["method"], each["path"], each["router_id"]) for each in lines] == [
        ("GET", "/merged/1", "router-1"),
        ("GET", "/merged/2", "dev"),
        ("POST", "/merged/3", "router-1"),
    ]
    assert (lines[0]["client"], lines[0]["instance"]) == ("127.0.0.1", f"logged/{first['index']}")
    assert logged(site, 1, f"{host}/merged", "--tail", "1") == lines[2:]
    [of_django] = logged(site, 1, f"{host}/status", "--status", "5xx", "--since", "1h")
    assert (of_django["status"], of_django["reason"]) == (500, "")

    log = site.router.config.parent / "log"
    target = until("the log target", lambda: [x for x in whole_lines(log) if "/merged/1" in x])
    assert json.loads(target[0])["event"] == "route.request"
    assert "hush" not in log.read_text()


def test_the_router_explains_its_own_responses(site: Site) -> None:
    host = site.start("reasons", "express", "--response-timeout", "1s", "--max-body", "1m")

    def reason_of(path: str, status: int, **request: Any) -> str:
        until(f"status {status}", lambda: site.request(host, path, **request).status == status, 60)
        address = f"{host}{path.partition('?')[0]}"
        return str(logged(site, 1, address, "--status", str(status))[-1]["reason"])

    assert reason_of("/slow?s=30", 504) == "response_timeout"
    too_large = {"Content-Length": "9000000"}
    assert reason_of("/upload", 413, method="POST", headers=too_large) == "body_size"
    site.run("route", "maintenance", host, "on")
    assert reason_of("/closed", 503) == "maintenance"
    site.run("route", "maintenance", host, "off")
    assert reason_of("/crash", 502) == "instance_closed"
    site.run("lrp", "scale", "reasons", "0")
    until("no instance", lambda: reason_of("/none", 503) == "no_instance", 60)
    assert "no ready instance" in site.run("route", "logs", f"{host}/none").out

    with socket.create_connection(("127.0.0.1", site.https_port)) as plain:
        plain.sendall(b"GET / HTTP/1.1\r\n\r\n")
        plain.recv(1)
    until("the handshake", lambda: "TLS handshake" in site.run("route", "logs", "--unrouted").out)


def test_following_survives_a_restart_of_the_router(site: Site) -> None:
    host = site.start("followed", "express")
    with in_background(site.dev.terminal, "route", "logs", "-f", f"{host}/at") as follower:
        site.request(host, "/at/before")
        until("the first line", lambda: follower.lines, 60)
        site.router.kill()
        try:
            assert site.request(host, "/at/down").status == 200
            incomplete = site.dev.run("route", "logs", host)
            until("the warning", lambda: "router-1 is not responding" in follower.errors, 60)
        finally:
            site.router.start()
        until("the router is ready", site.router.is_ready, 60)
        site.request(host, "/at/after")
        until("all lines", lambda: len(follower.lines) == 3, 60)
        paths = [line.split()[3].removeprefix(host) for line in follower.lines]
    assert paths == ["/at/before", "/at/down", "/at/after"]
    assert (incomplete.status, "router-1 is not responding" in incomplete.err) == (1, True)


def test_a_user_reads_no_requests_of_another_domain(site: Site) -> None:
    host = site.start("private", "express")
    site.request(host, "/private")
    logged(site, 1, f"{host}/private")
    stranger = add_operator(site.dev, "log-reader", "other")
    assert stranger.run("route", "logs", host).succeeded().out == ""
    assert stranger.run("route", "logs").succeeded().out == ""
    assert stranger.run("route", "logs", "--unrouted").status == 4
    owner = add_operator(site.dev, "log-owner", "default")
    assert f"{host}/private" in owner.run("route", "logs", host).succeeded().out
