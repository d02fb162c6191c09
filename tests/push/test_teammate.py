"""A teammate who has only a sign-in runs an app with a database, in Chromium with the keyboard."""

import asyncio
import json
import shlex
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from diegod.v1.database_pb2 import DatabaseOperation
from tests.cluster.browser import chromium
from tests.cluster.dashboard import WAIT_S, act, submit
from tests.cluster.waiting import until
from tests.databases.databases import Databases
from tests.databases.records import await_success, operation_of
from tests.ingress.team import ZONE
from tests.push.git_app import FILES
from tests.push.packages import add_pypi

pytestmark = [pytest.mark.root, pytest.mark.timeout(1200)]

TIME_ZONE = "Asia/Kathmandu"
HOST = f"notes.{ZONE}"
KEY = "-----BEGIN KEY-----\nit's <b>hush</b>\n-----END KEY-----"
APP = {
    "requirements.txt": "psycopg[binary]\n",
    "Procfile": "web: python app.py\n",
    "manifest.yml": json.dumps(
        {"applications": [{"name": "notes", "routes": [{"route": "notes.localhost"}]}]}
    ),
    "app.py": """
import json, os, psycopg
from wsgiref.simple_server import make_server

def app(request, respond):
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        db.execute("create table if not exists notes (text text)")
        notes = [text for text, in db.execute("select text from notes")]
    respond("200 OK", [])
    return [json.dumps({"notes": notes, "key": os.environ.get("MAIL_KEY")}).encode()]

make_server("", int(os.environ["PORT"]), app).serve_forever()
""",
}


@pytest.mark.ci
def test_a_teammate_runs_an_app_without_the_command_line(cluster, forge, team, git_app, tmp_path):
    add_pypi("psycopg[binary]")
    app, db = git_app("notes"), Databases(cluster)
    commit = app.commit("one", APP)

    async def work():
        async with chromium(tmp_path / "profile") as tab:
            await tab.tell("Emulation.setTimezoneOverride", timezoneId=TIME_ZONE)
            await team.sign_in_with_link(tab, "ann")
            await create_app(tab, app, commit)
            await change_secret(tab, app)
            await add_host_name(tab, app, team)
            await undo_delete(tab, app, db)
            await bind_original(tab, app)
            check_audit(cluster)
            await check_reader(tab, team)
            assert [each for each in tab.complaints if "status of 401" not in each] == []

    try:
        asyncio.run(work())
    finally:
        db.remove_all()
        cluster.dev.run("secret", "rm", "app_notes", "--yes")


def test_a_teammate_promotes_staging(cluster, team, tmp_path):
    cluster.write("site", {**FILES, "index.html": "one"})
    cluster.push("site", "-m", "64")
    cluster.write("site", {"index.html": "two"})
    cluster.push("site", "--name", "site-test", "-m", "64", "-e", "DEBUG=hush")

    async def work():
        async with chromium(tmp_path / "profile") as tab:
            await team.sign_in_with_link(tab, "ann")
            await tab.click("site-test", "main", within_s=WAIT_S)
            for result in ("Done.", "Nothing"):
                await tab.click("Promote", "main", within_s=WAIT_S)
                await tab.click("Promote", "dialog")
                shown = await tab.shows("dialog", "Only site-test has DEBUG", within_s=WAIT_S)
                assert "hush" not in shown
                assert cluster.request("site").body == (b"one" if result == "Done." else b"two")
                await submit(tab, "Promote it", "diegod app promote site-test site", result)
                await tab.click("Close")
            assert [each for each in tab.complaints if "status of 401" not in each] == []

    try:
        asyncio.run(work())
    finally:
        cluster.dev.run("app", "rm", "site-test", "--yes")


def test_signing_out_stops_only_the_watching(cluster, team):
    db, cookie = Databases(cluster), team.cookie({"link": team.link_token("ann")})
    values = {"database": "kept", "engine": "postgres", "memory": "128"}
    try:
        with ThreadPoolExecutor() as pool:
            pool.submit(team.act, cookie, "db/create", "", "default", **values)
            until("the request", lambda: operation_of(db, "kept").id, WAIT_S)
            team.request("/sign-out", cookie, {})
            assert operation_of(db, "kept").state == DatabaseOperation.RUNNING
        assert team.request("/session", cookie).status == 401
        await_success(db, "kept")
        assert db.sql("kept", "select 1") == "1"
    finally:
        db.remove_all()


async def create_app(tab, app, commit):
    await tab.shows("h1", "New app")  # her domain is empty
    await tab.type("[name=name]", "notes")
    await tab.type("[name=url]", app.forge.ssh_url("notes"))
    await tab.type("[name=branch]", "mian")
    await tab.click("New database")
    await submit(tab, "New database", "is not a valid name", database="Notes DB", memory="256")
    await submit(tab, "New database", database="notes-db")
    await tab.click("Close")
    await tab.click("Continue")
    await tab.shows(".boxed code", "app connect")
    await tab.tell("Page.reload")
    _, *words = shlex.split(await tab.shows(".boxed code", "app connect", "--db notes-db"))
    app.cluster.run(*words, "--detach")  # an admin runs it
    key = await tab.shows(".steps li:nth-child(3) code", "ssh-ed25519")
    app.forge.add_key("notes", key)
    await asyncio.to_thread(app.poll)
    await tab.shows(".steps", "no branch mian", within_s=WAIT_S)
    await tab.type("[name=branch]", "")
    await tab.choose("[name=database]", "None")
    await tab.click("Continue")
    await tab.shows("form", "already has the database notes-db")
    await tab.choose("[name=database]", "notes-db")
    await tab.click("Continue")
    _, *words = shlex.split(await tab.shows(".boxed code", "--branch HEAD"))
    app.cluster.run(*words, "--detach")
    await asyncio.to_thread(app.poll)
    await tab.shows(".steps", "can read the repository", "live", "psycopg", within_s=WAIT_S)
    await tab.click("Open notes")
    await tab.click("Deployments")
    await tab.shows("[aria-label=Deployments] tbody tr", "live", commit[:7], "Show one")
    assert (await tab.value("document.querySelector('a.commit').href")).endswith(
        f"/team/notes/commit/{commit}"
    )


