"""An app retains its volumes, protection and schedules through pushes and rollbacks."""

import json
import shutil

import pytest

from diegod.cli.terminal.errors import NOT_FOUND
from tests.cluster.pushed_app import WAIT_S, PushedApp, push_cluster
from tests.cluster.waiting import until
from tests.compose.cases import images

pytestmark = [pytest.mark.long, pytest.mark.root, pytest.mark.timeout(400)]

DENIED = "status 403"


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


def read(app, lrp, path):
    return app.run("exec", lrp, "--", "cat", path).succeeded().out.split()


@pytest.mark.ci
def test_an_apps_worker_and_schedule_share_its_volume_across_releases(app):
    app.write("Procfile", "web: ./serve\nworker: sleep 1000\nrelease: cat built >>/data/migrations")
    command = "echo $(cat built)$GREETING >/data/tick"
    app.write("app.json", json.dumps({"cron": [{"command": command, "schedule": "* * * * *"}]}))
    assert "app schedule" in app.push("-v", "uploads:/data", "-e", "GREETING=!").succeeded().err
    app.run("app", "schedule", "site", "tick", "--cron", "* * * * *", "--", command).succeeded()
    app.set_version("two")
    with app.under_requests() as responses:
        assert "app schedule" not in app.push("-e", "GREETING=?").succeeded().err
    assert set(responses) == {"one!", "two?"}
    assert read(app, "site", "/data/migrations") == ["one", "two"]
    assert read(app, "site-worker", "/data/migrations") == ["one", "two"]

    def last_tick():
        return app.run("app", "run", "site", "--rm", "--", "sleep 1; cat /data/tick").out.strip()

    tick = ("exec", "site", "--", "cat", "/data/tick")
    until("the schedule runs the new release", lambda: app.run(*tick).out == "two?\n", WAIT_S)
    assert last_tick() == "two?"
    app.run("app", "rollback", "site").succeeded()
    app.run("task", "dispatch", "site-tick", "--wait").succeeded()
    assert last_tick() == "one!"
    hung = ("site", "tick", "--cron", "@yearly", "--timeout", "200ms", "--", "sleep 1000000")
    stored = app.run("app", "schedule", *hung).succeeded()
    assert (stored.out, len(stored.err.splitlines())) == ("", 1)
    assert len(app.run("app", "schedule", "site", "tick").out.splitlines()) == 2
    assert '"timeout_ms": 200' in app.run("app", "schedule", "site", "tick", "-o", "json").out
    assert app.run("task", "dispatch", "site-tick", "--wait").status == 1

    for verb, is_paused in (("stop", True), ("start", False)):
        app.run("app", verb, "site").succeeded()
        assert [each["paused"] for each in app.records("app", "schedule", "site")] == [is_paused]
    app.remove()
    assert app.records("task", "schedule", "ls") == []


def test_web_is_removed_only_on_request_and_returns_with_its_settings(app):
    app.push().succeeded()
    app.run("volume", "create", "files", "--size", "1g").succeeded()
    app.run("lrp", "update", "site", "-v", "files:/data").succeeded()
    app.run("exec", "site", "--", "sh", "-c", "echo saved >/data/file").succeeded()
    app.run("route", "set", app.host, "--allow-from", "192.0.2.0/24").succeeded()
    app.write("Procfile", "worker: sleep 1000")
    stopped = app.push()
    assert (stopped.status, set(app.lrps())) == (2, {"site"})
    assert "web: ./serve" in stopped.err

    app.push("--unset", "web").succeeded()
    assert set(app.lrps()) == {"site-worker"}
    app.run("app", "env", "site", "A=1").succeeded()
    app.run("app", "rollback", "site", "--to", "1").succeeded()
    assert (app.response(), read(app, "site", "/data/file")) == (DENIED, ["saved"])


def test_protection_follows_a_change_of_the_route_and_its_rollback(app):
    app.push("--route", "old.example.com").succeeded()
    app.run("route", "set", "old.example.com", "--allow-from", "192.0.2.0/24").succeeded()
    until("it is protected", lambda: app.response() == DENIED, WAIT_S)
    with app.under_requests() as responses:
        assert "warning" not in app.push("--route", "new.example.com").succeeded().err
        until("the new route", lambda: app.cluster.request("new.example.com") == DENIED, WAIT_S)
        app.run("app", "rollback", "site").succeeded()
        until("the old route", lambda: app.cluster.request("old.example.com") == DENIED, WAIT_S)
    assert set(responses) == {DENIED}


