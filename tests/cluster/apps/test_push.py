"""`diegod push` and the commands that change an app, run by an operator of one domain."""

from contextlib import closing
from http.client import HTTPConnection

import pytest

from diegod.process.ports import free_ports
from tests.cluster.pebble import pebble, served_certificate
from tests.cluster.pushed_app import WAIT_S, PushedApp, push_cluster
from tests.cluster.router_process import router
from tests.cluster.waiting import until
from tests.unit.router.self_signed import self_signed

pytestmark = [pytest.mark.long, pytest.mark.root, pytest.mark.timeout(400)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with push_cluster(tmp_path_factory.mktemp("push")) as cluster:
        yield cluster


@pytest.fixture
def app(cluster, tmp_path):
    app = PushedApp(cluster, tmp_path / "site")
    yield app
    app.remove()
    until("no LRP is left", lambda: not app.records("lrp", "ls"), WAIT_S)


def test_an_app_is_pushed_changed_and_rolled_back_without_a_failed_request(app):
    app.write(".env", "PASSWORD=local")
    app.set_version("one", before="test ! -e .env")
    first = app.push().succeeded()
    assert first.out.startswith(f"http://{app.host}:")
    assert app.response() == "one"
    for text in ("web (detected): ./serve", ".env", "compiling one"):
        assert text in first.err

    with app.under_requests() as responses:
        app.set_version("two")
        second = app.push("-e", "GREETING=!", "-o", "json").succeeded().record
        assert (second["release"], app.response()) == (2, "two!")
        changed = app.run("app", "env", "site", "GREETING=?", "-o", "json").succeeded()
        assert (changed.record["image"], app.response()) == (second["image"], "two?")
        restored = app.run("app", "rollback", "site", "--to", "v1").succeeded()
        assert app.response() == "one"
    assert set(responses) == {"one", "two!", "two?"}
    assert "compiling" not in changed.err + restored.err
    assert app.release_states() == ["SUPERSEDED"] * 3 + ["CURRENT"]
    assert app.records("app", "env", "site") == []


def test_process_types_follow_the_procfile_and_retain_their_scale(app):
    app.run("secret", "set", "words", "hello=-", given=b"-secret").succeeded()
    app.write("Procfile", "web: ./serve\nworker: sleep 1000\nrelease: echo migrated $(cat built)")
    done = app.push("--secret", "words/hello=GREETING", "-m", "64").succeeded()
    assert done.err.index("migrated one") < done.err.index("Rolling out")
    assert app.response() == "one-secret"
    app.run("app", "scale", "site", "web=2", "worker=0").succeeded()
    app.run("app", "scale", "site", "--min-instances", "2", "--max-instances", "3",
            "--target-rps", "500").succeeded()  # fmt: skip
    assert app.lrps()["site-worker"]["instances"] == 0
    assert app.run("app", "scale", "site", "clock=1").status == 3

    app.write("Procfile", "web: ./serve")
    app.push().succeeded()
    [web] = app.lrps().values()
    assert (web["instances"], web["autoscale"]["max"]) == (2, 3)
    assert web["needs"]["resources"]["memory_mb"] == 64
    assert app.response() == "one-secret"

    assert "migrated" not in app.run("app", "rollback", "site").succeeded().err
    app.run("app", "scale", "site", "--process", "worker", "-m", "32").succeeded()
    assert app.lrps()["site-worker"]["needs"]["resources"]["memory_mb"] == 32


def test_a_preview_of_a_manifest_has_its_own_route_and_removes_itself(app):
    app.write(
        "manifest.yml",
        "applications:\n- name: site\n  stack: cflinuxfs4\n  env: {GREETING: ((mark))}\n"
        "  routes: [{route: www.example.com}]",
    )
    assert "applications.site.stack" in app.push("--var", "mark=!").succeeded().err
    flags = ("--var", "mark=?", "--name", "pr-42", "--expires", "8s", "-o", "json")
    assert app.push(*flags).succeeded().record["expires_at"]
    assert app.cluster.request("pr-42.shop.localhost") == "one?"
    until("the preview is removed", lambda: len(app.records("app", "ls")) == 1, WAIT_S)
    until("its LRP is removed", lambda: len(app.records("lrp", "ls")) == 1, WAIT_S)
    assert app.cluster.request("www.example.com") == "one!"


def test_a_first_push_waits_for_its_certificate_and_redirects_to_https(app, tmp_path):
    """The second host name gets its certificate only after the push."""
    http_port, https_port = free_ports(2)

    def status(host):
        with closing(HTTPConnection("127.0.0.1", http_port, timeout=30)) as connection:
            connection.request("GET", "/", headers={"Host": host})
            return connection.getresponse().status

    (files := tmp_path / "certificates").mkdir()
    settings = (f"https_port = {https_port}", "[router]", f'certificates = "{files}"')
    with (
        pebble(tmp_path / "ca", http_port) as ca,
        router(app.cluster.dev, tmp_path, http_port, *settings, *ca.settings()) as edge,
    ):
        until("the router is ready", edge.is_ready)
        ca.resolve("late.example.com", "127.0.0.2")
        routes = ("--route", "secure.example.com", "--route", "late.example.com")
        done = app.push(*routes, SSL_CERT_FILE=str(ca.root_file)).succeeded()
        secure, late = done.out.splitlines()
        assert secure == f"https://secure.example.com:{https_port}", done.shown
        assert late.startswith("http://late.example.com")
        assert "fails from this machine" not in done.err
        until("HTTP is redirected", lambda: status("secure.example.com") == 301)
        assert served_certificate(https_port, "secure.example.com", ca.client_context())

        assert status("late.example.com") == 200
        (files / "late.pem").write_text(self_signed("late.example.com"))
        until("the redirect starts", lambda: status("late.example.com") == 301, 30)
        assert served_certificate(https_port, "late.example.com")
        assert f"warning: {secure} fails from this machine" in app.push().succeeded().err
