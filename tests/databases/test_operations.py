"""The cluster finishes each operation without its client, and runs one at a time."""

import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.databases.records import abandon, await_success, operation_of, warnings
from tests.databases.recovery import insert, rejection, rows

pytestmark = [pytest.mark.root, pytest.mark.cluster]


def finish_alone(db, name, *arguments):
    assert abandon(db, name, *arguments).id
    await_success(db, name)


def url_of(db, app):
    return db.cluster.run("exec", app, "printenv", "DATABASE_URL").out.strip()


def accepts(db, url):
    return db.cluster.dev.run("exec", "shop", "--", "psql", url, "-c", "select").status == 0


def test_each_operation_of_a_single_server_completes_without_its_client(db):
    finish_alone(db, "shop", "create", "shop", "-m", "128")
    insert(db, "shop", 1)
    finish_alone(db, "shop", "update", "shop", "-m", "160", "--set", "work_mem=5MB")
    assert db.sql("shop", "show work_mem") == "5MB"

    db.cluster.write("site", {"index.html": "hello"})
    db.cluster.push("site", "--db", "shop", "-m", "16")
    old = url_of(db, "site")
    finish_alone(db, "shop", "rotate", "shop")
    assert [accepts(db, each) for each in (old, url_of(db, "site"))] == [False, True]

    restore = abandon(db, "copy", "restore", "shop", "--as", "copy")
    assert warnings(db, "database_unfinished") == []
    assert "has started its restore" in rejection(db, "restore", "shop", "--to=1s", "--as=copy")
    db.run("restore", "shop", "--as", "copy")
    assert (operation_of(db, "copy").id, rows(db, "copy")) == (restore.id, [1])

    finish_alone(db, "copy", "rm", "copy")
    assert db.run("show", "copy", "-o", "json").record["state"] == "removed"
    finish_alone(db, "copy", "rm", "copy", "--delete-data")
    assert db.run("ls", "-o", "name").out.split() == ["shop"]


def test_concurrent_updates_both_apply_and_an_interrupt_stops_only_the_watching(db):
    db.run("create", "jobs", "--engine", "valkey", "-m", "96")
    with db.cluster.dev.terminal.start("db", "update", "jobs") as patch:
        assert any(b"Building" in line for line in patch.stderr)
        patch.send_signal(signal.SIGINT)
        assert b"the cluster continues the update of jobs" in patch.stderr.read()

    done = db.run("update", "jobs", "-m", "256", "--set", "maxmemory-policy=allkeys-lru")

    assert "waiting: database jobs is busy with the update that user/" in done.err
    shown = db.run("show", "jobs", "-o", "json").record
    assert (shown["memory_mb"], shown["settings"]) == (256, {"maxmemory-policy": "allkeys-lru"})


def test_overlapping_rotations_run_in_turn(db):
    db.run("create", "shop", "-m", "128")
    db.cluster.write("site", {"index.html": "hello"})
    db.cluster.push("site", "--db", "shop", "-m", "16")
    old = url_of(db, "site")

    with ThreadPoolExecutor() as pool:
        done = [*pool.map(lambda _: db.run("rotate", "shop"), range(2))]

    assert sum("waiting: " in each.err for each in done) == 1
    db.cluster.run("lrp", "restart", "shop")
    assert [accepts(db, each) for each in (old, url_of(db, "site"))] == [False, True]
    assert db.sql("shop", "select count(*) from pg_roles where rolname like '%interim%'") == "0"
