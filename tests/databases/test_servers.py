"""Creates, updates and removes servers, also concurrently and after interruptions."""

import signal
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from diegod.models.databases.servers import tool_command
from tests.cluster.dev import add_operator
from tests.cluster.terminal import ended
from tests.cluster.waiting import until
from tests.databases.databases import Databases

pytestmark = [pytest.mark.root, pytest.mark.cluster]


def password(db, name):
    return db.cluster.run("exec", name, "cat", "/run/secrets/database/role.diegod").out


def test_concurrent_and_killed_creations_give_one_database(db):
    killed = db.cluster.dev.terminal.start("db", "create", "shop")
    try:
        until("the secret exists", lambda: "db_shop" in db.cluster.run("secret", "ls").out, 600)
    finally:
        killed.send_signal(signal.SIGKILL)
        ended(killed)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: db.run("create", name), ["shop", "blog", "blog"]))
    for name in ("shop", "blog"):
        history = db.cluster.run("secret", "history", f"db_{name}", "-o", "json").records
        assert ["role.diegod" in each["changed_keys"] for each in history].count(True) == 1
    assert db.attempt("create", "shop", "-m", "1g").status == 4
    assert db.attempt("create", "shop", "--engine", "valkey").status == 4
    db.cluster.run("lrp", "stop", "shop")
    assert db.attempt("create", "shop").status == 4


def test_data_and_passwords_survive_updates_and_a_removal(db):
    db.run("create", "shop", "-m", "256")
    db.sql("shop", "create extension vector; create table t as select '[3,4]'::vector v")
    first = password(db, "shop")
    assert db.sql("shop", "show shared_buffers") == "64MB"
    db.cluster.run("lrp", "update", "shop", "-m", "384", "-e", "NOTE=retained")
    assert db.sql("shop", "show shared_buffers") == "96MB"
    db.run("update", "shop", "-m", "1g", "--size", "5g")
    assert db.sql("shop", "show shared_buffers") == "256MB"
    assert db.cluster.run("exec", "shop", "printenv", "NOTE").out == "retained\n"

    started = db.sql("shop", "select pg_postmaster_start_time()")
    assert "already has the newest packages" in db.run("update", "shop").err
    assert db.sql("shop", "select pg_postmaster_start_time()") == started

    db.run("rm", "shop")
    assert "diegod db create shop" in db.attempt("shell", "shop").err
    db.run("create", "shop")
    assert db.sql("shop", "select vector_norm(v) from t") == "5"
    assert password(db, "shop") == first
    assert db.sql("shop", "show shared_buffers") == "256MB"

    way_back = db.run("rm", "shop", "--delete-data").err.split("back: diegod db ")[1].split()[:4]
    for kind in (["secret"], ["volume"], ["lrp"], ["task", "schedule"]):
        assert "shop" not in db.cluster.run(*kind, "ls", "-o", "name").out

    db.run("create", "shop", "-m", "128")
    assert "already exists" in db.attempt(*way_back).err
    assert "Building" not in db.run(*way_back, "--as", "old").err
    assert db.sql("old", "select vector_norm(v) from t") == "5"
    assert (password(db, "old"), db.sql("old", "show shared_buffers")) == (first, "256MB")


def test_a_server_rejects_a_volume_that_is_in_use_or_has_another_format(db):
    db.run("create", "shop")
    db.sql("shop", "create table t as select 1")

    def logs(instance):
        done = db.cluster.dev.run("logs", instance)
        return done.out + done.err

    second = db.cluster.dev.run("exec", "shop", "--", *tool_command("serve"))
    assert "another instance is using" in second.err
    assert db.sql("shop", "table t") == "1"
    db.cluster.run("exec", "shop/0", "sh", "-c", "echo postgres-17-debian-12 >/data/format")
    db.cluster.run("lrp", "restart", "shop", "--detach")
    until("it exits", lambda: "has the files of postgres-17-debian-12" in logs("shop/0"), 120)


def test_only_the_databases_domain_can_connect_and_its_shell_is_unprivileged(db):
    db.run("create", "shop")
    assert db.cluster.run(*db.client_task("shop"), "psql", "-Atc", "select 1").out == "1\n"
    address = db.cluster.run("exec", "shop", "printenv", "CF_INSTANCE_INTERNAL_IP").out.strip()
    probe = ("--rm", "--", "nc", "-w", "3", address, "5432")
    db.cluster.run("task", "run", *probe)
    assert db.cluster.dev.run("task", "run", "-d", "other", *probe).status == 1
    assert db.cluster.run("exec", "shop", "printenv", "CF_INSTANCE_PORTS").out == "[]\n"
    for command in ("copy (select) to program 'true'", r"\! ls /data", r"\connect app postgres"):
        done = db.attempt("shell", "shop", "--", "-c", command)
        assert "ermission denied" in done.err or "authentication failed" in done.err, done.shown


def test_valkey_retains_its_keys_and_rejects_writes_before_it_is_killed(db):
    db.run("create", "jobs", "--engine", "redis", "-m", "64")
    db.run("shell", "jobs", "--", "set", "first", "job")
    fill = "".join(f"setrange key{number} 1000000 x\n" for number in range(80))
    done = db.attempt("shell", "jobs", given=fill.encode())
    assert "OOM command not allowed" in done.out + done.err
    db.run("update", "jobs", "-m", "128")
    assert db.run("shell", "jobs", "--", "getset", "first", "done").out == "job\n"
    until("a report exists", lambda: db.run("show", "jobs", "-o", "json").record["data_bytes"], 60)
    assert db.attempt("update", "jobs", "-m", "48").status == 4
    anonymous = ("env", "-u", "REDISCLI_AUTH", "valkey-cli", "get", "first")
    assert "NOAUTH" in db.cluster.run("exec", "jobs", *anonymous).out


def test_an_operator_of_one_domain_works_within_its_quota(db, request):
    cluster = db.cluster
    cluster.run("domain", "quota", "team", "--memory", "464")
    terminal = add_operator(cluster.dev, "ann", "team").with_environ(DIEGOD_DOMAIN="team")
    team = Databases(replace(cluster, dev=replace(cluster.dev, terminal=terminal)))
    request.addfinalizer(team.remove_all)
    assert "quota of domain team leaves 464 MB" in team.attempt("create", "shop").err
    team.run("create", "shop", "-m", "256")
    team.run("import", "shop", "-", given=b"create table t as select 1;\n")
    team.cluster.write("site", {"index.html": "hello"})
    team.cluster.push("site", "--db", "shop", "-m", "16")
    team.run("update", "shop")
    assert team.run("restore", "shop", "--as", "copy", "-o", "json").record["memory_mb"] == 128
    assert team.sql("copy", "table t") == "1"
    assert team.attempt("update", "shop").status == 6


@pytest.mark.parametrize(
    ("arguments", "status", "text"),
    [
        ("create Shop_DB", 2, "lowercase letters"),
        ("create shop --engine mongodb", 2, "postgres, valkey, mariadb"),
        ("create shop -m 32", 2, "at least 128 MB"),
        ("create shop -m 900g", 6, "MB of memory"),
        ("create shop --cell nowhere", 6, "named nowhere"),
        ("create index -d packages", 4, "already has an app or LRP"),
        ("update shop", 3, "not found"),
        ("rm shop", 3, "not found"),
    ],
)
def test_bad_input_stores_nothing(db, arguments, status, text):
    done = db.attempt(*arguments.split())
    assert (done.status, text in done.err) == (status, True), done.shown
    assert not db.run("ls").out