def test_an_added_host_name_is_protected_and_survives_a_manifest_and_a_rollback(app):
    def routes():
        found = app.lrps()["site"]["routes"]["http"]
        return {each["hostname"] + each["path"]: bool(each["allow_from"]) for each in found}

    admin = {"route": "a.localhost/admin", "options": {"allow-from": ["192.0.2.0/24"]}}
    declared = [{"route": "a.localhost"}, admin]
    app.write("manifest.yml", json.dumps({"applications": [{"name": "site", "routes": declared}]}))
    app.push().succeeded()
    version = app.lrps()["site"]["version"]
    for host, status in (("b.localhost:80", 2), ("b.localhost/x", 2), ("B.localhost", 0)):
        assert app.run("app", "route", "site", host).status == status
    assert app.lrps()["site"]["version"] == version
    app.push().succeeded()
    app.run("app", "rollback", "site").succeeded()
    assert app.run("app", "route", "site", "c.localhost", "--rm").status == NOT_FOUND
    assert "manifest.yml" in app.run("app", "route", "site", "a.localhost", "--rm").succeeded().err
    app.run("app", "env", "site", "A=b").succeeded()
    assert routes() == {"b.localhost/": False, "b.localhost/admin": True}
    assert app.cluster.request("b.localhost").strip() == "one"


def test_a_rollback_retains_a_host_name_that_has_entered_the_manifest(app):
    def push(host):
        entry = {"name": "site", "routes": [{"route": host}]}
        app.write("manifest.yml", json.dumps({"applications": [entry]}))
        app.push().succeeded()

    push("old.localhost")
    app.run("app", "route", "site", "new.localhost").succeeded()
    app.run("app", "route", "site", "old.localhost", "--rm").succeeded()
    app.set_version("two")
    push("new.localhost")
    app.run("app", "rollback", "site").succeeded()
    assert app.cluster.request("new.localhost") == "one"


def test_all_processes_run_the_release_that_is_shown(app):
    def shown():
        return app.run("app", "ls").out.splitlines()[1]

    app.write("Procfile", "web: ./serve\nworker: sleep 1000")
    app.push().succeeded()
    app.run("app", "stop", "site").succeeded()
    app.write("Procfile", "web: exit 1\nworker: sleep 1000")
    app.set_version("two")
    app.push().succeeded()
    failed = app.run("app", "start", "site")
    assert (failed.status, "diegod app rollback site" in failed.err) == (1, True)
    assert len({each["needs"]["image"] for each in app.lrps().values()}) == 1
    app.run("app", "rollback", "site").succeeded()
    assert (app.response(), read(app, "site-worker", "built")) == ("one", ["one"])

    app.write("Procfile", "web: ./serve\nworker: sleep 1000")
    app.push().succeeded()
    app.run("lrp", "rollback", "site").succeeded()
    assert (" 3, 4 " in shown(), "site runs release 3" in shown()) == (True, True)
    app.run("app", "restart", "site").succeeded()
    assert (app.response(), shown().split()[2:4]) == ("two", ["4", "web"])


def test_a_push_replaces_the_app_of_another_project_only_with_its_name(app, tmp_path):
    (tmp_path / "blog").mkdir()
    other = PushedApp(app.cluster, tmp_path / "blog/site")
    other.set_version("blog")
    app.push().succeeded()
    for manifest in ("", "applications: [{name: site}]"):
        if manifest:
            other.write("manifest.yml", manifest)
        rejected = other.push()
        assert (rejected.status, "--name site" in rejected.err) == (4, True)
    assert (app.response(), app.release_states()) == ("one", ["CURRENT"])
    other.push("--name", "site").succeeded()
    other.push().succeeded()
    assert (app.push().status, app.response()) == (4, "blog")


#: It writes a last row while it stops.
WRITER = """#!/bin/sh
mkdir -p media; trap 'echo last >>media/rows; exit' TERM
./serve & wait"""


