"""Databases with their own S3 or SFTP repository."""

import asyncio
import json
from datetime import datetime

import pytest

from diegod.database_tools.layout import TABLE_DIRECTORY
from tests.cluster.dashboard import WAIT_S, check_page, opened_dashboard, visit
from tests.cluster.waiting import until
from tests.databases.recovery import (
    PGBACKREST,
    archive_now,
    await_report,
    in_server,
    in_volume,
    insert,
    offsite_backups,
    rejection,
    restored_rows,
    rows,
    run_trial,
    volume_of,
)
from tests.databases.repository_servers import (
    S3_SECRET,
    SFTP_IDLE_S,
    SFTP_OPEN_FILES,
    repository_server,
)


@pytest.mark.parametrize("kind", ["s3", "sftp"])
def test_a_database_changes_to_its_own_repository_and_back(db, kind, tmp_path):
    run = db.cluster.run
    with repository_server(db.cluster, kind, tmp_path) as (flags, wrong):
        db.run("create", "shop", "-m", "128")
        local = insert(db, "shop", 1)
        shown = ""
        for flag, why in wrong.items():
            shown += rejection(db, "update", "shop", *flags, flag)
            assert why in shown
        print(shown)
        assert db.sql("shop", f"select pg_postmaster_start_time() < '{local}'") == "t"
        assert "check" not in run("secret", "ls", "-o", "name").out

        db.run("update", "shop", *flags)
        report = await_report(db, "shop", lambda x: x.get("windows"))
        assert report["repository"].startswith(flags[0].partition("=")[2] + "/shop-")
        own = insert(db, "shop", 2)
        insert(db, "shop", 3)
        assert restored_rows(db, "shop", "--to", own, *flags) == [1, 2]
        assert restored_rows(db, "shop", "--to", local) == [1]
        run_trial(db, "shop").succeeded()

        logs = run("logs", "shop")
        shown += f"{report}{logs.out}{logs.err}" + run("lrp", "show", "shop", "-o", "json").out
        assert S3_SECRET not in shown
        assert "PRIVATE KEY" not in shown
        run("exec", "store", "--", "sh", "-c", "! grep -r db-system-id /store")

        db.run("update", "shop", "--repository", "local")
        await_report(db, "shop", lambda x: x.get("windows") and not x["has_open_gap"])
        assert restored_rows(db, "shop") == [1, 2, 3]

        db.run("rm", "shop", "--delete-data")
        db.run("create", "shop", "-m", "128", *flags)
        assert db.sql("shop", "select to_regclass('t')") == ""
        db.remove_all()


def test_a_restore_reads_more_files_than_an_sftp_server_lets_it_open(db, tmp_path):
    """pgBackRest stores each file above 2 MB separately."""
    table = "create table t{} with (fillfactor = 10) as select generate_series(1, 6500) n;"
    with repository_server(db.cluster, "sftp", tmp_path) as (flags, _):
        db.run("create", "shop", "-m", "128")
        db.sql("shop", "".join(map(table.format, ["", *range(SFTP_OPEN_FILES)])))
        assert int(db.sql("shop", "select pg_relation_size('t')")) > 2 << 20
        db.run("update", "shop", *flags)
        await_report(db, "shop", lambda x: x.get("windows"))
        assert restored_rows(db, "shop") == [*range(1, 6501)]
        db.remove_all()


def test_a_backup_outlasts_the_idle_timeout_of_an_sftp_server(db, tmp_path):
    """Each table takes a second to upload."""
    table = """
        create table t{} as select (select string_agg(sha512(random()::text::bytea), '')
            from generate_series(n, n + 15)) from generate_series(1, 3000) n;"""
    with repository_server(db.cluster, "sftp", tmp_path, with_faults=True) as (flags, _):
        db.run("create", "shop", "-m", "128")
        db.sql("shop", "".join(map(table.format, range(2 * SFTP_IDLE_S))))
        db.run("update", "shop", *flags)
        report = await_report(db, "shop", lambda x: x.get("windows") or x["backup_error"])
        assert not report["backup_error"]
        assert "closes idle sessions" in db.cluster.run("logs", "shop").shown
        insert(db, "shop", 1)
        db.run("restore", "shop", "--as", "copy")
        assert db.sql("copy", "select n, (select count(*) from t0) from t") == "1|3000"
        db.remove_all()


def test_a_restore_prefetches_wal_and_leaves_none_behind(db, tmp_path):
    segments, moments = 96, []
    with repository_server(db.cluster, "s3", tmp_path, with_faults=True) as (flags, _):
        db.run("create", "shop", "-m", "128", *flags)
        write = "insert into t values ({}); select pg_switch_wal();"
        insert(db, "shop", 0)
        for first in range(1, segments, 16):
            script = "".join(map(write.format, range(first, first + 16)))
            db.cluster.run("exec", "-i", "shop", "--", "psql", "app", given=script.encode())
            archive_now(db, "shop")
            moments.append(db.sql("shop", "select now()"))
        assert restored_rows(db, "shop") == [*range(segments + 1)]
        assert int(in_server(db, "store", "grep -c /archive/ /connections")) < segments // 2

        db.run("restore", "shop", "--as", "copy", "--to", moments[0])
        assert rows(db, "copy") == [*range(17)]
        assert "prefetched" not in in_server(db, "copy", "ls /data")
        db.remove_all()


