"""Basic authentication, allow-lists, rate limits, maintenance and error pages with real apps."""

import base64
import json
import re
from collections import Counter
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import pytest

from diegod.process.ports import free_ports
from tests.cluster.roles import Processes, new_site, write_settings
from tests.cluster.terminal import new_terminal
from tests.cluster.waiting import until
from tests.ingress.site import Site
from tests.unit.models.network.password_hashes import APR1, HTPASSWD, PASSWORD

pytestmark = pytest.mark.timeout(600)


def login(user: str, password: str = PASSWORD) -> dict[str, str]:
    return {"Authorization": f"Basic {base64.b64encode(f'{user}:{password}'.encode()).decode()}"}


def http_status(port: int, host: str, path: str, headers: dict[str, str]) -> int:
    """Return the HTTP status, or 0 if nothing listens on the port."""
    with closing(HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        try:
            connection.request("GET", path, headers={"Host": host, **headers})
        except ConnectionRefusedError:
            return 0
        return connection.getresponse().status


def test_basic_authentication_picks_up_changes_to_its_secret(site: Site) -> None:
    def status(user: str, password: str = PASSWORD) -> int:
        return site.request(host, tls=True, headers=login(user, password)).status

    site.run("secret", "set", "staff", "htpasswd=-", given=HTPASSWD.encode())
    host = site.start("private", "django", "--basic-auth", "staff")
    until("the application responds", lambda: status("bcrypt") == 200)
    assert site.request(host, tls=True).headers["WWW-Authenticate"].startswith("Basic realm=")
    assert status("bcrypt", "wrong") == 401
    seen_by_app = site.request(host, tls=True, headers=login("sha512")).json
    assert "authorization" not in seen_by_app["headers"]
    assert site.request(host).status == 301, "HTTP is redirected before the prompt"
    site.run("secret", "set", "staff", "ann=-", given=b"first\n")
    until("the new user can sign in", lambda: status("ann", "first") == 200)
    site.run("secret", "set", "staff", "ann=-", given=b"second\n")
    until("the old password is rejected", lambda: status("ann", "first") == 401)
    assert "still used" in site.dev.run("secret", "rm", "staff").err
    broken = site.dev.run("secret", "set", "staff", "bob=-", given=APR1.encode())
    assert "htpasswd -nB" in broken.err

    site.router.kill()
    site.router.start()
    seen = Counter[int]()

    def has_restarted() -> bool:
        seen[status("ann", "second")] += 1
        return site.router.is_ready()

    until("the router has restarted", has_restarted)
    assert (seen.keys(), status("ann", "second")) == ({200}, 200)


def test_the_router_of_diegod_dev_protects_automatic_host_names(site: Site) -> None:
    def status(path: str, headers: dict[str, str]) -> int:
        return http_status(port, "local.localhost", path, headers)

    port = int(re.findall(r"http://NAME\.localhost:([0-9]+)", site.dev.output)[0])
    site.run("secret", "set", "local", "ann=-", given=PASSWORD.encode())
    host = site.start("local", "express")
    site.run("lrp", "update", "local", "--route", f"{host}/page", "--basic-auth", "local")
    # During a reload, the old and the new HAProxy both accept connections for a moment.
    requests = (("/page", {}), ("/page", login("ann")), ("/PAGE", {}), ("/", {}))
    until("the password applies", lambda: [status(*x) for x in requests] == [401, 200, 403, 200])
    site.run("route", "maintenance", "local.localhost", "on")
    until("the automatic name is closed", lambda: status("/", {}) == 503)
    site.run("route", "maintenance", "local.localhost", "off")


def test_a_cell_that_runs_a_router_needs_no_router_certificate(tmp_path: Path) -> None:
    site, [port] = new_site(new_terminal(tmp_path / "home")), free_ports(1)
    site.add("bbs", "bbs-1")
    cell = site.add("cell", "cell-1")
    site.issue("user", "alice", site.folder / "alice")
    site.furnish()
    settings = site.settings(cell)
    settings["cell"]["router"] = True
    settings["router.emitters.haproxy"] = {"address": "127.0.0.1", "http_port": port}
    write_settings(cell, settings)
    site.init_stores()
    processes = Processes(site)
    try:
        processes.start("bbs-1", "cell-1")
        user = site.user()
        user.run("secret", "set", "staff", "ann=-", given=PASSWORD.encode()).succeeded()
        flags = ("-n", "0", "--port", "80", "--route", "a.test", "--basic-auth", "staff")
        user.run("lrp", "run", "web", *flags, "--", "/bin/true").succeeded()
        until("the route needs a password", lambda: http_status(port, "a.test", "/", {}) == 401)
        assert http_status(port, "a.test", "/", login("ann")) == 503  # it has no instance
    finally:
        processes.end()


def test_a_rollback_needs_a_usable_secret_for_its_route(site: Site) -> None:
    site.run("secret", "set", "former", "ann=-", given=PASSWORD.encode())
    host = site.start("former", "express", "--basic-auth", "former")
    site.run("lrp", "update", "former", "--env", "VERSION=2")
    site.run("route", "set", host, "--unset", "basic-auth")
    site.run("secret", "rm", "former")
    until("the route is open", lambda: site.request(host).status == 200)
    assert 'secret "former" not found' in site.dev.run("lrp", "rollback", "former").err
    site.run("secret", "set", "former", "ann=-", given=b"$apr1$salt$hash")
    assert "cannot be used" in site.dev.run("lrp", "rollback", "former").err
    site.run("secret", "set", "former", "ann=-", given=PASSWORD.encode())
    site.run("lrp", "rollback", "former")
    until("the route is protected", lambda: site.request(host, tls=True).status == 401)
    assert site.request(host, tls=True, headers=login("ann")).status == 200
    site.run("secret", "set", "former", "ann=-", given=PASSWORD.encode())
    until(
        "the route works", lambda: site.request(host, tls=True, headers=login("ann")).status == 200
    )


def test_no_spelling_of_a_path_bypasses_its_allow_list(site: Site) -> None:
    host = site.start("office", "express")
    assert site.request(host, "/PAGE").body.startswith(b"<p>")  # Express ignores case
    site.run("lrp", "update", "office", "--route", f"{host}/page", "--allow-from", "192.0.2.0/24")
    until("the new route redirects", lambda: site.request(host, "/page").status == 301)
    forged = {"X-Forwarded-For": "192.0.2.1", "X-Real-IP": "192.0.2.1"}
    for path in ("/page", "/PAGE", "/page/", "//page", "/%70age", "/x/../page", "/page;x"):
        assert site.request(host, path, headers=forged, tls=True).status == 403, path
    assert site.request(host, "/a//b/../%63;d").json["path"] == "/a//b/../%63;d"
    site.run("route", "set", f"{host}/page", "--allow-from", "127.0.0.1")
    until("the client is allowed", lambda: site.request(host, "/page", tls=True).status == 200)


def test_maintenance_and_error_pages_outlast_updates(site: Site, tmp_path: Path) -> None:
    def status() -> int:
        return site.request(host, tls=True).status

    (tmp_path / "page.html").write_text("<h1>Sorry, 100% our fault</h1>\n")
    page = (tmp_path / "page.html").read_bytes()
    flags = [f"--error-page={each}={tmp_path}/page.html" for each in (413, 429, 503, 504)]
    host = site.start("shop", "django", *flags, "--response-timeout", "2s", "--max-body", "1m")
    assert site.request(host, "/status/503").body == b"from Django"
    timed_out = site.request(host, "/slow?s=4")
    assert (timed_out.status, timed_out.body) == (504, page)
    too_large = site.request(host, method="POST", headers={"Content-Length": "9000000"})
    assert (too_large.status, too_large.body) == (413, page)

    site.run("route", "maintenance", host, "on")
    until("the site is closed", lambda: site.request(host).body == page)
    assert host in site.run("status").out
    site.run("lrp", "update", "shop", "--env", "VERSION=2")
    assert status() == 503
    site.run("lrp", "rollback", "shop")
    closed = site.request(host)
    assert (closed.status, closed.headers["Retry-After"], closed.body) == (503, "60", page)
    routes = map(json.loads, site.run("route", "ls", "-o", "json").out.splitlines())
    assert [each["route"] for each in routes if each["maintenance"]] == [f"{host}/"]
    site.run("route", "maintenance", host, "on", "--allow-from", "127.0.0.0/8")
    until("the operator reaches the site", lambda: status() == 200)
    site.run("route", "maintenance", host, "off")
    assert f"maintenance off for {host}" in site.run("audit").out

    site.run("route", "set", host, "--rate-limit", "3/1h")
    until("the limit applies", lambda: status() == 429)
    limited = site.request(host, method="POST")
    assert (limited.status, limited.headers["Retry-After"], limited.body) == (429, "3600", page)
