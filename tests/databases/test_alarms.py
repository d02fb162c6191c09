"""Real faults reach `db show`, `status` and the notifications while writes still succeed."""

import shlex
import shutil
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest

from diegod.database_tools.layout import REPORT_NAME
from diegod.models.databases.names import trial_name
from tests.cluster.waiting import until
from tests.databases.recovery import data_directory
from tests.small_disk import ext4

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

WITHIN_S = 300


@pytest.fixture
def notifications(cluster):
    received = []

    class Webhook(BaseHTTPRequestHandler):
        def do_POST(self):
            received.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
            self.send_response(200)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Webhook) as server:
        cluster.run("config", "set", "alerts.to", f"json://127.0.0.1:{server.server_port}/")
        Thread(target=server.serve_forever, daemon=True).start()
        yield received
        server.shutdown()
    cluster.run("config", "unset", "alerts.to")


def show(db, name):
    return db.run("show", name, "-o", "json").records[0]


def alarms(db):
    known = db.cluster.run("status", "-o", "json").records[0]["bbs"]["known_alarms"]
    return {each["kind"].removeprefix("database_"): each for each in known if each["domain"]}


def await_alarm(db, kind):
    return until(f"the alarm {kind}", lambda: alarms(db).get(kind), WITHIN_S)


def await_no_alarms(db):
    until("no alarms", lambda: not alarms(db), WITHIN_S)


def await_notification(notifications, text):
    until(f"a notification with {text}", lambda: text in "".join(notifications), WITHIN_S)


def run_fix(db, alarm):
    db.cluster.run(*shlex.split(alarm["command"])[1:])


@contextmanager
def on_small_disk(db, name, copy):
    """Move a database to a file system of about 400 MB, and yield its directory."""
    data = data_directory(db, name)
    owner = (data / REPORT_NAME).stat()
    db.cluster.run("lrp", "stop", name)
    shutil.move(data, copy)
    with ext4(data, 450):  # the files of a tmpfs would use the server's memory
        shutil.copytree(copy, data, symlinks=True, dirs_exist_ok=True)
        for each in (data, *data.rglob("*")):
            shutil.chown(each, owner.st_uid, owner.st_gid)
        try:
            db.cluster.run("lrp", "start", name)
            yield data
        finally:
            db.run("rm", name)


def test_postgres_reports_a_failing_archive_a_gap_and_a_filling_disk(db, notifications, tmp_path):
    (created,) = db.run("create", "shop", "-m", "256", "-o", "json").records
    assert (created["state"], created["alarms"], len(created["restorable"])) == ("running", [], 1)
    assert "nothing survives" in db.run("show", "shop").out
    db.sql("shop", "create table orders (note text)")
    write = "insert into orders values ('one')"

    with on_small_disk(db, "shop", tmp_path / "copy") as data:
        archive = data / "repository/archive"
        archive.chmod(0)
        db.sql("shop", write)
        await_alarm(db, "archive")
        assert show(db, "shop")["restorable"] is None
        assert db.cluster.dev.run("status", "--check").status == 1
        await_notification(notifications, "default/shop cannot archive")
        archive.chmod(0o700)
        await_no_alarms(db)

        # A base backup would close the gap at once, so those fail too.
        (data / "repository/backup/db").chmod(0o500)
        max(archive.glob("db/*/*/*.zst")).unlink()
        (data / "ballast").write_bytes(bytes(shutil.disk_usage(data).free - (120 << 20)))
        db.sql("shop", write)
        await_alarm(db, "disk")
        await_alarm(db, "gap")
        await_alarm(db, "backup")
        await_notification(notifications, "free on its disk")
        await_notification(notifications, "has a gap in its archive")
        assert db.sql("shop", f"{write}; select count(*) from orders") == "3"
        before = show(db, "shop")["restorable"][-1]["end"]

        (data / "ballast").unlink()
        (data / "repository/backup/db").chmod(0o700)
        until("a second period", lambda: (show(db, "shop")["restorable"] or [])[1:], WITHIN_S)
        assert show(db, "shop")["restorable"][-1]["start"] > before
        await_no_alarms(db)
        assert "with gaps" in db.run("ls").out

        assert "no trial restore yet" in db.cluster.run("status").out
        archive.chmod(0)
        db.cluster.dev.run("task", "dispatch", trial_name("default", "shop"), "--wait")
        archive.chmod(0o700)
        run_fix(db, await_alarm(db, "trial"))
        await_no_alarms(db)
        assert "trial restore passed" in db.cluster.run("status").out


def test_valkey_reports_its_memory_and_a_failing_server_until_it_stops(db):
    def call(*words):
        return db.run("shell", "jobs", "--", *words).out.strip()

    (created,) = db.run("create", "jobs", "--engine", "valkey", "-m", "64", "-o", "json").records
    assert (created["state"], created["alarms"], created["restorable"]) == ("running", [], None)
    db.run("shell", "jobs", given="".join(f"SETRANGE {n} 8000 x\n" for n in range(2100)).encode())
    memory = await_alarm(db, "memory")
    assert call("SET", "more", "1") == "OK"
    run_fix(db, memory)
    await_no_alarms(db)
    assert show(db, "jobs").items() >= {"state": "running", "memory_mb": 128, "alarms": []}.items()

    call("ACL", "SETUSER", "diegod", "-@all")
    await_alarm(db, "server")
    assert "jobs: failing, 1 alarm" in db.cluster.run("status").out
    db.cluster.run("lrp", "stop", "jobs")
    await_no_alarms(db)
    assert show(db, "jobs")["state"] == "stopped"
    db.run("rm", "jobs")
    assert "removed, data retained" in db.run("ls").out