def test_an_outdated_volume_rolls_forward_or_does_not_start(db, tmp_path):
    run = db.cluster.run

    def restart_after(script, *flags):
        run("lrp", "stop", "shop")
        in_volume(db, "shop", script)
        run("lrp", "start", "shop", *flags)

    older_copy = "rm -r *; cp -a .copy/* ."
    torn_copy = f"{older_copy}; rm -r postgres/base/1????"
    no_tables = f"{older_copy}; rm -r {TABLE_DIRECTORY}"
    same_identity = "rm -r postgres; cp -a .copy/postgres ."
    with repository_server(db.cluster, "sftp", tmp_path) as (flags, _):
        db.run("create", "shop", "-m", "128", *flags)
        first = insert(db, "shop", 0)
        restart_after("mkdir .copy; cp -a * .copy")
        for value, script in enumerate((same_identity, torn_copy, no_tables, "rm -r *"), 1):
            insert(db, "shop", value)
            restart_after(script)
            assert rows(db, "shop") == [*range(value + 1)]
        insert(db, "shop", 5)
        assert restored_rows(db, "shop") == [0, 1, 2, 3, 4, 5]
        assert restored_rows(db, "shop", "--to", first) == [0]

        restart_after("cp -a format moved; mv moved format")  # as after `volume move`
        assert rows(db, "shop") == [0, 1, 2, 3, 4, 5]

        run("lrp", "stop", "store")
        restart_after("true")
        insert(db, "shop", 6)
        assert "cannot archive" in rejection(db, "restore", "shop", "--as", "copy")
        await_report(db, "shop", lambda x: x["archive_error"])

        restart_after(older_copy, "--detach")
        until(
            "the error",
            lambda: "--repository local" in db.cluster.dev.run("logs", "shop").shown,
            180,
        )
        db.run("update", "shop", "--repository", "local")
        assert rows(db, "shop") == [0]


def test_the_copy_from_a_restore_drill_never_replaces_the_original(db, tmp_path):
    """One volume has both roles in turn. Without last-start.json, it counts as a copy."""

    def restart_after(script):
        db.cluster.run("lrp", "stop", "shop")
        in_volume(db, "shop", script)
        db.cluster.run("lrp", "start", "shop")

    with repository_server(db.cluster, "s3", tmp_path) as (flags, _):
        db.run("create", "shop", "-m", "128", *flags)
        insert(db, "shop", 1)
        restart_after("cp -a postgres original; rm last-start.json")
        insert(db, "shop", 99)
        restart_after("rm -r postgres; mv original postgres")
        insert(db, "shop", 2)
        await_report(db, "shop", lambda x: "a copy of this database" in x["archive_error"])
        restart_after("rm last-start.json")  # as after `volume move`
        assert rows(db, "shop") == restored_rows(db, "shop") == [1, 2]

        db.run("update", "shop", "--repository", "local")
        db.run("update", "shop", *flags)
        await_report(db, "shop", lambda x: x.get("windows") and not x["archive_error"])
        db.remove_all()


@pytest.mark.ci
def test_missing_storage_or_damaged_wal_never_starts_a_server_with_old_data(db, tmp_path):
    run = db.cluster.run

    def await_error(text):
        until(text, lambda: text in db.cluster.dev.run("logs", "shop").shown, 180)

    with repository_server(db.cluster, "sftp", tmp_path) as (flags, _):
        db.run("create", "shop", "-m", "128", *flags)
        insert(db, "shop", 1)
        archive_now(db, "shop")
        insert(db, "shop", 2)
        run("lrp", "stop", "shop")
        in_volume(db, "shop", "rm -r *")
        in_server(db, "store", "cd /store; mv databases intact")
        run("lrp", "start", "shop", "--detach")
        await_error("storage is mounted")

        damage = """
            cd /store; cp -a intact damaged; set -- $(ls -r damaged/*/archive/db/*/0*/*.zst)
            cp $3 $1; cp $3 $2; mv damaged databases
        """
        in_server(db, "store", damage)
        await_error("WAL is damaged")

        run("lrp", "stop", "shop")
        in_server(db, "store", "cd /store; rm -r databases; mv intact databases")
        run("lrp", "start", "shop")
        assert rows(db, "shop") == [1, 2]
        db.remove_all()


