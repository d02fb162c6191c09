"""Route options that users set with flags, specs and Compose files reach real applications."""

import json

import pytest

from tests.cluster.waiting import until
from tests.ingress.image import COMMANDS
from tests.ingress.site import IMAGE, ZONE

pytestmark = pytest.mark.timeout(600)
ELSEWHERE = "192.0.2.0/24"


def instances(site, name, *flags):
    rows = site.run("lrp", "show", name, "-o", "json", *flags).record["instances"]
    return [each["instance_guid"] for each in rows]


def test_route_set_restarts_nothing_and_hides_request_headers(site, tmp_path):
    host = site.start("headers", "express", "--route", f"Bücher.{ZONE}./")
    before = instances(site, "headers")
    site.run("route", "set", f"bücher.{ZONE}", "--request-header", "X-Token: hush $HOME %[src]")

    def received():
        return site.request(f"xn--bcher-kva.{ZONE}").json["headers"].get("x-token")

    until("the header arrives", lambda: received() == "hush $HOME %[src]")
    assert "x-token" not in site.request(host).json["headers"]
    assert instances(site, "headers") == before
    assert "request-header" in site.run("route", "ls").out
    for command in (
        ("route", "show", f"bücher.{ZONE}"),
        ("route", "show", f"bücher.{ZONE}", "-o", "json"),
        ("route", "ls", "-o", "json"),
        ("lrp", "show", "headers"),
        ("lrp", "ls", "-o", "json"),
        ("lrp", "history", "headers", "-o", "json"),
        ("events", "-o", "json"),
        ("audit", "-o", "json"),
        ("story", "headers", "-o", "json"),
    ):
        done = site.run(*command)
        assert done.out
        assert "hush" not in done.out + done.err, command

    spec = tmp_path / "web.yaml"
    spec.write_text(site.run("lrp", "show", "headers", "-o", "yaml").out)
    assert "no change" in site.run("apply", str(spec)).err
    spec.write_text(spec.read_text().replace("hush", "quiet"))
    assert "quiet" not in site.run("plan", str(spec)).out
    site.run("apply", str(spec))
    until("the new value arrives", lambda: received().startswith("quiet"))
    assert instances(site, "headers") == before


def test_protection_survives_a_rollback_and_another_run(site):
    host = site.start("guarded", "django")
    site.run("lrp", "update", "guarded", "-e", "VERSION=2")
    site.run("route", "set", host, "--allow-from", ELSEWHERE)
    site.run("lrp", "rollback", "guarded")
    assert site.request(host).status == 403
    site.start("guarded", "django")
    assert site.request(host).status == 403
    assert "no longer protected" in site.run("route", "set", host, "--unset", "allow-from").err
    until("the route is open", lambda: site.request(host).status == 200)
    assert site.request(host).json["version"] == "1"


def test_a_compose_file_sets_and_removes_routes(site, tmp_path):
    host, file = f"shop.{ZONE}", tmp_path / "compose.yaml"
    (tmp_path / "denied.html").write_text("<p>Staff only</p>")

    def up(*routes):
        web = {"image": IMAGE, "command": COMMANDS["express"], "expose": [8080]}
        services = {"web": {**web, "x-diegod": {"routes": routes}}}
        file.write_text(json.dumps({"name": "shop", "services": services}))
        site.run("compose", "-f", str(file), "up", "-d")

    admin = {"hostname": host, "path": "/admin", "allow_from": [ELSEWHERE]}
    try:
        up(host, {**admin, "error_pages": {"403": "denied.html"}})
        until("the site is served", lambda: site.request(host, tls=True).status == 200)
        assert site.request(host).status == 301
        assert site.request(host, "/admin", tls=True).body == b"<p>Staff only</p>"
        before = instances(site, "web", "-d", "shop")
        site.run("route", "set", host, "--response-header", "X-Option: on")
        up(host)
        until("/admin is open", lambda: site.request(host, "/admin", tls=True).status == 200)
        assert site.request(host, tls=True).headers["X-Option"] == "on"
        assert instances(site, "web", "-d", "shop") == before
    finally:
        site.dev.run("compose", "-f", str(file), "down")
