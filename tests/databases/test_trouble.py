"""Exhausted connections, locks, memory kills, a full disk and a damaged file each have a name."""

import json
import re
import shlex
import shutil
from contextlib import ExitStack, contextmanager
from subprocess import PIPE

import pytest

from diegod.database_tools.layout import (
    DAMAGED_DIRECTORY,
    REPORT_NAME,
    VALKEY_DIRECTORY,
)
from tests.cluster.dev import add_operator
from tests.cluster.terminal import ended
from tests.cluster.waiting import until
from tests.databases.databases import Databases
from tests.databases.recovery import data_directory, in_server
from tests.databases.test_alarms import alarms, await_alarm, on_small_disk, run_fix, show

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

WITHIN_S = 120
PRIVATE = "private-text"
#: One process has all connections, because it shares the server's memory.
POOL = """
import ctypes, time
for _ in range(100):
    ctypes.CDLL("libpq.so.5").PQconnectdb(b"postgresql://pool:p@127.0.0.1/app?sslmode=disable")
time.sleep(600)
"""


@pytest.fixture(scope="class")
def db(cluster, request):
    """The commands, with the database `shop` that the tests of a class share."""
    databases = Databases(cluster)
    try:
        databases.run("create", "shop", *request.cls.FLAGS)
        yield databases
    finally:
        databases.remove_all()


@contextmanager
def running(db, *arguments):
    process = db.cluster.dev.terminal.start(*arguments)
    try:
        yield process
    finally:
        process.terminate()
        print(ended(process).shown[-2000:])


def as_superuser(db, script):
    psql = ("psql", "-vON_ERROR_STOP=1")
    db.cluster.run("exec", "-i", "shop", "--", *psql, given=script.encode())


def await_gone(db, kind):
    until(f"the end of the alarm {kind}", lambda: kind not in alarms(db), WITHIN_S)


def await_problem(db, kind):
    def problem():
        alarm = alarms(db).get(kind)
        return alarm and not alarm["is_warning"] and alarm

    alarm = until(f"the problem {kind}", problem, WITHIN_S)
    print(alarm["what"], "|", alarm["fix"])
    assert db.cluster.dev.run("status", "--check").status == 1
    return alarm


def await_health(db):
    until("health", lambda: db.cluster.dev.run("status", "--check").status == 0, WITHIN_S)


@contextmanager
def session(db, script):
    """Run statements in a session that stays open."""
    process = db.cluster.dev.terminal.start("db", "shell", "shop", stdin=PIPE)
    try:
        process.stdin.write(f"{script};\n".encode())
        process.stdin.flush()
        yield
    finally:
        process.terminate()
        ended(process)


def terminate_blocker(db, alarm):
    shown = db.cluster.run(*shlex.split(alarm["command"])[1:]).out
    pid = re.search(r"session (\d+)", alarm["what"])[1]
    command = re.search(rf"session {pid} .*To terminate it: (.*)", shown)[1]
    db.cluster.dev.terminal.shell(command).succeeded()


def fill(data, free_mb=0):
    (data / "ballast").write_bytes(bytes(shutil.disk_usage(data).free - (free_mb << 20)))


def await_state(db, state):
    until(f"the state {state}", lambda: show(db, "shop")["state"] == state, WITHIN_S)