def test_a_lost_machine_loses_no_archived_write(db, tmp_path):
    run = db.cluster.run
    with repository_server(db.cluster, "s3", tmp_path) as (flags, _):
        db.run("create", "shop", "-m", "128", "--cell", "cell-2", *flags)
        first, last = insert(db, "shop", 1), insert(db, "shop", 2)
        written_at = datetime.fromisoformat(last)
        await_report(
            db, "shop", lambda x: datetime.fromisoformat(x["windows"][0]["end"]) > written_at
        )
        run("dev", "kill", "cell-2")  # its server continues, as after a partition
        try:
            until("the missing cell", lambda: "missing" in run("cell", "ls").out.lower(), 120)
            assert restored_rows(db, "shop", "--to", first) == [1]
            assert restored_rows(db, "shop", "--to", last) == restored_rows(db, "shop") == [1, 2]

            assert "--empty" in db.attempt("recover", "shop", "--yes").err  # it has no backup
            run("volume", "recover", volume_of(db, "shop"), "--empty", "--yes")
            until("the new server", lambda: db.attempt("shell", "shop").status == 0, 300)
            insert(db, "shop", 3)
            assert restored_rows(db, "shop") == [1, 2, 3]
        finally:
            run("dev", "start", "cell-2")
        db.remove_all()


def test_a_failed_download_is_retried_and_only_damage_marks_a_backup(db, tmp_path):
    def fail(path, fault, times=1):
        add = f"echo {path} >/faults/{fault}-{path}-$n"
        in_server(db, "store", f"for n in $(seq {times}); do {add}; done")

    def failed_trial():
        assert run_trial(db, "shop").status
        return json.loads(in_server(db, "shop", "cat /data/trial.json"))

    wal = "17-1"  # the directory of the segments
    with repository_server(db.cluster, "s3", tmp_path, with_faults=True) as (flags, _):
        db.run("create", "shop", "-m", "128", *flags)
        insert(db, "shop", 1)
        archive_now(db, "shop")
        listing = f"sleep 2; {PGBACKREST} repo-ls"
        until("the marks are stored", lambda: "marks.json" in in_server(db, "shop", listing), 120)
        fail(wal, "429")
        fail(wal, "cut")
        fail("bundle", "429", times=3)  # pgBackRest itself tries three times
        fail("marks.json", "429")
        run_trial(db, "shop").succeeded()
        assert in_server(db, "store", "ls /faults") == ""

        fail(wal, "429", times=100)
        result = failed_trial()
        assert ("429" in result["trial_error"], result["damaged"]) == (True, []), result
        in_server(db, "store", "rm /faults/*")
        fail(wal, "429")
        assert restored_rows(db, "shop") == [1]

        last = f"$({PGBACKREST} repo-ls --recurse | grep '^archive/.*zst$' | tail -n 1)"
        in_server(db, "shop", f"echo garbage | {PGBACKREST} repo-put --raw {last}")
        assert len(failed_trial()["damaged"]) == 1
        db.remove_all()


def test_an_archive_survives_only_with_its_key(db, tmp_path):
    run = db.cluster.run

    def survives():
        shown = db.run("show", "shop").out
        is_claimed = "its own repository has the writes" in shown
        assert is_claimed != ("key is not backed up" in shown), shown
        texts = "sftp://tester@store", "has the writes" if is_claimed else "key is not backed up"
        page = check_page(db.cluster.dev.terminal, tmp_path, "database/default/shop", *texts)
        assert is_claimed != ("no off-site copy" in page), page
        return is_claimed

    async def back_up_from_the_page():
        async with opened_dashboard(db.cluster.dev.terminal, tmp_path) as tab:
            await visit(tab, f"volume/{volume_of(db, 'shop')}", "off-site backup")
            await tab.click("Back up the cluster now")
            await tab.shows("dialog", "Done.", volume_of(db, "shop"), within_s=WAIT_S)
            await tab.click("Close")
            await tab.until(r"/off-site backup\s+\d+s ago\s+(driver|backup)/.test(main.innerText)")
            await visit(tab, "volumes?q=shop", "Off-site backup", "s ago")
            assert await tab.violations() == []

    with repository_server(db.cluster, "sftp", tmp_path) as (flags, _):
        db.run("create", "shop", "-m", "128")
        with offsite_backups(db.cluster, tmp_path):
            asyncio.run(back_up_from_the_page())
            db.run("update", "shop", *flags)
            await_report(db, "shop", lambda x: x.get("windows"))
            assert not survives()
            run("backup", "now")
            run("secret", "set", "db_shop", "role.later=-", given=b"password")
            assert survives()

        insert(db, "shop", 1)
        db.run("rm", "shop")
        run("volume", "rm", volume_of(db, "shop"), "-y")
        for command in ("rm db_shop -y", "set db_shop repository.cipher=-"):
            assert db.cluster.dev.run("secret", *command.split(), given=b"other").status == 4
        assert restored_rows(db, "shop") == [1]
        db.remove_all()
