"""An emitter that does not support a route option never exposes a protected route."""

import json
from collections.abc import Iterator

import pytest

from diegod.process.ports import free_ports
from tests.cluster.router_process import router
from tests.cluster.waiting import until
from tests.ingress.site import Site, running_site

pytestmark = pytest.mark.timeout(600)
ELSEWHERE = "192.0.2.0/24"


@pytest.fixture(scope="module")
def shared_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """A separate cluster, because `route logs` would report this router in later tests."""
    with running_site(tmp_path_factory.mktemp("site")) as site:
        yield site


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
