"""Desktop clients, read-only roles, and the bindings of Compose services, LRPs and tasks."""

import json
import shlex
import signal

import pytest

from tests.cluster.waiting import until
from tests.databases.desktop import connected, query
from tests.databases.records import await_success, kill_at, warnings
from tests.databases.recovery import in_volume

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(900)]

IMAGE = ("--image", "debian:13-slim")
GUESTS = "select count(*) from pg_roles where rolname like '%guest.%'"


@pytest.fixture
def workloads(db):
    """Afterwards, remove the LRPs and schedules that refer to bindings, and unbind them."""
    yield
    databases = db.run("ls", "-o", "name").out.split()
    for name in {*db.cluster.run("lrp", "ls", "-d", "default", "-o", "name").out.split()} - {
        *databases
    }:
        db.cluster.dev.run("lrp", "rm", name)
    db.cluster.dev.run("task", "schedule", "rm", "nightly")
    for secret in db.cluster.run("secret", "ls", "-o", "name").out.split():
        match secret.split("_"):
            case ["db", name, "binding", "read" | "write", workload]:
                db.run("unbind", name, workload)


def variable(db, workload, name="DATABASE_URL"):
    return db.cluster.dev.run("exec", workload, "printenv", name).out.strip()


def logs_in(db, name, url):
    return db.cluster.dev.run("exec", name, "--", "psql", url, "-c", "select").status == 0


def follow_fix(db, *arguments):
    """Run a command that is rejected, then the command that its error ends with, and it again."""
    rejected = db.attempt(*arguments)
    assert rejected.status == 4, rejected.shown
    db.cluster.run(*shlex.split(rejected.err.rpartition(": diegod ")[2]))
    return db.run(*arguments)


def test_a_desktop_client_gets_a_temporary_role(db):
    db.run("create", "shop", "-m", "128")
    db.sql("shop", "create table orders (id serial, note text); insert into orders values (0, 'a')")
    with connected(db, "shop") as writer, connected(db, "shop", "--read-only") as reader:
        query(writer, "create schema later", "create table later.notes as select 'new' as text")
        assert (
            db.sql("shop", "select tableowner from pg_tables where tablename = 'notes'") == "owner"
        )
        assert query(reader, "table later.notes") == "new"
        for statement in (
            "delete from orders",
            "create table mine ()",
            "select nextval('orders_id_seq')",
            "set role owner",
        ):
            assert "permission denied" in query(
                reader, "set transaction_read_only = off; " + statement
            )
        assert "must be owner" in query(
            reader, "set transaction_read_only = off; drop table orders"
        )
        db.cluster.run("lrp", "restart", "shop")
        until("the role's return", lambda: query(reader, "select note from orders") == "a", 30)
    assert db.sql("shop", GUESTS) == "0"

    with connected(db, "shop", stop=signal.SIGKILL):
        assert db.sql("shop", GUESTS) == "1"
    until("the removal of a lost client's role", lambda: db.sql("shop", GUESTS) == "0", 150)

    analyst = "create role analyst login password 'a1' in role pg_read_all_data"
    db.cluster.run("exec", "shop", "psql", "-c", analyst)
    assert logs_in(db, "shop", "postgresql://analyst:a1@127.0.0.1/app")


def test_valkey_has_read_only_roles_and_new_passwords(db, workloads):
    def call(url, *words):
        cli = ("exec", "jobs", "--", "valkey-cli", "--no-auth-warning", "-u", url)
        done = db.cluster.dev.run(*cli, *words)
        return (done.out + done.err).strip()

    db.run("create", "jobs", "--engine", "valkey")
    with connected(db, "jobs") as writer, connected(db, "jobs", "--read-only") as reader:
        assert query(writer, "SET a 1", "INCR a") == "2"
        assert query(reader, "KEYS *", "GET a") == "b'2'"
        for command in ("DEL a", "FLUSHALL", "EVAL return(1) 0", "PUBLISH news 1", "CONFIG GET *"):
            assert "NoPermissionError" in query(reader, command), command
    assert "guest" not in db.run("shell", "jobs", "--", "acl", "users").out

    db.run("bind", "jobs", "lrp:viewer", "--read-only")
    db.cluster.run("lrp", "run", "viewer", *IMAGE, "--", "sleep", "999")
    old, console = variable(db, "viewer", "REDIS_URL"), variable(db, "jobs", "REDISCLI_AUTH")
    assert call(old, "get", "a") == "2"
    with db.cluster.dev.terminal.start(
        "exec", "jobs", "--", "valkey-cli", "-u", old, "subscribe", "news"
    ) as session:
        assert session.stdout.readline() == b"subscribe\n"
        db.run("rotate", "jobs", "viewer")
        assert session.wait(30) != 0
    assert "WRONGPASS" in call(old, "get", "a")
    db.run("rotate", "jobs")
    assert "WRONGPASS" in call(f"redis://diegod:{console}@jobs", "get", "a")
    new = variable(db, "viewer", "REDIS_URL")
    assert (call(new, "get", "a"), call(new, "del", "a")[:6]) == ("2", "NOPERM")