@pytest.mark.ci
def test_an_added_volume_has_the_files_of_the_instance_even_if_the_release_fails(app):
    app.write("start", WRITER).chmod(0o755)
    app.write("Procfile", "web: ./start")
    app.push().succeeded()
    app.run("exec", "site", "--", "sh", "-c", "echo first >media/rows").succeeded()
    warning = "app site stores data in /app/media"
    until("status names the app", lambda: warning in app.run("status").out, WAIT_S)
    app.run("status", "--check").succeeded()

    app.write("Procfile", "web: ./start\nrelease: echo migrated >>media/rows; exit 1")
    assert "the release command" in app.push("-v", "rows:/app/media").err
    assert read(app, "site", "media/rows") == ["first", "last", "migrated"]
    assert app.response() == "one"
    until("status has no warning", lambda: warning not in app.run("status").out, WAIT_S)


@pytest.mark.parametrize("has_conflict", [False, True])
def test_the_files_of_several_instances_are_merged_or_set_aside(app, has_conflict):
    app.push("-n", "2").succeeded()
    for index in "01":
        script = f"mkdir -p files/a; echo {index} >files/a/{'same' if has_conflict else index}"
        app.run("exec", f"site/{index}", "--", "sh", "-c", script).succeeded()
    app.push("-v", f"files-{has_conflict}:/app/files").succeeded()
    found = app.run("exec", "site/0", "--", "sh", "-c", "cat files/a/*").succeeded().out.split()
    for copy in app.cluster.dev.directory.glob("**/saved_files/*/0"):
        until("status names the copy", lambda at=copy: str(at) in app.run("status").out, WAIT_S)
        found += [each.read_text().strip() for each in copy.glob("a/*")]
        shutil.rmtree(copy.parent)
    assert sorted(found) == ["0", "1"]


def test_the_volume_of_an_image_survives_a_restart_of_a_new_app(app, tmp_path):
    archive = dict(map(reversed, images.archives(tmp_path)))["database:1"]
    app.run("image", "import", str(archive), "--name", "ledger:1").succeeded()
    settings = "docker: {image: 'ledger:1'}, command: sleep 1000, health-check-type: process"
    app.write("manifest.yml", f"applications: [{{name: site, no-route: true, {settings}}}]")
    assert "/data gets a volume" in app.push().succeeded().err
    app.run("exec", "site", "--", "sh", "-c", "echo 42 >/data/row").succeeded()
    app.run("app", "env", "site", "A=1").succeeded()
    assert read(app, "site", "/data/row") == ["42"]


def test_a_volume_survives_a_rollback_and_is_not_shared_by_accident(app):
    app.push().succeeded()
    app.push("-v", "media:/data").succeeded()
    app.run("app", "rollback", "site").succeeded()
    assert [each["volume"] for each in app.lrps()["site"]["needs"]["volumes"]] == ["media"]
    second = app.push("--name", "blog", "-v", "media:/data")
    assert (second.status, "blog-media" in second.err) == (4, True)
    app.push("--unset", "/data").succeeded()
    assert app.lrps()["site"]["needs"]["volumes"] == []


def test_a_worker_stops_first_and_its_kill_is_reported(app):
    job = "trap 'sleep $JOB_S; exit' TERM; sleep 1000 & wait"
    app.write("work", f"#!/bin/sh\n{job}").chmod(0o755)
    app.write("Procfile", "worker: ./work")
    settings = "{type: worker, stop-timeout: 5, update-order: stop-first}"
    app.write("manifest.yml", f"applications: [{{name: site, processes: [{settings}]}}]")
    app.push("-e", "JOB_S=60").succeeded()
    assert app.lrps()["site-worker"]["update"]["order"] == "STOP_FIRST"
    assert "worker/0 was killed" in app.run("app", "env", "site", "JOB_S=0").succeeded().err
    assert "killed" not in app.run("app", "env", "site", "A=1").succeeded().err


@pytest.mark.parametrize(
    ("arguments", "status", "text"),
    [
        (("site", "job", "--cron", "61 * * * *", "--", "true"), 2, "cron"),
        (("site", "job", "--cron", "0", "3", "*", "--", "true"), 2, "in quotes"),
        (("site", "job", "--cron", "@daily", "--tz", "Mars", "--", "true"), 2, "time_zone"),
        (("site", "job", "--", "true"), 2, "--cron"),
        (("site", "job", "--rm"), 3, "not found"),
    ],
)
def test_an_invalid_schedule_is_rejected(cluster, arguments, status, text):
    done = cluster.operator.run("app", "schedule", *arguments)
    assert (done.status, text in done.err) == (status, True), done.shown
