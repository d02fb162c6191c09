"""Recovery to a point in time, with the local repository."""

import asyncio
import subprocess
from datetime import UTC, datetime

import pytest

from diegod.database_tools.layout import TABLE_DIRECTORY
from diegod.models.databases.servers import tool_command
from tests.cluster.waiting import until
from tests.databases.records import kill_at
from tests.databases.recovery import (
    LOCAL_WAL,
    PGBACKREST,
    archive_now,
    await_report,
    expire_after,
    in_server,
    in_volume,
    insert,
    rejection,
    restored_rows,
    rows,
    run_trial,
    volume_of,
)


def test_restore_returns_exactly_the_requested_moment(db):
    db.run("create", "shop", "-m", "128")
    first, second = insert(db, "shop", 1), insert(db, "shop", 2)
    assert restored_rows(db, "shop", "--to", second) == [1, 2]  # no commit follows it
    db.sql("shop", "drop table t")

    done = db.run("restore", "shop", "--to", first, "--as", "old")
    assert "diegod db bind old APP --replace" in done.err
    insert(db, "old", 3)
    assert restored_rows(db, "old") == [1, 3]
    assert db.sql("shop", "select to_regclass('t')") == ""

    for taken, why in (("old", "diegod db create old"), ("shop", "already exists")):
        assert why in rejection(db, "restore", "shop", "--to", first, "--as", taken)
    soon = db.sql("shop", "select now() + '4 minutes'")
    for moment, why in (("2999-01-01", "future"), (soon, "future"), ("1 day ago", "can restore")):
        assert why in rejection(db, "restore", "shop", "--to", moment, "--as", "copy")
    assert sorted(db.run("ls", "-o", "name").out.split()) == ["old", "shop"]


@pytest.mark.parametrize("since_backup", ["no commit", "commits", "a long transaction"])
def test_a_restore_to_just_before_drop_database_has_that_database(db, since_backup):
    db.run("create", "shop", "-m", "128")
    in_server(
        db, "shop", "psql -c 'alter system set autovacuum = off' -c 'select pg_reload_conf()'"
    )
    db.sql("shop", "create database closed allow_connections false")
    insert(db, "shop", 1)
    insert(db, "shop", 2)
    if since_backup == "no commit":
        in_server(db, "shop", f"{PGBACKREST} backup --type=diff; sleep 1")
    moment = db.sql("shop", "select now()")
    with db.cluster.dev.terminal.start("db", "shell", "shop", stdin=subprocess.PIPE) as shell:
        if since_backup == "a long transaction":  # it fills four segments, and stays open
            shell.stdin.write(b"\\connect postgres\nbegin;\n")
            messages = "pg_logical_emit_message(true, '', repeat('x', 70000))"
            shell.stdin.write(f"select count({messages}) from generate_series(1, 999);\n".encode())
            shell.stdin.flush()
            assert any(b"999" in line for line in shell.stdout)
        db.sql("shop", "\\connect postgres\ndrop database app")
        shell.communicate()

    assert restored_rows(db, "shop", "--to", moment) == [1, 2]
    assert "app is empty" in db.run("restore", "shop", "--as", "later").err


def test_a_restore_reports_each_database_that_it_cannot_open(db):
    def interrupt_drop(name):
        mark = f"update pg_database set datconnlimit = -2 where datname = '{name}'"
        db.cluster.run("exec", "shop", "--", "psql", "-c", mark)

    db.run("create", "shop", "-m", "128")
    db.sql("shop", "create database shadow; create database slow")
    db.sql("shop", "alter database slow set statement_timeout = 1")
    interrupt_drop("shadow")
    insert(db, "shop", 1)
    assert "shadow was being dropped" in db.run("restore", "shop", "--as", "old").err
    assert rows(db, "old") == [1]

    slow = db.sql("shop", "select oid from pg_database where datname = 'slow'")
    interrupt_drop("app")
    assert "app was being dropped" in rejection(db, "restore", "shop", "--as", "copy")
    damage = f"rm /data/postgres/base/{slow}/PG_VERSION; {PGBACKREST} backup --type=full; sleep 1"
    in_server(db, "shop", damage)
    assert "open the restored database slow" in rejection(db, "restore", "shop", "--as", "copy")
    assert sorted(db.run("ls", "-o", "name").out.split()) == ["old", "shop"]