class TestPostgres:
    FLAGS = ("-m", "256", "--set", "work_mem=3MB", "--extension", "earthdistance")

    def test_the_shell_connects_while_an_app_has_all_connections(self, db):
        as_superuser(db, "create role pool login password 'p' in role owner")
        with running(db, "exec", "shop", "--", "python3", "-c", POOL):
            assert "The role pool has 9" in await_problem(db, "connections")["what"]
            assert db.sql("shop", "select 1") == "1"
            shown = show(db, "shop")
            assert shown["connections"] >= shown["connections_max"] - 2 == 91
            assert 0 < shown["transaction_id_age"] < 10_000
            db.sql(
                "shop",
                "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'pool'",
            )

    def test_old_transaction_ids_and_unrecorded_settings_are_named(self, db):
        as_superuser(db, "alter system set autovacuum = off; select pg_reload_conf();")
        as_superuser(db, "alter system set jit_above_cost = 1")
        # The IDs wrap around, so this one is 1,294 million transactions in the past.
        as_superuser(db, "update pg_database set datfrozenxid = '3000000000' where datname = 'app'")
        alarm = await_alarm(db, "wraparound")
        shown = show(db, "shop")
        assert "jit_above_cost" in shown["unrecorded_settings"]
        assert (shown["settings"], shown["extensions"]) == ({"work_mem": "3MB"}, ["earthdistance"])
        run_fix(db, alarm)
        assert db.sql("shop", "select max(age(datfrozenxid)) < 1e6 from pg_database") == "t"
        as_superuser(db, "alter system reset all; select pg_reload_conf();")

    def test_a_push_shows_the_blocker_and_only_operators_see_queries(self, db):
        cluster = db.cluster
        db.sql("shop", "create table orders (n int)")
        image = db.client_task("shop")[3]
        entry = {"name": "web", "memory": "64M", "docker": {"image": image}, "no-route": True}
        entry |= {"command": "sleep 1d", "health-check-type": "process"}
        entry["release-command"] = "psql $DATABASE_URL -c 'alter table orders add note text'"
        source = cluster.write("web", {"manifest.yml": json.dumps({"applications": [entry]})})
        hold = ("-c", "set application_name = 'report'", "-c", "begin", "-c", "table orders")
        hold += ("-c", f"select '{PRIVATE}'", "-c", r"\! sleep 600")
        reader = add_operator(cluster.dev, "rita", "default")
        cluster.run("user", "add", "rita", "--role", "reader", "--domain", "default")

        with (
            running(db, "db", "shell", "shop", "--", *hold),
            running(db, "push", str(source), "--db", "shop") as push,
        ):
            output = ""
            while "To terminate it" not in output:
                output += (line := push.stderr.readline().decode())
                assert line, output
            assert "(diegod, report, idle in transaction" in output
            blocker, migration = show(db, "shop")["sessions"]
            assert (migration["role"], migration["blocked_by"]) == ("app_web", [blocker["pid"]])
            assert blocker["query"] == f"select '{PRIVATE}'"
            print(shown := db.run("show", "shop").out)
            assert PRIVATE in shown

            for_reader = reader.run("db", "show", "shop").succeeded()
            assert f"pg_terminate_backend({blocker['pid']})" in for_reader.out
            assert for_reader.err == ""
            public = (
                *(output, for_reader.out, db.run("ls", "-o", "json").out),
                *(cluster.run("status", "-o", "json").out, cluster.run("logs", "shop").shown),
                in_server(db, "shop", f"cat /data/{REPORT_NAME}"),
            )
            assert not [each for each in public if PRIVATE in each]

            cluster.dev.terminal.shell(line.partition("To terminate it: ")[2]).succeeded()
            assert push.wait(WITHIN_S) == 0
        assert db.attempt("shell", "shop", "--", "-c", f"select '{PRIVATE}'::int").status
        until("the log has it", lambda: PRIVATE in cluster.run("logs", "shop").shown, WITHIN_S)
        log = reader.run("logs", "shop").succeeded().shown
        assert (PRIVATE in log, log.count("operator role")) == (False, 1)
        for command in ("app show web", "app ls", "app releases web", "app manifest web", "status"):
            assert "alter table" not in reader.run(*command.split()).succeeded().shown
        cluster.run("user", "rm", "rita")
        cluster.run("app", "rm", "web")

    def test_a_lock_and_a_read_only_setting_are_problems_until_they_end(self, db):
        db.sql("shop", "create table locked (n int)")
        with session(db, "select pg_advisory_lock(1); begin; lock table locked"):
            held = "select count(*) from pg_locks where relation = 'locked'::regclass"
            until("the lock", lambda: db.sql("shop", held) == "1", WITHIN_S)
            retries = f"insert into locked values (length('{PRIVATE}'));" * 10
            with (
                session(db, "select pg_advisory_lock(1)"),
                session(db, f"set lock_timeout = '40s'; {retries}"),
            ):
                alarm = await_problem(db, "lock")
                assert "(role diegod, idle in transaction). 1 query is waiting" in alarm["what"]
                assert PRIVATE not in str(alarm)
                terminate_blocker(db, alarm)
        db.sql("shop", "alter database app set default_transaction_read_only = on")
        await_problem(db, "read_only")
        assert "lock" not in alarms(db)
        db.sql("shop", "alter database app reset default_transaction_read_only")
        await_health(db)

    def test_a_memory_kill_names_the_limit(self, db):
        statement = "set work_mem = '4GB'; select count(*) from generate_series(1, 1e8)"
        assert db.attempt("shell", "shop", "--", "-c", statement).status
        alarm = await_alarm(db, "memory_kill")
        assert "256 MB" in alarm["what"]
        run_fix(db, alarm)
        await_state(db, "running")
        assert show(db, "shop")["alarms"] == []

    def test_a_table_can_be_dropped_each_time_that_wal_fills_the_disk(self, db, tmp_path):
        write = "insert into t select repeat('x', 1000) from generate_series(1, 5000);\n"
        as_app = ("exec", "shop", "--", "psql", "app", "-c", "create table later ()")
        with on_small_disk(db, "shop", tmp_path / "copy") as data:
            for _ in range(2):
                db.sql("shop", f"create table t (x text); {write * 20} vacuum t")
                # Without the slot, a checkpoint could free enough space.
                slot = "select pg_create_physical_replication_slot('s', true);"
                as_superuser(db, f"checkpoint; {slot}")
                fill(data)
                wal = "select pg_logical_emit_message(true, '', repeat('x', 1000000));\n"
                assert db.attempt("shell", "shop", given=wal.encode() * 1000).status
                await_state(db, "failing")
                await_alarm(db, "read_only")
                await_alarm(db, "disk")
                assert db.cluster.dev.run("status", "--check").status == 1
                assert "read-only" in db.cluster.dev.run(*as_app).err
                db.cluster.run("lrp", "restart", "shop")
                assert db.sql("shop", "select count(*) from t; drop table t") == "100000"
                await_state(db, "running")
                db.cluster.run(*as_app, "-c", "drop table later")
                (data / "ballast").unlink()
                as_superuser(db, "select pg_drop_replication_slot('s'); checkpoint;")
                await_gone(db, "read_only")


