"""Spec files, a gRPC client and the dashboard manage a database."""

import asyncio
import shutil

import pytest

from tests.cluster.browser import chromium
from tests.cluster.clients.examples import run_example
from tests.cluster.dashboard import WAIT_S, act
from tests.cluster.waiting import until
from tests.databases.records import operation_of
from tests.databases.recovery import insert, rows

pytestmark = [pytest.mark.root, pytest.mark.cluster]

SPECS = """
kind: lrp
name: web
rootfs: preloaded:busybox
action: {run: {path: sh, args: [-ec, "nc shop.internal 5432 </dev/null; exec sleep 999"]}}
---
kind: database
name: shop
memory_mb: 128
"""


def test_the_dashboard_shows_a_creation_and_manages_the_database(db, tmp_path):
    async def work(url):
        async with chromium(tmp_path / "profile") as tab:
            await tab.open(f"{url}#/databases")
            await tab.click("New database")
            await tab.type("dialog [name=database]", "shop")
            await tab.type("dialog [name=memory]", "128")
            await tab.click("New database", "dialog")
            await tab.shows("dialog", " shop", "In progress")
            await asyncio.to_thread(until, "the request", lambda: operation_of(db, "shop").step)
            await tab.tell("Page.reload")
            await tab.shows("[aria-label=Databases]", "shop", "creation in progress", "user/")
            await tab.click("shop", "main")
            assert "Finish" not in await tab.shows("main", "started it", "step")
            await tab.shows("main", "Rotate passwords", within_s=WAIT_S)

            await act(tab, "Update", memory="160", settings="work_mem=5MB\njit=off")
            assert db.sql("shop", "show work_mem; show jit") == "5MB\noff"
            await tab.shows("main", "jit=off", "Rotate passwords", within_s=WAIT_S)
            await act(tab, "Rotate passwords")
            revision = db.run("show", "shop", "-o", "json").record["revision"]
            await tab.shows("main", str(revision), "Remove")
            await act(tab, "Remove", "Its data remains", "Done.")
            await tab.shows("main", "Start it with its data")
            await act(tab, "Delete with its data")
            assert db.run("ls", "-o", "name").out == ""

    with db.cluster.dev.terminal.start("dashboard", "--print-url") as serving:
        try:
            asyncio.run(work(serving.stdout.readline().decode().strip()))
        finally:
            serving.terminate()


def test_apply_creates_a_database_before_its_workloads_and_then_sends_only_changes(db, tmp_path):
    run, file = db.cluster.run, tmp_path / "shop.yaml"
    file.write_text(SPECS)
    assert run("plan", str(file)).out.startswith("shop: database, create")
    try:
        assert "database shop: created" in run("apply", str(file)).err
    finally:
        db.cluster.dev.run("lrp", "rm", "web")
    insert(db, "shop", 1)
    file.write_text(SPECS.partition("---")[2])
    created = operation_of(db, "shop").id
    run("plan", "--exit-code", str(file))
    assert "database shop: no change" in run("apply", str(file)).err
    assert operation_of(db, "shop").id == created

    db.run("rm", "shop")
    file.write_text("kind: database\nname: shop\nsize_mb: 3000\nsettings: {work_mem: 5MB}")
    run("apply", str(file))
    run("plan", "--exit-code", str(file))
    assert (rows(db, "shop"), db.sql("shop", "show work_mem")) == ([1], "5MB")
    assert db.run("show", "shop", "-o", "json").record["memory_mb"] == 128


@pytest.mark.skipif(not shutil.which("npm"), reason="needs npm")
def test_the_node_example_creates_a_database(db, tmp_path):
    output = run_example(db.cluster.dev, tmp_path, "database.js")
    assert output.endswith("Starting node-db\ndatabase node-db is ready with 256 MB\n")
    assert db.sql("node-db", "select 1") == "1"