def test_clients_of_both_releases_restore_each_others_databases(db, earlier_db):
    earlier_db.run("create", "shop", "-m", "128")
    first = insert(db, "shop", 1)
    assert restored_rows(db, "shop") == [1]
    assert "db update installs version" in db.run("show", "shop").out
    db.run("update", "shop", "--size", "2g")
    assert db.run("show", "shop", "-o", "json").record["tools_version"] > 1
    insert(db, "shop", 2)
    assert restored_rows(earlier_db, "shop") == [1, 2]
    assert restored_rows(db, "shop", "--to", first) == [1]
    earlier_db.run("rm", "shop", "--delete-data")
    assert "db_shop" not in db.cluster.run("secret", "ls", "-o", "name").out.split()


def test_restore_works_after_a_stop_an_interruption_and_a_removal(db, previous_db):
    db.run("create", "shop", "-m", "128")
    first, last = insert(db, "shop", 1), insert(db, "shop", 2)
    db.cluster.run("lrp", "stop", "shop")

    for repeated, expected in ((last, [1, 2]), (first, [1])):
        kill_at(previous_db, "Restoring", "restore", "shop", "--to", last, "--as", "copy")
        assert "unfinished restore" in rejection(db, "create", "copy")
        assert restored_rows(db, "shop", "--to", repeated) == expected

    db.run("rm", "shop")
    assert volume_of(db, "shop") not in db.cluster.run("task", "schedule", "ls", "-o", "name").out
    assert restored_rows(db, "shop") == [1, 2]


def test_a_backup_expires_only_when_a_later_one_is_seven_days_old(db):
    db.run("create", "shop", "-m", "128")
    first = insert(db, "shop", 1)
    in_server(db, "shop", f"{PGBACKREST} backup --type=full; sleep 1")
    second = insert(db, "shop", 2)

    expire_after(db, "shop", 6.9)
    assert restored_rows(db, "shop", "--to", first) == [1]
    expire_after(db, "shop", 7.1)
    assert "cannot restore" in rejection(db, "restore", "shop", "--to", first, "--as", "copy")
    assert restored_rows(db, "shop", "--to", second) == [1, 2]
    expired_at = datetime.fromisoformat(first)
    await_report(
        db, "shop", lambda x: datetime.fromisoformat(x["windows"][0]["start"]) > expired_at
    )


def test_a_gap_is_reported_and_closed_by_a_backup(db):
    db.run("create", "shop", "-m", "128")
    before = insert(db, "shop", 1)
    archive_now(db, "shop")
    in_server(db, "shop", f"chmod 500 /data/repository/backup/db; ls {LOCAL_WAL} >/tmp/before")
    lost = insert(db, "shop", 2)
    archive_now(db, "shop")
    in_server(db, "shop", f"ls {LOCAL_WAL} | grep -vFf /tmp/before | xargs rm")
    insert(db, "shop", 3)

    for flags in (("--to", lost), ()):
        assert "cannot restore" in rejection(db, "restore", "shop", *flags, "--as", "copy")
    assert restored_rows(db, "shop", "--to", before) == [1]
    await_report(db, "shop", lambda x: x["has_open_gap"] and x.get("backup_error"))

    in_server(db, "shop", "chmod 700 /data/repository/backup/db")
    report = await_report(db, "shop", lambda x: not x["has_open_gap"] and not x["backup_error"])
    early, late = report["windows"]
    times = [datetime.fromisoformat(each) for each in (early["end"], lost, late["start"])]
    assert times == sorted(times)
    assert restored_rows(db, "shop") == [1, 2, 3]


def test_a_trial_restore_finds_damage_and_an_idle_recovery_window_grows(db):
    db.run("create", "shop", "-m", "128")
    in_server(
        db, "shop", "psql -c 'alter system set autovacuum = off' -c 'select pg_reload_conf()'"
    )
    insert(db, "shop", 1)
    settings = ("role = owner", "statement_timeout = 1", "default_transaction_read_only = on")
    db.sql("shop", "".join(f"alter database app set {each};" for each in settings))
    archive_now(db, "shop")
    run_trial(db, "shop").succeeded()
    in_server(db, "shop", "truncate -s 1000 /data/repository/backup/db/2*/bundle/1")
    assert run_trial(db, "shop").status
    await_report(db, "shop", lambda x: x.get("trial_error") and x["last_backup_at"] > x["trial_at"])
    run_trial(db, "shop").succeeded()

    idle_at = datetime.now(UTC)
    report = await_report(
        db, "shop", lambda x: datetime.fromisoformat(x["windows"][-1]["end"]) > idle_at
    )
    assert not report["trial_error"]
    assert report["windows"][0]["start"] == report["last_backup_at"]
    assert "00000002.history" not in in_server(db, "shop", "ls -R /data/repository")