class TestValkey:
    FLAGS = ("--engine", "valkey", "-m", "64", "--set", "maxclients=50")

    def call(self, db, *words):
        return db.run("shell", "shop", "--", *words).out.strip()

    def test_the_shell_connects_while_clients_have_all_connections(self, db):
        script = (
            "import socket, time\n"
            "held = [socket.create_connection(('127.0.0.1', 6379)) for _ in range(60)]\n"
            "time.sleep(600)"
        )
        with running(db, "exec", "shop", "--", "python3", "-c", script):
            assert "49 of 49" in await_problem(db, "connections")["what"]
            assert "server" not in alarms(db)
            assert self.call(db, "ping") == "PONG"
        limit = ("config", "get", "maxclients")
        until("the usual limit", lambda: self.call(db, *limit).split() == ["maxclients", "50"])

    def test_the_kill_of_the_container_names_the_limit(self, db):
        script = "local t = {} for i = 1, 1e3 do t[i] = string.rep('x', 1e6) .. i end"
        assert db.attempt("shell", "shop", "--", "eval", script, "0").status
        assert "64 MB" in await_alarm(db, "memory_kill")["what"]
        await_state(db, "running")
        assert "memory_kill" in alarms(db)

    @pytest.mark.parametrize(
        ("tail", "verdict"), [(bytes(4096), "are zeros"), (b"\0*1\r\n", "acknowledged writes")]
    )
    def test_a_damaged_file_is_repaired_on_request_and_retained(self, db, tail, verdict):
        self.call(db, "set", "kept", verdict)
        data = data_directory(db, "shop")
        db.cluster.run("lrp", "stop", "shop")
        (file,) = data.glob(f"{VALKEY_DIRECTORY.rpartition('/')[2]}/*/*.incr.aof")
        file.write_bytes(damaged := file.read_bytes() + tail)
        db.cluster.dev.run("lrp", "start", "shop", "--detach").succeeded()
        await_state(db, "crashed")
        alarm = await_alarm(db, "damage")
        assert verdict in alarm["what"]
        assert file.read_bytes() == damaged

        run_fix(db, alarm)
        assert self.call(db, "get", "kept") == verdict
        kept = (data / DAMAGED_DIRECTORY.rpartition("/")[2]).iterdir()
        assert damaged in [each.read_bytes() for each in kept]
        await_gone(db, "damage")

    def test_the_data_limit_is_a_problem_until_keys_are_deleted(self, db):
        writes = "".join(f"SETRANGE {n} 8000 x\n" for n in range(3000))
        assert "OOM" in db.attempt("shell", "shop", given=writes.encode()).shown
        await_problem(db, "memory")
        assert show(db, "shop")["state"] == "failing"
        self.call(db, "flushall")
        await_health(db)
        assert self.call(db, "dbsize") == "0"

    def test_the_problem_of_a_full_disk_ends_without_a_restart(self, db, tmp_path):
        with on_small_disk(db, "shop", tmp_path / "copy") as data:
            self.call(db, "eval", "for i = 1, 1e5 do redis.call('set', i, math.random()) end", "0")
            fill(data)
            db.attempt("shell", "shop", "--", "bgrewriteaof")
            await_problem(db, "disk")
            until("its failure", lambda: "bgrewrite_status:err" in self.call(db, "info"), WITHIN_S)
            (data / "ballast").unlink()
            assert self.call(db, "set", "after", "1") == "OK"
            await_health(db)
            until("a rewrite", lambda: "bgrewrite_status:ok" in self.call(db, "info"), WITHIN_S)
            await_gone(db, "server")
            assert show(db, "shop")["state"] == "running"
        db.run("rm", "shop", "--delete-data")
        db.run("create", "shop", *self.FLAGS)

    def test_the_disk_alarm_outlasts_a_crash_loop(self, db, tmp_path):
        with on_small_disk(db, "shop", tmp_path / "copy") as data:
            fill(data)
            (data / "valkey").chmod(0)
            db.attempt("shell", "shop", "--", "shutdown", "nosave", "force")
            for _ in range(3):
                await_state(db, "crashed")
                assert "disk" in alarms(db)
                assert "database_disk" in [each["kind"] for each in show(db, "shop")["alarms"]]


