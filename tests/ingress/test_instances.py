"""Draining, apps that listen late or only on localhost, and HTTP checks, with real apps."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import grpc
import pytest

from tests.cluster.waiting import until
from tests.ingress.image import COMMANDS
from tests.ingress.site import IMAGE, ZONE, Site

pytestmark = pytest.mark.timeout(600)

#: A cell unpacks the image when it first uses it.
_WAIT_S = 120.0
#: Keeps a connection to the app open. Its argument is the path of the last request.
_POOLED_CLIENT = """
import sys, time, http.client
connection = http.client.HTTPConnection("pooled", 8080)
for path in ("/", "/", "/", sys.argv[1]):
    connection.request("GET", path)
    if path != "/":
        print("sent", flush=True)
    print("status", connection.getresponse().read() and "ok", path, flush=True)
time.sleep(600)
"""


def run_without_check(site: Site, name: str, app: str, *flags: str) -> str:
    """Run an LRP without a health check, and return the command's output."""
    site.started.append(name)
    options = ("--image", IMAGE, "-m", "256", "--port", "8080", "--min-healthy", "200ms")
    done = site.run("lrp", "run", name, *options, *flags, "--", *COMMANDS[app])
    return done.out + done.err


def story(site: Site, name: str) -> str:
    done = site.run("logs", name)
    return done.out + done.err


def test_slow_requests_survive_an_update_and_a_router_reload(site: Site) -> None:
    """If the router's idle HTTP/2 connection extended a drain, the removal would take an hour."""
    host = site.start("slow", "express")
    rpc_host = site.start("rpc", "grpc", "--protocol", "http2", "--drain-timeout", "1h")
    options = [("grpc.default_authority", rpc_host)]
    with (
        closing(site.connect(host, tls=True)) as connection,
        grpc.insecure_channel(f"127.0.0.1:{site.http_port}", options) as channel,
    ):
        connection.request("POST", "/slow?s=20")
        describe = channel.unary_unary("/Site/Describe")
        call = describe.future(b"20")
        assert describe(b"0") == b"0 1"  # the app was the last to send on the shared connection
        site.run("route", "set", host, "--response-header", "X-Reloaded: yes")
        until("the reload", lambda: "X-Reloaded" in site.request(host).headers, within_s=_WAIT_S)
        site.run("lrp", "update", "rpc", "-e", "VERSION=2", "--detach")
        site.run("lrp", "update", "slow", "-e", "VERSION=2")
        response = connection.getresponse()
        assert (response.status, json.load(response)["version"]) == (200, "1")
        assert call.result() == b"0 1"
        until("the new version", lambda: describe(b"0") == b"0 2", within_s=_WAIT_S)
        site.run("lrp", "rm", "rpc")


def test_the_drain_timeout_limits_a_response_that_never_finishes(site: Site) -> None:
    host = site.start("endless", "express", "--drain-timeout", "5s")
    connection = site.connect(host)
    try:
        connection.request("GET", "/events")
        assert connection.getresponse().readline() == b"data: first\n"
        site.run("lrp", "stop", "endless")
    finally:
        connection.close()


def test_another_containers_request_finishes_and_its_idle_connection_is_ignored(site: Site) -> None:
    """If an idle connection extended the drain, the stop would take an hour."""
    host = site.start(
        "pooled",
        "django",
        "--drain-timeout",
        "1h",
        "-e",
        "GUNICORN_CMD_ARGS=--keep-alive 600",
        "--stop-timeout",
        "0",
    )
    site.started.append("client")
    client = ("python3", "-c", _POOLED_CLIENT, "/slow?s=10")
    site.run("lrp", "run", "client", "--image", IMAGE, "--detach", "--", *client)
    idle = site.connect(host)
    try:
        idle.request("GET", "/")
        idle.getresponse().read()
        until(
            "the slow request",
            lambda: "sent" in site.dev.run("logs", "client").out,
            within_s=_WAIT_S,
        )
        site.run("lrp", "stop", "pooled")
    finally:
        idle.close()
    assert "status ok /slow" in story(site, "client")


