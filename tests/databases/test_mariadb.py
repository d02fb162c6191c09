"""MariaDB with the dumps of real programs, a real driver, and the operations of later months."""

import gzip
import json
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.cluster.waiting import until
from tests.databases.records import kill_at
from tests.databases.shop_dumps import DUMPS, check_shop, rows
from tests.push.packages import add_npm
from tests.push.request_loop import no_failed_request

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

MYSQL_8 = (DUMPS / "mysql8.sql").read_bytes()
OBJECTS = "show tables; show events; show function status where db = 'app'"
RAILS = """
create database app_cache; create database app_queue;
create table app_queue.jobs select '🎉' name; create view waiting as select * from app_queue.jobs;
"""
MYSQL2_APP = """
const pool = require("mysql2/promise").createPool(process.env.DATABASE_URL)
require("http").createServer(async (request, response) => {
  const [rows] = await pool.query(decodeURIComponent(request.url.slice(1)) || "select 1")
  response.end(JSON.stringify(rows))
}).listen(process.env.PORT)
"""


def is_empty(db):
    done = db.attempt("shell", "shop", "--", "-Ne", OBJECTS)
    return (done.status, done.out) == (0, "")


@pytest.fixture(autouse=True)
def shop(db):
    db.run("create", "shop", "--engine", "mysql", "-m", "192")


def test_the_dumps_of_each_program_import_with_their_rows(db, tmp_path):
    phpmyadmin = (DUMPS / "phpmyadmin.sql").read_bytes()
    # Only line ends outside of the routine's text become CRLF.
    head, separator, tail = MYSQL_8.partition(b"CREATE DEFINER=`root`@`localhost` FUNCTION")
    saved = b"\xef\xbb\xbf" + head.replace(b"\n", b"\r\n") + separator + tail
    for dump in (MYSQL_8, gzip.compress(phpmyadmin), saved):
        rows(db, "shop", "drop database app; create database app")
        assert "definers" in db.run("import", "shop", "-", given=dump).err
        check_shop(db, "shop")
    assert "already has tables" in db.attempt("import", "shop", "-", given=MYSQL_8).err

    rows(db, "shop", "create table big (b longblob); insert into big values (repeat(x'ff', 1e7))")
    db.run("export", "shop", str(tmp_path / "own.sql"))
    db.run("import", "shop", str(tmp_path / "own.sql"), "--as", "copy")
    check_shop(db, "copy")
    assert rows(db, "copy", "select b = repeat(x'ff', 1e7) from big") == "1"
    db.run("create", "jobs", "--engine", "postgres", "-m", "128")
    assert (
        "is a PostgreSQL database"
        in db.attempt("import", "shop", "-", "--as", "jobs", given=MYSQL_8).err
    )


def test_all_databases_of_rails_are_exported_and_imported_together(db, tmp_path):
    archive, names = tmp_path / "all.tar", "show databases like 'app%'"
    empty = "drop database app; create database app; drop database app_queue;"
    db.run("import", "shop", "-", given=MYSQL_8)
    rows(db, "shop", RAILS)
    db.run("export", "shop", str(archive))
    db.run("import", "shop", str(archive), "--as", "copy")
    check_shop(db, "copy")
    assert rows(db, "copy", f"select * from waiting; {names}") == "🎉 app app_cache app_queue"

    rows(db, "shop", "drop database app; create database app")
    assert "already has tables" in db.attempt("import", "shop", str(archive)).err
    assert rows(db, "shop", "select * from app_queue.jobs") == "🎉"
    rows(db, "shop", empty)
    damaged = archive.read_bytes().replace(b"INSERT INTO `jobs`", b"INSERT INTO `none`")
    done = db.attempt("import", "shop", "-", given=damaged)
    assert ("database app_queue:" in done.err, "changed nothing" in done.err) == (True, True)
    assert (is_empty(db), rows(db, "shop", names)) == (True, "app app_cache")

    db.run("import", "shop", str(archive), "--only", "app_queue")
    assert rows(db, "shop", "select * from jobs") == "🎉"


def test_an_export_waits_for_a_stalled_reader(db):
    rows(db, "shop", "create table t select repeat('x', 1000) a from seq_1_to_100000")
    start = db.cluster.dev.terminal.start
    with start("db", "export", "shop", "-") as export:
        export.stdout.read(1)
        time.sleep(70)  # MariaDB's own limit is 60 s
        assert export.stdout.read().count(b"x" * 1000) == 100_000
        assert export.wait() == 0