def test_bindings_of_other_workloads_last_rotate_and_move(db, earlier_db, workloads):
    cluster = db.cluster
    db.run("create", "one", "-m", "128")
    db.sql("one", "create table orders as select 1 as id")
    service = {"image": "debian:13-slim", "command": "sleep 999", "stop_grace_period": "0s"}
    service |= {"environment": {"DATABASE_URL": "postgres://db"}, "networks": ["back"]}
    project = {"services": {"web": service}, "networks": {"back": {}}}
    file = cluster.write("project", {"compose.yaml": json.dumps(project)})
    compose = ("compose", "-f", str(file / "compose.yaml"), "-p", "default")
    cluster.run(*compose, "up", "-d")
    assert db.attempt("bind", "one", "wbe").status == 3
    assert "--replace" in db.attempt("bind", "one", "web").err
    follow_fix(db, "bind", "one", "web", "--replace")
    cluster.run("exec", "web", "bash", "-c", "</dev/tcp/one/5432")
    web = variable(db, "web")
    version = cluster.run("lrp", "history", "web", "-o", "name").out
    assert "DATABASE_URL is ignored" in cluster.run(*compose, "up", "-d").err
    assert cluster.run("lrp", "history", "web", "-o", "name").out == version
    assert web in cluster.run(*compose, "run", "--rm", "web", "printenv", "DATABASE_URL").out

    flag = db.run("bind", "one", "task:nightly", "--read-only").err.split()[-2:]
    report = cluster.run(
        *db.client_task("one", "--rm", *flag), "sh", "-c", 'psql "$DATABASE_URL" -c "table orders"'
    )
    assert "(1 row)" in report.out
    action = {"run": {"path": "printenv", "args": ["DATABASE_URL"]}}
    task = {"rootfs": "docker://debian:13-slim", "action": action}
    schedule = {"kind": "task_schedule", "name": "nightly", "cron": "0 0 1 1 *", "task": task}
    cluster.run("apply", "-", given=json.dumps(schedule).encode())
    for name in ("site", "stats"):
        cluster.write(
            name,
            {
                "index.html": "hello",
                "manifest.yml": json.dumps({"applications": [{"name": name, "services": ["one"]}]}),
            },
        )
        cluster.push(name)
    assert "with other permissions" in db.attempt("bind", "one", "stats", "--read-only").err
    db.run("bind", "one", "stats", "--read-only", "--replace")
    cluster.push("stats")
    earlier_db.cluster.push("stats")
    stats = variable(db, "stats")
    assert stats.startswith("postgresql://read_stats:")
    cluster.write("late", {"index.html": "hello"})
    earlier_db.cluster.push("late", "--db", "one")  # it revokes the bindings of removed apps
    cluster.run("app", "rm", "late")
    shown = db.run("show", "one", "-o", "json").record
    bound = shown["apps"], shown["workloads"], shown["read_only"]
    assert bound == (["site", "stats"], ["nightly", "web"], ["nightly", "stats"])
    assert "is bound to nightly, site, stats, web" in db.attempt("rm", "one").err

    old = [web, stats, variable(db, "site")]
    cluster.run("lrp", "stop", "one")
    in_volume(db, "one", "cp -a postgres before-rotation")
    cluster.run("lrp", "start", "one")
    # An open session can change its own password, also during the rotation.
    change = "alter role session_user password 'mine' \\watch 0.2"
    script = f'echo "set role none; {change}" | psql "$0"'
    with cluster.dev.terminal.start("exec", "one", "--", "sh", "-c", script, web) as session:
        assert session.stdout.readline()
        kill_at(db, "Replacing the passwords", "rotate", "one")
        old.append(variable(db, "site"))
        await_success(db, "one")
        assert session.wait(30) != 0
    assert db.sql("one", "select count(*) from pg_roles where rolname like '%interim%'") == "0"
    assert not warnings(db, "database_unfinished")
    old.append("postgresql://write_web:mine@one/app")
    new = [variable(db, each) for each in ("web", "stats", "site")]
    assert [logs_in(db, "one", each) for each in (*old, *new)] == [False] * 5 + [True] * 3
    db.run("restore", "one", "--as", "two", "--replacement")
    cluster.run("lrp", "stop", "one")
    in_volume(db, "one", "rm -r postgres repository; mv before-rotation postgres")
    cluster.run("lrp", "start", "one")
    assert [logs_in(db, "one", each) for each in (*old, *new)] == [False] * 5 + [True] * 3

    assert "two: nightly, site, stats, web" in follow_fix(db, "bind", "two", "--from", "one").err
    assert "one has no bindings" in db.run("bind", "two", "--from", "one").err
    assert "replace one with two" in cluster.push("site")
    db.run("rm", "one", "--delete-data")
    assert "edit the manifest" in cluster.push("site")
    cluster.run(*compose, "up", "-d")
    moved = [variable(db, each) for each in ("web", "stats", "site")]
    cluster.run("task", "dispatch", "nightly", "--wait")
    assert [x.split(":")[1] for x in moved] == ["//write_web", "//read_stats", "//app_site"]
    assert all(x.endswith("@two:5432/app") and logs_in(db, "two", x) for x in moved)
    assert not any(logs_in(db, "two", x.replace("@one", "@two")) for x in new)

    db.run("unbind", "two", "web")
    assert (variable(db, "web"), logs_in(db, "two", moved[0])) == ("", False)
    cluster.run("app", "rm", "stats")
    assert not logs_in(db, "two", moved[1])