def test_without_a_check_an_update_waits_until_the_new_instance_listens(site: Site) -> None:
    host = f"late.{ZONE}"
    run_without_check(
        site, "late", "express", "--route", host, "--no-https-redirect", "--port", "9999"
    )
    until("the first version", lambda: site.request(host).status == 200, within_s=_WAIT_S)
    with ThreadPoolExecutor(1) as pool:
        changes = ("-e", "VERSION=2", "-e", "DELAY_S=12")
        update = pool.submit(site.run, "lrp", "update", "late", *changes)
        statuses = set()
        while not update.done():
            statuses.add(site.request(host, "/slow?s=0.1", method="POST").status)
    assert statuses == {200}
    assert site.request(host).json["version"] == "2"
    assert "not listening on port" in update.result().out + update.result().err


def test_an_lrp_that_never_listens_runs_and_updates(site: Site) -> None:
    site.started.append("deaf")
    flags = ("--image", IMAGE, "--port", "8080", "--min-healthy", "200ms", "--start-timeout", "1s")
    site.run("lrp", "run", "deaf", *flags, "--", "python3", "-c", "import time; time.sleep(600)")
    site.run("lrp", "update", "deaf", "-e", "VERSION=2")
    [row] = map(json.loads, site.run("lrp", "ps", "deaf", "-o", "json").out.splitlines())
    assert (row["state"], row["routable"], row["crash_count"]) == ("RUNNING", True, 0)
    assert row["listening"]["closed_ports"] == [8080]


def test_an_app_that_listens_only_on_localhost_gets_a_hint(site: Site) -> None:
    run_without_check(site, "local", "express", "-e", "ADDRESS=127.0.0.1")
    until(
        "the hint",
        lambda: "listen on 0.0.0.0" in site.run("lrp", "ps", "local").out,
        within_s=_WAIT_S,
    )
    for command in (("lrp", "show", "local"), ("explain", "local")):
        assert "listen on 0.0.0.0" in site.dev.run(*command).out, command
    until("the problem", lambda: "listen on 0.0.0.0" in site.run("status").out, _WAIT_S)


def test_django_passes_a_check_with_allowed_hosts_and_forced_https(site: Site) -> None:
    host = f"picky.{ZONE}"
    flags = ("--route", host, "-e", f"ALLOWED_HOSTS={host}", "-e", "FORCE_SSL=1", "--detach")
    run_without_check(site, "picky", "django", *flags, "--check", "http:8080")
    hint = "--check-header 'X-Forwarded-Proto: https'"
    until("the hint", lambda: hint in site.run("lrp", "ps", "picky").out, within_s=_WAIT_S)
    site.run("lrp", "update", "picky", "--check-header", "X-Forwarded-Proto: https")
    until("the site", lambda: site.request(host, tls=True).status == 200, within_s=_WAIT_S)


def test_an_update_to_an_app_on_localhost_is_rolled_back(site: Site) -> None:
    host = site.start("moved", "express")
    path, *arguments = COMMANDS["express"]
    spec = {
        "kind": "lrp",
        "process_guid": "moved",
        "rootfs": f"docker://{IMAGE}",
        "action": {"run": {"path": path, "args": arguments}},
        "environment_variables": {"ADDRESS": "127.0.0.1"},
        "ports": [{"container_port": 8080}],
        "routes": {"http": [{"hostname": host, "https_redirect": False}]},
        "update": {"min_healthy_ms": 200, "progress_deadline_ms": 5000},
    }
    done = site.dev.run("apply", "-", given=json.dumps(spec).encode(), timeout_s=180)
    assert done.status == 1
    assert "no instance became healthy" in done.err
    assert site.request(host).status == 200
