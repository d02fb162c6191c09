"""Valkey retains what it has acknowledged, and `db update` repairs a server of release 0.5."""

import json
from pathlib import Path

import pytest

from diegod.database_tools.layout import VALKEY_DIRECTORY
from tests.cluster.waiting import until
from tests.databases.recovery import in_server, offsite_backups, rejection, volume_of
from tests.push.packages import add_npm, add_pypi

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

QUEUES = Path(__file__).with_name("queues")
COMMANDS = {"pyjobs": ("python", "jobs.py"), "nodejobs": ("node", "jobs.mjs")}
REPAIR = "diegod db update jobs -d default"


def call(db, *commands):
    return db.run("shell", "jobs", given="\n".join(commands).encode()).out.split()


def kill_server(db):
    def run_id():
        lines = db.attempt("shell", "jobs", "--", "info", "server").out.split()
        return [each for each in lines if each.startswith("run_id:")]

    before = run_id()
    (pid,) = (x.partition(":")[2] for x in call(db, "info server") if x.startswith("process_id:"))
    db.cluster.dev.run("exec", "jobs", "--", "sh", "-c", f"kill -KILL {pid}")
    until("a new server", lambda: run_id() not in ([], before), 120)


def push_queue_apps(cluster):
    add_pypi("rq", "celery[redis]")
    add_npm("bullmq@5")
    package = json.dumps({"dependencies": {"bullmq": "5"}})
    cluster.write("pyjobs", {"requirements.txt": "rq\ncelery[redis]\n"})
    cluster.write("nodejobs", {"package.json": package})
    for app, (_, file) in COMMANDS.items():
        cluster.write(app, {file: (QUEUES / file).read_text(), "Procfile": "idle: sleep 1d\n"})
        cluster.push(app, "--db", "jobs", "-m", "256")


def test_rq_bullmq_and_celery_retain_their_jobs(db, tmp_path):
    run = db.cluster.run

    def in_apps(*arguments):
        outputs = (run("app", "run", x, "--", *COMMANDS[x], *arguments).out for x in COMMANDS)
        return "".join(outputs).splitlines()

    db.run("create", "jobs", "--engine", "valkey")
    push_queue_apps(db.cluster)
    in_apps("add", "20")
    run("lrp", "restart", "jobs")
    in_apps("add", "3")
    kill_server(db)
    in_apps("add", "2")
    with offsite_backups(db.cluster, tmp_path):
        run("backup", "now")
        call(db, "flushall")
        run("lrp", "stop", "jobs")
        run("volume", "restore", volume_of(db, "jobs"))
        run("lrp", "start", "jobs")

    numbers = " ".join(map(str, [*range(20), *range(3), *range(2)]))
    assert in_apps("run") == [f"{each} {numbers}" for each in ("RQ", "Celery", "BullMQ")]
    kill_server(db)  # no finished job returns, and Celery's results remain
    assert in_apps("run") == ["RQ", f"Celery {numbers}", "BullMQ"]


def test_a_torn_transaction_costs_no_later_write(db):
    db.run("create", "jobs", "--engine", "valkey")
    torn = r"*1\r\n$5\r\nMULTI\r\n*3\r\n$3\r\nset\r\n$4\r\ntorn\r\n$1\r\n1\r\n*1\r\n$4\r\nEX"
    newest = f"$(ls -v {VALKEY_DIRECTORY}/*/*.incr.aof | tail -n 1)"
    in_server(db, "jobs", f"printf '{torn}' >>{newest}")
    kill_server(db)
    call(db, "set later 1")
    kill_server(db)
    assert call(db, "keys *") == ["later"]


@pytest.mark.parametrize(
    "steps", [["update jobs"], ["update jobs -m 100"], ["rm jobs", "create jobs"]], ids=" ".join
)
def test_a_repaired_server_has_the_data_from_just_before(db, earlier_db, steps):
    run = db.cluster.run
    earlier_db.run("create", "jobs", "--engine", "valkey")
    call(db, "set kept 1", "multi", "del kept", "set skipped 1", "incrby count 100", "exec")
    assert REPAIR in run("lrp", "restart", "jobs").err
    call(db, "multi", "incr count", "set queued 1", "exec")
    data = ("mget kept skipped count queued", "dbsize")
    assert call(db, *data) == ["1", "1", "1", "3"]
    for command in ("status", "status -o json", "db show jobs", "upgrade check"):
        assert REPAIR in db.cluster.dev.run(*command.split()).out, command

    for step in steps:
        print(db.run(*step.split()).err)

    assert call(db, *data) == ["1", "1", "1", "3"]
    assert REPAIR not in run("status").out
    in_server(db, "jobs", f"grep -r skipped {VALKEY_DIRECTORY}-0.5")


def test_a_server_is_reported_until_its_data_is_saved(db, earlier_db):
    run = db.cluster.run
    earlier_db.run("create", "jobs", "--engine", "valkey")
    call(db, "multi", "set a 1", "set b 2", "exec")

    in_server(db, "jobs", f"chmod 500 {VALKEY_DIRECTORY}")
    assert "cannot save its data" in rejection(db, "update", "jobs", "-m", "128")
    in_server(db, "jobs", f"chmod 700 {VALKEY_DIRECTORY}")
    run("lrp", "stop", "jobs")
    assert REPAIR in run("status").out

    assert "applies all transactions" in db.run("update", "jobs", "-m", "128").err
    run("lrp", "start", "jobs")
    assert call(db, "mget a b") == ["1", "2"]