def test_a_chosen_scheme_survives_a_rotation_a_restore_and_a_move(db, earlier_db, workloads):
    def start_worker():
        cluster.run("lrp", "run", "worker", *IMAGE, "--stop-timeout", "1s", "--", "sleep", "999")

    def urls():
        return [variable(db, "site"), variable(db, "worker")]

    cluster = db.cluster
    db.run("create", "one", "-m", "128")
    cluster.write("site", {"index.html": "hello"})
    earlier_db.cluster.push("site", "--db", "one")
    start_worker()
    for target in ("site", "worker"):
        assert db.attempt("bind", "one", target, "--as", "PORT").status == 2
        assert db.attempt("bind", "one", target, "--scheme", "mysql").status == 2
    assert "db rotate one site" in db.attempt("bind", "one", "site", "--scheme", "postgres").err
    db.run("rotate", "one", "site")
    for target in ("site", "worker"):
        db.run("bind", "one", target, "--scheme", "postgres")
    db.run("rotate", "one")
    assert all(x.startswith("postgres://") and logs_in(db, "one", x) for x in urls())

    db.run("restore", "one", "--as", "two")
    db.run("bind", "two", "--from", "one")
    cluster.push("site")
    cluster.run("lrp", "rm", "worker")
    start_worker()
    assert all(x.startswith("postgres://") and "@two:" in x for x in urls())
    [entry] = cluster.run("app", "manifest", "site", "-o", "json").record["applications"]
    assert entry["services"] == [{"name": "two", "scheme": "postgres"}]
    db.run("bind", "one", "worker", "--replace")
    assert variable(db, "worker").startswith("postgres://")
    db.run("bind", "one", "worker", "--scheme", "postgresql")
    assert variable(db, "worker").startswith("postgresql://")


def test_earlier_tools_get_no_read_only_role(db, earlier_db):
    earlier_db.run("create", "old", "-m", "128")
    for command in (("connect",), ("rotate",), ("bind", "task:report", "--read-only")):
        done = db.attempt(command[0], "old", *command[1:])
        assert (done.status, "diegod db update old" in done.err) == (4, True), done.shown
    db.run("bind", "old", "task:report")
    assert "bound to report" in earlier_db.attempt("rm", "old").err
    db.run("unbind", "old", "report")
