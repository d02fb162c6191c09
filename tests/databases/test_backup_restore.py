"""`db restore` of the engines without an archive."""

import json
import re
import shlex
from datetime import UTC, datetime

import pytest

import diegod.sdk
from tests.cluster.terminal import use_in_process
from tests.cluster.waiting import until
from tests.databases.recovery import offsite_backups, rejection
from tests.databases.shop_dumps import rows
from tests.databases.test_recover import lost
from tests.push.packages import add_npm

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

RUN_SQL = """
const pool = require("mysql2/promise").createPool(process.env.DATABASE_URL)
pool.query(process.argv[2]).then(([x]) => console.log(JSON.stringify(x))).then(() => pool.end())
"""


def value(db, name):
    return db.run("shell", name, "--", "get", "answer").out.strip()


def test_mariadb_returns_to_the_moment_that_a_rollback_names(cluster, db):
    def push(statement):
        procfile = f"release: node sql.js '{statement}'\nidle: sleep 1d\n"
        cluster.write("blog", {"Procfile": procfile})
        cluster.push("blog", "--db", "posts")

    add_npm("mysql2@3")
    package = json.dumps({"dependencies": {"mysql2": "3"}})
    cluster.write("blog", {"package.json": package, "sql.js": RUN_SQL})
    assert "last 7 days" in db.run("create", "posts", "--engine", "mariadb", "-m", "192").err
    push("create view answer as select 42 n")
    rows(db, "posts", "create table posts (n int); insert into posts values (1), (2)")
    push("delete from posts")
    db.run("rotate", "posts")

    command = re.search(r"diegod db (restore .*)", cluster.run("app", "rollback", "blog").err)[1]
    db.run(*shlex.split(command))
    assert rows(db, "posts-before-2", "select n from posts") == "1 2"
    assert rows(db, "posts", "select n from posts") == ""
    db.run("bind", "posts-before-2", "--from", "posts", "--no-release-command")
    read = cluster.run("app", "run", "blog", "--", "node", "sql.js", "select n from answer")
    assert read.out.strip() == '[{"n":42}]'
    assert "on the disk of" in db.run("show", "posts").out


def test_valkey_is_restored_while_it_runs_is_stopped_or_has_lost_its_cell(cluster, db, tmp_path):
    def restored(*flags):
        done = db.run("restore", "jobs", "--as", "copy", *flags)
        found = value(db, "copy"), re.search("as of (.*)", done.err)[1]
        db.run("rm", "copy", "--delete-data")
        return found

    db.run("create", "jobs", "--engine", "valkey", "-m", "64", "--cell", "cell-2")
    db.run("shell", "jobs", "--", "set", "answer", "1")
    listing = ("volume", "backups", "db_jobs_default", "-o", "name")
    until("an automatic backup", lambda: cluster.run(*listing).out, 90)
    first, moment = restored()
    assert "To restore its oldest" in rejection(db, "restore", "jobs", "--to=1h", "--as=copy")
    assert "diegod backup setup" in rejection(db, "update", "jobs", "--repository", "local")
    assert db.run("ls", "-o", "name").out.split() == ["jobs"]

    db.run("shell", "jobs", "--", "set", "answer", "2")
    cluster.run("lrp", "stop", "jobs")
    assert (first, restored()[0], restored("--to", moment)) == ("1", "2", ("1", moment))

    cluster.run("lrp", "start", "jobs")
    until("the server", lambda: db.attempt("shell", "jobs", "--", "ping").status == 0, 60)
    db.run("shell", "jobs", "--", "set", "answer", "3")
    with offsite_backups(cluster, tmp_path):
        cluster.run("backup", "now")
        with (
            lost(db, "cell-2"),
            use_in_process(cluster.dev.terminal),
            diegod.sdk.connect() as sdk,
        ):
            copy = sdk.db_restore("jobs", "copy", to=datetime.now(UTC))
            assert (copy.cell_id, value(db, "copy")) == ("cell-1", "3")
            assert copy.last_operation.restored_at > datetime.fromisoformat(moment)