class TestMariadb:
    FLAGS = ("--engine", "mariadb", "-m", "192", "--set", "default_time_zone=+05:00")

    def sql(self, db, script):
        return db.run("shell", "shop", "--", "-Ne", script).out.strip()

    def open_session(self, db, sessions, script):
        """Return the id of a session that has run these statements."""
        sessions.enter_context(session(db, f"{script}; do get_lock('{script}', 0)"))
        owner = f"select ifnull(is_used_lock('{script}'), 0)"
        return until("the session", lambda: int(self.sql(db, owner)), WITHIN_S)

    def test_a_row_lock_is_a_problem_although_each_wait_times_out(self, db):
        self.sql(db, "create table stock (id int primary key) select 1 id")
        retries = "declare continue handler for 1205 do 0; " + "delete from stock; " * 10
        with ExitStack() as sessions:
            blocker = self.open_session(db, sessions, "begin; select * from stock for update")
            script = f"delimiter //\nbegin not atomic {retries} end//\n"
            sessions.enter_context(session(db, script))
            alarm = await_problem(db, "lock")
            assert f"session {blocker} (role diegod, idle in transaction). 1 query" in alarm["what"]
            terminate_blocker(db, alarm)
            await_health(db)

    def test_metadata_locks_have_their_blockers(self, db):
        self.sql(db, "create table orders (n int); create table users (n int)")
        with ExitStack() as sessions:
            self.open_session(db, sessions, "begin; select * from users")
            reader = self.open_session(db, sessions, "begin; select * from orders")
            locker = self.open_session(db, sessions, "lock tables users read")
            sessions.enter_context(session(db, "alter table orders add note text"))
            sessions.enter_context(session(db, f"insert into users values (length('{PRIVATE}'))"))
            alarm = await_problem(db, "lock")
            assert "2 queries are waiting" in alarm["what"]
            shown = show(db, "shop")
            assert {pid for x in shown["sessions"] for pid in x["blocked_by"]} == {reader, locker}
            assert PRIVATE not in str(shown)
            self.sql(db, f"kill {reader}; kill {locker}")
            await_health(db)

    def test_a_full_disk_is_named_as_the_cause_until_it_has_space(self, db, tmp_path):
        write = "create table later (n int)"
        with on_small_disk(db, "shop", tmp_path / "copy") as data:
            fill(data)
            assert "No space left" in db.attempt("shell", "shop", "--", "-e", write).err
            assert "free or add disk space" in await_problem(db, "disk")["fix"]
            assert show(db, "shop")["state"] == "failing"

            db.cluster.run("lrp", "stop", "shop")  # that frees its temporary files
            (data / "ballast").unlink()
            fill(data)
            db.cluster.run("lrp", "start", "shop", "--detach")
            await_state(db, "crashed")
            await_problem(db, "disk")
            (data / "ballast").unlink()
            await_state(db, "running")
            self.sql(db, write)
            await_gone(db, "disk")
            status = db.cluster.run("status", "-o", "json").record
            # A crash loop ends only after five minutes without a crash.
            assert {each["kind"] for each in status["problems"]} <= {"crash_loop"}
