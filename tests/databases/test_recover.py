"""The cluster restores a single server from its newest backup after its machine is lost."""

import shutil
from contextlib import contextmanager

import pytest

import diegod.sdk
from tests.cluster.terminal import use_in_process
from tests.cluster.waiting import until
from tests.databases.records import abandon, await_success, operation_of
from tests.databases.recovery import insert, offsite_backups, rejection, rows, volume_of

pytestmark = [pytest.mark.root, pytest.mark.cluster]


@contextmanager
def lost(db, cell_id):
    run = db.cluster.run
    run("dev", "kill", cell_id)  # its server continues, as after a partition
    try:
        until("the missing cell", lambda: "missing" in run("cell", "ls").out.lower(), 120)
        yield
    finally:
        run("dev", "start", cell_id)
        until("the returned cell", lambda: "missing" not in run("cell", "ls").out.lower(), 120)


@contextmanager
def backup_schedule(db, name):
    """Yield the schedule's name. Its repository is a directory that both cells have."""
    run, volume = db.cluster.run, volume_of(db, name)
    run("secret", "set", "own", "RESTIC_PASSWORD=-", given=b"password")
    run("volume", "backup", volume, "--repository=own", "--folder=sources", "--cron=0 0 29 2 *")
    try:
        yield f"backup-{volume}"
    finally:
        run("task", "schedule", "rm", f"backup-{volume}")
        run("secret", "rm", "own", "--yes")
        shutil.rmtree(db.cluster.sources / "domain-default", ignore_errors=True)


def test_a_backup_of_a_schedule_is_restored_without_the_client(db):
    db.run("create", "shop", "-m", "128", "--cell", "cell-2")
    insert(db, "shop", 1)
    assert "is not lost" in rejection(db, "recover", "shop")
    with backup_schedule(db, "shop") as schedule:
        db.cluster.run("task", "dispatch", schedule, "--wait")
        insert(db, "shop", 2)
        with lost(db, "cell-2"):
            assert abandon(db, "shop", "recover", "shop", "--yes").id
            await_success(db, "shop")
            assert rows(db, "shop") == [1]
            assert "recovered on cell-1" in operation_of(db, "shop").messages[-1].text


def test_the_sdk_restores_the_off_site_backup_and_reports_its_age(db, tmp_path):
    db.run("create", "shop", "-m", "128", "--cell", "cell-2")
    insert(db, "shop", 1)
    events = []
    with offsite_backups(db.cluster, tmp_path):
        db.cluster.run("backup", "now")
        with (
            lost(db, "cell-2"),
            use_in_process(db.cluster.dev.terminal),
            diegod.sdk.connect(on_event=events.append) as sdk,
        ):
            recovered = sdk.db_recover("shop", expected_revision=sdk.db_show("shop").revision)
            assert (recovered.cell_id, rows(db, "shop")) == ("cell-1", [1])
    assert "was on cell-2. Its newest backup is " in events[0].text
