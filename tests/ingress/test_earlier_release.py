"""Routers, emitters and clients that do not know route options never expose a protected route."""

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from diegod.process.ports import free_ports
from tests.cluster.mixed import unpack_release
from tests.cluster.router_process import router
from tests.cluster.waiting import until
from tests.ingress.site import ZONE, Site, running_site

pytestmark = pytest.mark.timeout(600)
ELSEWHERE = "192.0.2.0/24"


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("release")
    unpack_release(3, directory)
    return directory


@pytest.fixture(scope="module")
def shared_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """A separate cluster, because `route logs` would report these routers in later tests."""
    with running_site(tmp_path_factory.mktemp("site")) as site:
        yield site


@pytest.fixture
def earlier(site: Site, release: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """The same site, through a router of the earlier release."""
    [port], settings = free_ports(1), ("[router]", 'domain = "apps.test"')
    directory = tmp_path_factory.mktemp("old")
    with router(site.dev, directory, port, *settings, node_id="old", release=release) as process:
        until("the earlier router is ready", process.is_ready)
        yield replace(site, router=process)


def test_an_earlier_router_ignores_safe_options_and_withholds_protected_routes(site, earlier):
    host = site.start("mixed", "django", "--response-header", "X-Option: on")
    other, fallback = f"other.{ZONE}", f"*.{ZONE}"
    site.run("lrp", "update", "mixed", "--route", other)
    site.start("fallback", "express", "--route", fallback)
    names = (host, other, "mixed.apps.test", f"anything.{ZONE}")
    until("the earlier router serves", lambda: {earlier.request(n).status for n in names} == {200})
    assert "X-Option" not in earlier.request(host).headers
    assert "router old runs an earlier release" in site.run("route", "show", host).err

    added = site.run(
        "lrp", "update", "mixed", "--route", f"{host}/admin", "--allow-from", ELSEWHERE
    )
    assert f"does not serve {host}/admin, which requires allow-from" in added.err
    until("the route is withheld", lambda: earlier.request(host, "/admin").status == 503)
    until("the route is protected", lambda: site.request(host, "/admin", tls=True).status == 403)

    def statuses() -> list[int]:
        requests = (
            (host, "/admin"),
            (host, "//admin"),
            ("mixed.apps.test", "/admin"),
            (other, "/"),
        )
        return [earlier.request(*each).status for each in requests]

    until("the other routes are withheld", lambda: statuses() == [503, 503, 503, 200])
    assert site.request(host).headers["X-Option"] == "on"

    site.run("lrp", "update", "mixed", "-e", "VERSION=2")
    until("the new instance serves", lambda: earlier.request(other).json["version"] == "2")
    assert statuses() == [503, 503, 503, 200]

    site.run("route", "set", f"{host}/admin", "--unset", "allow-from")
    until("the route is served again", lambda: 503 not in statuses())


def test_an_earlier_client_retains_the_options(site, release):
    host = site.start("scripted", "express", "--allow-from", ELSEWHERE)
    terminal = site.dev.terminal.with_environ(PYTHONPATH=str(release))
    assert "0.2.0" in terminal.shell("diegod version").out.splitlines()[0]
    terminal.shell(f"diegod lrp update scripted --route {host} --annotation a").succeeded()
    terminal.shell("diegod lrp show scripted -o yaml | diegod lrp apply -").succeeded()
    assert site.run("route", "show", host, "-o", "json").record["allow_from"] == [ELSEWHERE]
    assert site.request(host).status == 403


def test_the_file_emitter_withholds_a_route_whose_option_its_proxy_lacks(site, tmp_path_factory):
    directory, [port] = tmp_path_factory.mktemp("file"), free_ports(1)
    file = directory / "routes.json"
    settings = ("[router.emitters.file]", f"path = {json.dumps(str(file))}", 'options = ["sticky"]')
    host = site.start("filed", "express", "--sticky", "--compress")

    def written() -> tuple[object, int]:
        [route] = [
            each for each in json.loads(file.read_text())["http"] if each["hostname"] == host
        ]
        return route["options"], len(route["instances"])

    with router(site.dev, directory, port, *settings, node_id="filing") as process:
        until("the router is ready", process.is_ready)
        until("the route is written", lambda: written() == ({"sticky": True}, 1))
        warning = f"serves {host} without https-redirect, compress"
        until("the router reports", lambda: warning in site.run("route", "show", host).err)
        changed = site.run("route", "set", host, "--allow-from", ELSEWHERE)
        assert f"does not serve {host}, which requires allow-from" in changed.err
        until("the route is withheld", lambda: written() == ({"sticky": False}, 0))
        problem = f"{host} is not served"
        until("status reports the route", lambda: problem in site.dev.run("status").out)
        assert process.is_ready(), "one route must not take a router out of service"
