"""An import into MariaDB changes no value and leaves working code, or it changes nothing."""

import pytest

from tests.databases.databases import Databases
from tests.databases.mariadb_scripts import REJECTED, WORKING
from tests.databases.shop_dumps import rows

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

_STATE = "show tables; select @@collation_database, @@character_set_collations"


@pytest.fixture(scope="module")
def server(cluster):
    databases = Databases(cluster)
    try:
        databases.run("create", "shop", "--engine", "mariadb", "-m", "192")
        yield databases, rows(databases, "shop", _STATE)
    finally:
        databases.remove_all()


@pytest.fixture
def db(server):
    rows(server[0], "shop", "drop database app; create database app")
    return server[0]


@pytest.mark.parametrize(("dump", "statements", "expected"), WORKING.values(), ids=WORKING)
def test_a_dump_works_as_on_its_old_server(db, dump, statements, expected):
    assert "warning" not in db.run("import", "shop", "-", given=dump.encode()).err
    assert rows(db, "shop", statements) == expected


@pytest.mark.parametrize(("dump", "expected"), REJECTED.values(), ids=REJECTED)
def test_a_dump_that_would_not_work_changes_nothing(db, server, dump, expected):
    done = db.attempt("import", "shop", "-", given=dump.encode(errors="surrogateescape"))
    assert (done.status, "changed nothing" in done.err) == (1, True), done.err
    assert expected in done.err
    assert rows(db, "shop", _STATE) == server[1]


def test_collations_outlast_a_restart_and_an_export_until_the_operator_changes_them(db, tmp_path):
    dump, migration, expected = WORKING["collation of MySQL 8, routines first"]
    db.run("import", "shop", "-", given=dump.encode())
    db.run("export", "shop", str(tmp_path / "dump"))
    db.run("update", "shop", "--set", "max_connections=20")
    assert rows(db, "shop", migration) == expected
    rows(db, "shop", "drop database app; create database app")
    db.run("import", "shop", str(tmp_path / "dump"))
    assert rows(db, "shop", migration) == expected

    db.run("update", "shop", "--set", "collation_server=utf8mb4_bin")
    assert rows(db, "shop", "select @@collation_database") == "utf8mb4_bin"
    rows(db, "shop", "drop database app; create database app")
    db.run("import", "shop", "-", given=b"CREATE TABLE t CHARSET=utf8mb4 SELECT 1 n;")
    assert "COLLATE=utf8mb4_bin" in rows(db, "shop", "show create table t")
    db.run("update", "shop", "--set", "collation_server=")


def test_table_names_can_ignore_case(db):
    dump = b"CREATE TABLE Orders SELECT 1 n;\nCREATE PROCEDURE p() SELECT n FROM orders;"
    setting = ("--set", "lower_case_table_names=1")
    assert setting[1] in db.run("import", "shop", "-", given=dump).err
    assert "would hide app.Orders" in db.attempt("update", "shop", *setting).err
    db.run("create", "windows", "--engine", "mariadb", "-m", "192", *setting)
    assert "warning" not in db.run("import", "windows", "-", given=dump).err
    assert rows(db, "windows", "call p(); select n from ORDERS") == "1 1"