async def change_secret(tab, app):
    await tab.click("Settings")
    await act(tab, "Add a secret", variable="MAIL_KEY", value="first")
    assert app.cluster.request("notes").json["key"] == "first"
    assert app.run("show", "-o", "json").record["pending_restart"] == []
    assert "hush" not in await act(tab, "Change MAIL_KEY", value=KEY)
    await tab.shows("main", "Restart pending", "old value of MAIL_KEY")
    assert "old value of MAIL_KEY" in app.run("show").out
    await tab.click("Show values")
    assert "hush" not in await tab.value("document.documentElement.outerHTML")
    await act(tab, "Restart")
    await tab.until("!document.body.innerText.includes('estart pending')")
    assert app.cluster.request("notes").json["key"] == KEY


async def add_host_name(tab, app, team):
    await act(tab, "Add a host name", "Done.", f"https://{HOST}", host=f" https://{HOST.upper()}/")
    await tab.shows("[aria-label='Host names']", HOST, "expires in")
    assert team.site.request(HOST, tls=True).json["key"] == KEY


async def undo_delete(tab, app, db):
    db.sql("notes-db", "insert into notes values ('buy milk')")
    await tab.click("Databases", "nav")
    await tab.shows("[aria-label=Databases]", "notes-db", "no off-site copy")
    await tab.click("notes-db")
    await tab.shows("main", "GMT+5:45", within_s=WAIT_S)
    before = int(time.time()) + 1
    await asyncio.sleep(before + 0.1 - time.time())
    db.sql("notes-db", "delete from notes")
    assert app.cluster.request("notes").json["notes"] == []

    await tab.click("Restore")
    await tab.shows("dialog", "Restorable: ", "GMT+5:45")
    local = datetime.fromtimestamp(before, ZoneInfo(TIME_ZONE))
    await tab.keys(f"{local:%m%d00%Y%I%M%S%p}"[:-1])  # a year has six digits
    await submit(tab, "Restore", "Done.", f"as of {local:%Y-%m-%d %H:%M:%S}")
    await tab.click("Open notes-db-2")
    await tab.click("Switch apps to it")
    await tab.choose("dialog select", "notes-db")
    await submit(tab, "Switch apps to it")
    await tab.click("Close")
    assert app.cluster.request("notes").json["notes"] == ["buy milk"]


async def bind_original(tab, app):
    await tab.click("notes", "main")
    await tab.click("Settings")
    await act(tab, "Bind a database", 'To use both, set "Variable" to OTHER_URL')
    await act(tab, "Bind a database", variable="OLD_URL")
    await tab.shows("[aria-label=Databases]", "notes-db-2", "OLD_URL")
    await tab.shows("[aria-label='Host names']", HOST)  # the releases have retained it
    assert "@notes-db:" in app.cluster.run("exec", "notes", "printenv", "OLD_URL").out


def check_audit(cluster):
    entries = cluster.run("audit", "--user", "ann", "-o", "json").records
    verbs = ("db create", "secret set", "app env", "app route", "db restore", "db bind")
    assert {each["cause"] for each in entries} >= {f"diegod {each}" for each in verbs}
    assert "hush" not in json.dumps(entries)


async def check_reader(tab, team):
    await team.sign_in_with_link(tab, "rita")
    for page, text in (
        ("apps", "notes"),
        ("databases", "notes-db"),
        ("database/default/notes-db", "Recovery"),
        ("app/default/notes/settings", "MAIL_KEY"),
    ):
        await team.open(tab, page)
        await tab.shows("main", text)
        assert await tab.value("document.querySelectorAll('[aria-haspopup], .primary').length") == 0
    cookie = team.cookie({"link": team.link_token("rita")})
    for action, name, values in (
        ("db/create", "", {"database": "other", "engine": "postgres", "memory": "256"}),
        ("app/bind", "notes", {"database": "notes-db", "variable": "OTHER_URL", "replace": ""}),
        ("app/secret", "notes", {"variable": "A", "value": "b"}),
        ("secret/set", "app_notes", {"variable": "MAIL_KEY", "key": "MAIL_KEY", "value": "b"}),
        ("app/route", "notes", {"host": "other.localhost"}),
        ("db/restore", "notes-db", {"database": "other", "moment": "", "use": ""}),
        ("db/switch", "notes-db", {"old": "notes-db-2"}),
        ("db/rotate", "notes-db", {"workload": ""}),
        ("db/delete", "notes-db", {"revision": "0"}),
    ):
        result = team.act(cookie, action, name, "default", **values)[-1]
        assert "rita (reader in default) is not allowed" in result["error"], action