def test_a_failed_import_leaves_an_empty_database(db):
    for dump, expected in (
        (MYSQL_8[: MYSQL_8.index(b"-- Final view")], "truncated"),
        (MYSQL_8 + b"create table t (a text collate utf8mb4_ja_0900_zz);", "'utf8mb4_ja_0900_zz'"),
        (MYSQL_8 + b"\\! echo ran;\n", "Unknown command"),
        (MYSQL_8 + b"system echo ran;\n", "are never run"),
        (MYSQL_8 + b"source /etc/hostname;\n", "are never run"),
        (MYSQL_8 + b"load data local infile '/etc/hostname' into table changes;", "local"),
        (MYSQL_8 + b"execute immediate 'create user x';", "permissions of a binding"),
        (MYSQL_8 + b"USE `two`;\nCREATE TABLE t (a int);\n", "--only"),
        ((DUMPS / "heroku.sql").read_bytes(), "a PostgreSQL dump"),
    ):
        done = db.attempt("import", "shop", "-", given=dump)
        assert (done.status, "changed nothing" in done.err) == (1, True), done.err
        assert expected in done.err
        assert is_empty(db)

    # The cell kills the container of a client that exits, so the server empties the database.
    start, second = db.cluster.dev.terminal.start, db.cluster.sources / "second.sql"
    second.write_bytes(MYSQL_8)
    for is_repeated_immediately in (False, True):
        with start("db", "import", "shop", "-", stdin=subprocess.PIPE) as first:
            try:
                first.stdin.write(MYSQL_8 + b"do sleep(600); create table late (a int);\n")
                first.stdin.close()
                until("it waits", lambda: "sleep(600)" in rows(db, "shop", "show processlist"), 60)
                kill_at(db, "is busy with the import", "import", "shop", str(second))
                check_shop(db, "shop")
            finally:
                first.terminate()
        if not is_repeated_immediately:
            until("the database is empty", lambda: is_empty(db), 60)
    db.run("import", "shop", "-", given=MYSQL_8)
    db.run("update", "shop", "--set", "max_connections=20")
    until("the report", lambda: " of 20" in db.run("show", "shop").out, 90)
    check_shop(db, "shop")


def test_an_app_with_mysql2_through_rotation_unbinding_and_updates(cluster, db):
    def ask(statement):
        return cluster.request("store", "/" + statement.replace(" ", "%20")).json

    add_npm("mysql2@3")
    package = {"dependencies": {"mysql2": "3"}, "scripts": {"start": "node app.js"}}
    cluster.write("store", {"package.json": json.dumps(package), "app.js": MYSQL2_APP})
    cluster.push("store", "--db", "shop")
    ask("create view answer as select 42 n")
    variables = cluster.run("exec", "store", "--", "env").out.split()
    assert {"WORDPRESS_DB_HOST=shop", "DB_USER=app_store", "DB_PORT=3306"} <= {*variables}

    with no_failed_request(cluster, "store", "/select%20n%20from%20answer"):
        db.run("rotate", "shop")
    assert "unknown variable" in db.attempt("update", "shop", "--set", "optimizer_x=1").err
    assert "Raise -m" in db.attempt("update", "shop", "--set", "innodb_buffer_pool_size=1G").err
    assert "'Mars'" in db.attempt("update", "shop", "--set", "default_time_zone=Mars").err
    db.run("update", "shop", "--set", "default_time_zone=Asia/Tokyo", "--set", "max_connections=10")
    assert ask("select @@time_zone zone") == [{"zone": "Asia/Tokyo"}]

    with ThreadPoolExecutor(10) as pool:  # the driver's pool retains these connections
        assert len([*pool.map(ask, ["select sleep(2)"] * 10)]) == 10
    until("the alarm", lambda: "The role app_store has 10" in db.run("show", "shop").out, 120)
    assert rows(db, "shop", "select n from answer") == "42"

    cluster.run("app", "rm", "store")
    assert rows(db, "shop", "select n from answer") == "42"
    db.run("rm", "shop")
    db.run("create", "shop")
    assert rows(db, "shop", "select n from answer") == "42"
