"""The dashboard's actions for databases and their apps, in Chromium."""

import asyncio
import json

import pytest

from tests.cluster.dashboard import UNCHANGED, act, opened_dashboard, result_of, submit, visit
from tests.databases.recovery import archive_now, insert, rows

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

OPTIONS = "[...document.querySelector('dialog select').options].map((x) => [x.text, x.selected])"


def push(cluster, name, database):
    app = {"name": name, "docker": {"image": "python:3.13"}, "command": "sleep 9999"}
    app |= {"memory": "32M", "no-route": True, "health-check-type": "process"}
    cluster.write(name, {"manifest.yml": json.dumps({"applications": [app]})})
    cluster.push(name, "--db", database)


async def restore(tab, source, *texts):
    await visit(tab, f"database/default/{source}", source, "Restore")
    await tab.click("Restore", "main")
    await tab.value("document.querySelector('[name=moment]').focus()")
    await tab.value("""{
      document.activeElement.value = "";
      document.activeElement.dispatchEvent(new Event("input"));
    }""")
    await submit(tab, "Restore", "Done.", *texts)
    await tab.click("Close")


async def check_restores_and_switches(tab, db):
    await restore(tab, "shop", "shop is still used by web")
    assert rows(db, "shop-2") == [1]
    await visit(tab, "database/default/shop-2", "restored from", "Switch apps to it")
    await tab.click("Switch apps to it")
    assert await tab.value(OPTIONS) == [["Choose…", True], ["shop, used by web", False]]
    await tab.choose("dialog select", "shop")
    await submit(tab, "Switch apps to it", "Done.", "moved: web")
    await tab.click("Close")
    await tab.shows("main", "Unbind", "web", "restored from", "as of ")
    assert "shop, as of " in db.run("show", "shop-2").out
    assert "Switch apps" not in await tab.shows("main")

    await restore(tab, "shop", "Nothing uses shop")
    await visit(tab, "database/default/shop-3", "shop-3", "Switch apps to it")
    await tab.click("Switch apps to it")
    assert await tab.value(OPTIONS) == [["Choose…", True], ["shop-2, used by web", False]]
    await tab.click("Back")
    assert await result_of(tab, "db/switch", "shop-3", old="shop") == "unchanged"


async def check_taken_names(tab, db):
    db.run("rm", "shop-3")
    await visit(tab, "databases", "shop-3", "removed")
    await tab.click("New database")
    await submit(tab, "New database", "Failed", "shop already exists", database="shop")
    await submit(tab, "New database", "Failed", "shop-3 was removed", database="shop-3")
    await tab.click("Close")
    assert db.run("show", "shop-3", "-o", "json").record["state"] == "removed"


async def check_repeated_actions(tab):
    update = dict.fromkeys(("memory", "size", "replicas", "extensions"), "")
    for action, name, values in (
        ("db/start", "shop-3", {}),
        ("db/update", "shop-3", update | {"settings": "jit=off"}),
        ("db/bind", "shop-3", {"app": "web", "variable": "OTHER_URL", "replace": ""}),
        ("app/unbind", "web", {"database": "shop-3"}),
        ("app/env", "web", {"variable": "A", "value": "1"}),
        ("app/secret", "web", {"variable": "B", "value": "1"}),
        ("app/scale", "web", {"process": "web", "instances": "2"}),
        ("app/stop", "web", {}),
        ("app/start", "web", {}),
    ):
        results = [await result_of(tab, action, name, **values) for _ in range(2)]
        assert results == ["done", "unchanged"], action
    assert await result_of(tab, "app/restart", "web") == "done"
    assert await result_of(tab, "db/rotate", "shop-3", workload="") == "done"


async def check_unbinding(tab, db):
    db.run("bind", "shop", "task:report")
    await visit(tab, "database/default/shop-2", "shop-2", "Unbind")
    await act(tab, "Unbind", "Done.", "db unbind shop-2 web")
    await tab.shows("main", "nothing", "Delete with its data")
    await tab.click("Switch apps to it")
    assert (await tab.value(OPTIONS))[1:] == [["shop, used by report", False]]
    await tab.click("Back")
    await visit(tab, "database/default/shop", "report", "Unbind")
    await act(tab, "Unbind")
    await tab.shows("main", "Delete with its data")
    await act(tab, "Update", UNCHANGED, memory="128")


def test_the_pages_report_only_what_has_happened(cluster, db, tmp_path):
    async def work():
        async with opened_dashboard(cluster.dev.terminal, tmp_path) as tab:
            await check_restores_and_switches(tab, db)
            await check_taken_names(tab, db)
            await check_repeated_actions(tab)
            await check_unbinding(tab, db)

    db.run("create", "shop", "-m", "128")
    push(cluster, "web", "shop")
    insert(db, "shop", 1)
    archive_now(db, "shop")
    asyncio.run(work())
