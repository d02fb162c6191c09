"""The settings of `db update --set`, and those that were changed in another way."""

import shlex

import pytest

from tests.cluster.waiting import until

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(900)]

SHOWN = ("max_connections", "work_mem", "timezone", "search_path")


def shown(db, name):
    return db.sql(name, "".join(f"show {each};" for each in SHOWN)).splitlines()


def test_postgres_retains_its_settings_and_undoes_a_bad_one(db):
    path = '"$user", public, "it\'s\\"'
    settings = (
        "max_connections=150",
        "work_mem=8MB",
        "TimeZone='Europe/Berlin'",
        f"search_path={path}",
    )
    timeouts = ("statement_timeout=10s", "idle_session_timeout=1s", "log_statement=all")
    db.run("create", "shop", "-m", "256")
    db.cluster.run("exec", "shop", "psql", "-c", "alter system set work_mem = '2MB'")
    db.run("update", "shop", *(f"--set={each}" for each in (*settings, *timeouts)))
    expected = ["150", "8MB", "Europe/Berlin", path]
    assert shown(db, "shop") == expected

    started = db.sql("shop", "select pg_postmaster_start_time()")
    for flags, status, text in (
        (("--set", "fsync=off"), 2, "committed data"),
        (("--set", "wrok_mem=1MB"), 1, "wrok_mem"),
        (("--set", "max_connections=2"), 1, "reserved_connections"),
        (("--set", "shared_preload_libraries=missing"), 1, "missing"),
        (("--set", "shared_buffers=1GB"), 1, "raise -m"),
    ):
        done = db.attempt("update", "shop", *flags)
        assert (done.status, text in done.err) == (status, True), done.shown
    assert db.sql("shop", "select pg_postmaster_start_time()") == started
    done = db.attempt("update", "shop", "--set", "huge_pages=on", "--set", "huge_page_size=4GB")
    assert (done.status, "Rolled back" in done.err) == (1, True), done.shown
    assert "huge_pages" not in db.run("show", "shop").out

    db.run("rotate", "shop")
    assert "password" not in db.cluster.run("logs", "shop").out.lower()
    db.run("rm", "shop")
    db.run("create", "shop")
    assert shown(db, "shop") == expected

    db.cluster.run("exec", "shop", "psql", "-c", "alter system set random_page_cost = 3")
    warned = db.run("restore", "shop", "--as", "copy", "-m", "128").err
    assert "does not get work_mem=8MB" in warned
    assert shown(db, "copy") == ["150", "1MB", *expected[2:]]
    fix = warned.partition("To apply them: ")[2].splitlines()[0]
    db.run(*shlex.split(fix)[2:], "--set", "max_connections=")
    assert db.sql("copy", "show random_page_cost; show max_connections") == "3\n100"


def test_a_creation_with_a_bad_value_can_be_repaired(db):
    done = db.attempt("create", "shop", "-m", "128", "--set", "work_mem=much")
    assert (done.status, "work_mem" in done.err) == (1, True), done.shown
    db.run("update", "shop", "--set", "work_mem=")
    assert db.sql("shop", "show work_mem") == "1MB"


def test_a_valkey_cache_evicts_keys_after_a_restart(db):
    def call(*words):
        done = db.attempt("shell", "cache", "--", *words)
        return (done.out + done.err).strip()

    db.run("create", "cache", "--engine", "valkey", "-m", "48")
    assert "allkeys-lru" in db.attempt("update", "cache", "--set", "maxmemory-policy=lru").err
    db.run("update", "cache", "--set", "maxmemory-policy=allkeys-lru")
    db.cluster.run("lrp", "restart", "cache")
    writes = "".join(f"SETRANGE {n} 100000 x\n" for n in range(300))
    assert "OOM" not in db.run("shell", "cache", given=writes.encode()).out
    assert 0 < int(call("dbsize")) < 300

    assert call("config", "set", "timeout", "300") == "OK"
    assert "NOPERM" in call("config", "rewrite")
    until("the report", lambda: "timeout" in db.run("show", "cache").out, 60)