@pytest.mark.parametrize("omitted", ["", TABLE_DIRECTORY])
def test_a_crash_consistent_copy_has_every_commit_and_continues_to_archive(db, omitted):
    db.run("create", "shop", "-m", "128")
    first = insert(db, "shop", 1)
    archive_now(db, "shop")
    copy = """
        cd /data; mkdir .copy; server=$(head -1 postgres/postmaster.pid)
        archiver=$(psql -Atc "select pid from pg_stat_activity where backend_type = 'archiver'")
        kill -STOP $archiver
        psql app -c 'insert into t values (2)' -c 'select pg_switch_wal()'
        psql app -c 'select now()' -Ato /tmp/moment; psql app -c 'insert into t values (3)'
        children=$(grep -ls "^PPid:.$server$" /proc/[0-9]*/status | cut -d/ -f3)
        kill -STOP $server $children || true; cp -a * .copy; kill -CONT $server $children || true
    """
    in_server(db, "shop", copy)
    unarchived = in_server(db, "shop", "cat /tmp/moment").strip()
    insert(db, "shop", 4)
    db.cluster.run("lrp", "stop", "shop")
    in_volume(db, "shop", f"rm -r *; mv .copy/* .; rm -rf {omitted}")
    db.cluster.run("lrp", "start", "shop")

    insert(db, "shop", 5)
    assert rows(db, "shop") == restored_rows(db, "shop") == [1, 2, 3, 5]
    assert restored_rows(db, "shop", "--to", unarchived) == [1, 2]
    assert restored_rows(db, "shop", "--to", first) == [1]


def test_a_copy_without_tables_starts_only_with_a_complete_archive(db):
    db.run("create", "shop", "-m", "128")
    insert(db, "shop", 1)
    db.cluster.run("lrp", "stop", "shop")
    in_volume(db, "shop", f"rm -r {TABLE_DIRECTORY}; mv repository/backup hidden")
    db.cluster.run("lrp", "start", "shop", "--detach")
    why = "cannot be restored from the repository"
    until("the error", lambda: why in db.cluster.dev.run("logs", "shop").shown, 180)

    db.cluster.run("lrp", "stop", "shop")
    in_volume(db, "shop", "mv hidden repository/backup")
    db.cluster.run("lrp", "start", "shop")
    assert rows(db, "shop") == [1]


def test_a_broken_archive_and_a_restore_do_not_fill_a_small_disk(db):
    db.run("create", "shop", "-m", "128")

    async def copy_server_to_tmpfs():
        async with db.cluster.dev.client() as client:
            found = await client.lrps.find("shop", volume_of(db, "shop").removeprefix("db_shop_"))
            server = found.desired_lrp.definition
            server.process_guid, server.name, server.memory_mb = "small-disk", "", 512
            server.volume_mounts[0].tmpfs.size_mb = 320
            server.volume_mounts.add(path="/var/lib/database").tmpfs.size_mb = 20
            await client.lrps.desire(server)

    def run(*command):
        return db.cluster.dev.run("exec", "small-disk", "--", *command, timeout_s=300)

    asyncio.run(copy_server_to_tmpfs())
    try:
        until("its start", lambda: run("test", "-e", "/run/database/ready").status == 0, 120)
        in_server(db, "small-disk", "chmod 0 /data/repository/archive")
        write = "psql -c 'create table if not exists t (); truncate t' -c 'select pg_switch_wal()'"
        run("sh", "-ec", f"for _ in $(seq 25); do {write}; sleep 1; done").succeeded()
        await_report(db, "small-disk", lambda x: "Permission denied" in x["archive_error"])
        in_server(db, "small-disk", "chmod 700 /data/repository/archive")
        await_report(db, "small-disk", lambda x: len(x["windows"]) == 2 and not x["archive_error"])

        assert "too little disk space" in run(*tool_command("restore", "trial")).err
    finally:
        db.cluster.run("lrp", "rm", "small-disk")


def test_a_restore_gets_less_memory_on_a_nearly_full_cell(db):
    db.run("create", "shop", "-m", "256", "--cell", "cell-1")
    insert(db, "shop", 1)

    async def free_mb():
        async with db.cluster.dev.client() as client:
            (found,) = (x for x in await client.cells.list() if x.cell.cell_id == "cell-1")
            return found.cell.capacity.memory_mb - found.used.memory_mb

    db.run("update", "shop", "-m", str(256 + asyncio.run(free_mb()) - 128))
    run_trial(db, "shop").succeeded()
    assert "gets 128 MB" in db.run("restore", "shop", "--as", "copy").err
    assert rows(db, "copy") == [1]
