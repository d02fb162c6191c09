"""The dashboard's streams and forms, in a real Chromium and on one real cluster."""

import asyncio
import json
import re
import signal
from dataclasses import dataclass
from datetime import datetime
from subprocess import Popen
from zoneinfo import ZoneInfo

import pytest

from tests.cluster.browser import Tab
from tests.cluster.many_tabs import IS_LIVE, TABS, scale_with_ten_tabs
from tests.cluster.pushed_app import DOMAIN, GATE, WAIT_S, PushedApp, push_cluster
from tests.cluster.terminal import ended

pytestmark = [pytest.mark.root, pytest.mark.long, pytest.mark.timeout(300)]

SETTINGS = f"app/{DOMAIN}/kiosk/settings"
ZONE = "Asia/Kathmandu"
#: The text of each visible button and field of the dialog.
CONTROLS = """[...document.querySelectorAll("dialog :is(button, input, textarea)")]
  .filter((each) => each.checkVisibility()).map((each) => each.textContent)"""


@dataclass
class Dashboard:
    """An admin's dashboard. The admin's default domain is not that of the app."""

    tab: Tab
    process: Popen
    url: str

    async def open(self, page: str) -> None:
        await self.tab.open(f"{self.url}/#/{page}")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with push_cluster(tmp_path_factory.mktemp("forms"), "runc", "--cells", "1") as cluster:
        yield cluster


@pytest.fixture(scope="module")
def app(cluster, tmp_path_factory):
    app = PushedApp(cluster, tmp_path_factory.mktemp("apps") / "kiosk")
    app.push("-m", "32", "-e", "GREETING=hello").succeeded()
    return app


@pytest.fixture
async def dashboard(cluster, tab):
    process = cluster.dev.terminal.start("dashboard", "--print-url")
    try:
        link = process.stdout.readline().decode().strip()
        await tab.open(link)
        await tab.until(IS_LIVE)
        yield Dashboard(tab, process, link.partition("/?")[0])
    finally:
        process.send_signal(signal.SIGCONT)
        process.send_signal(signal.SIGINT)
        ended(process)


@pytest.fixture
def service(cluster):
    """A service whose instances are ready only while it has no variable HOLD."""
    program = "echo up; [ $HOLD ] && exec sleep 600; exec httpd -f -p 8080"
    flags = ("--image", "shell:1", "-m", "16", "--min-healthy", "100ms")
    check = ("--port", "8080", "--check", "tcp:8080")
    cluster.dev.run("lrp", "run", "shown", *flags, *check, "--", "sh", "-c", program).succeeded()
    yield "shown"
    cluster.dev.run("lrp", "rm", "shown", "--yes")


def variable(app, name):
    return app.run("exec", app.name, "--", "sh", "-c", f'printf %s "${name}"').succeeded().out


async def submit(tab, button, **values):
    for name, value in values.items():
        await tab.type(f"dialog [name={name}]", value)
    await tab.click(button, "dialog")


async def test_ten_tabs_follow_logs_and_run_an_action(tab, dashboard, service):
    await scale_with_ten_tabs(tab, lambda: dashboard.open(f"lrp/{service}"), service, "up")
    assert tab.complaints == []


async def test_ten_running_actions_block_no_request(tab, dashboard, service):
    await dashboard.open(f"lrp/{service}")
    for _ in range(TABS):
        await tab.click("Set a variable", "main")
        await tab.type("dialog[open] [name=variable]", "HOLD")
        await tab.type("dialog[open] [name=value]", "1")
        await tab.click("Set a variable", "dialog[open]")
        await tab.shows("dialog[open]", "-e HOLD=1", "In progress", "shown is updating")
        await tab.click("Close")
    await tab.click("Apps")
    assert await tab.value("fetch('session').then((response) => response.ok)")
    await tab.until("document.querySelectorAll('#activity .odd').length == 10")


async def test_the_header_is_live_only_while_the_server_responds(tab, dashboard, service):
    await dashboard.open(f"lrp/{service}")
    await tab.shows("main", "Live.")
    dashboard.process.send_signal(signal.SIGSTOP)
    await tab.shows("#connection", "connecting", within_s=20)
    await tab.shows("main", "Not connected.")
    dashboard.process.send_signal(signal.SIGCONT)
    await tab.until(IS_LIVE)
    await tab.shows("main", "Live.")

    await tab.click("Set a variable", "main")
    await submit(tab, "Set a variable", variable="HOLD", value="1")
    await tab.shows("dialog", "shown is updating")
    dashboard.process.send_signal(signal.SIGINT)
    await tab.shows("dialog", "The connection was lost")
    await tab.shows("#connection", "disconnected")
    await tab.click("Close")
    await tab.click("Stop", "main")
    await submit(tab, "Stop")
    await tab.shows("dialog", "Failed: the action was not started: no response")


async def test_progress_is_shown_while_the_action_runs(tab, dashboard, cluster, tmp_path):
    app = PushedApp(cluster, tmp_path / "gated")
    app.write("Procfile", f'web: ./serve\nrelease: [ -z "$WAIT" ] || {{ {GATE}; }}')
    app.push("-m", "32").succeeded()
    await dashboard.open(f"app/{DOMAIN}/gated/settings")
    await tab.click("Set a variable", "main")
    await submit(tab, "Set a variable", variable="WAIT", value="1")
    await tab.shows("dialog", "at the 1st gate", "In progress", within_s=WAIT_S)
    await tab.click("Close")
    await tab.shows("#activity", "In progress")
    await asyncio.to_thread(app.open_gate)
    await tab.shows("#activity", "Done", within_s=WAIT_S)
    await tab.click("Show", "#activity")
    await tab.shows("dialog .output", "at the 1st gate", "Release 2 of gated is deployed")
    app.remove()


async def test_a_value_that_cannot_be_read_cannot_be_changed(tab, dashboard, app):
    app.run("app", "env", app.name, "BRIEF=1").succeeded()
    await dashboard.open(SETTINGS)
    await tab.tell("Network.enable")
    await tab.shows("main", "BRIEF")
    await tab.tell("Network.setBlockedURLs", urls=["*/view/variables/*", "*/view/settings/*"])
    await tab.click("Change GREETING")
    await tab.shows("dialog", "The value of GREETING could not be read: no response")
    assert await tab.value(CONTROLS) == ["Back"]
    await tab.click("Back")

    await tab.tell("Network.setBlockedURLs", urls=["*/view/settings/*"])
    app.run("app", "env", app.name, "--unset", "BRIEF").succeeded()
    await tab.click("Change BRIEF")
    await tab.shows("dialog", "The app no longer has the variable BRIEF")
    assert await tab.value(CONTROLS) == ["Back"]
    assert variable(app, "GREETING") == "hello"


async def test_enter_submits_a_value_and_shift_enter_starts_a_line(tab, dashboard, app):
    await dashboard.open(SETTINGS)
    for button, name in (("Set a variable", "PLAIN"), ("Add a secret", "HIDDEN")):
        await tab.click(button, "main")
        await tab.type("dialog [name=variable]", name)
        await tab.type("dialog [name=value]", "one")
        await tab.enter(has_shift=True)
        await tab.keys("two")
        await tab.enter()
        await tab.shows("dialog", "Done.", within_s=WAIT_S)
        await tab.click("Close")
        assert variable(app, name) == "one\ntwo"


async def test_a_secret_is_replaced_only_after_a_question(tab, dashboard, app):
    app.run("secret", "set", "mail", "key=-", given=b"hush").succeeded()
    app.run("app", "env", app.name, "--secret", "mail/key=MAIL").succeeded()
    releases = app.release_states()
    await dashboard.open(SETTINGS)
    await tab.click("Add a secret", "main")
    await submit(tab, "Add a secret", variable="MAIL", value="other")
    await tab.shows("dialog", "MAIL already comes from the secret mail. Replace its value?")
    await tab.click("Close")

    await tab.click("Set a variable", "main")
    for _ in range(2):  # a change of a value withdraws the question
        await submit(tab, "Set a variable", variable="MAIL", value="open")
        await tab.shows("dialog", "MAIL comes from the secret mail", "every operator can read?")
        assert "Set a variable" not in await tab.value(CONTROLS)
    assert await tab.violations() == []
    assert (app.release_states(), variable(app, "MAIL")) == (releases, "hush")
    await tab.click("Replace it")
    await tab.shows("dialog", "Done.", within_s=WAIT_S)
    assert variable(app, "MAIL") == "open"


async def test_an_error_names_fields_and_its_commands_have_the_domain(tab, dashboard, app):
    await dashboard.open(SETTINGS)
    await tab.click("Add a host name", "main")
    await submit(tab, "Add a host name", host="example.com/path")
    await tab.shows("dialog .result", f"diegod push -d {DOMAIN} --route")
    await tab.click("Close")
    await dashboard.open("databases")
    await tab.click("New database", "main")
    await submit(tab, "New database", database="big", memory="999999999")
    await tab.shows("dialog .output", "Memory in MB: ")
    await submit(tab, "New database", memory="9999999999")
    await tab.shows("dialog .result", '"Memory in MB" must be a whole number')


async def test_the_hint_on_names_agrees_with_the_error(tab, dashboard, app):
    await dashboard.open("new")
    await tab.shows("form", "Letters, digits, hyphens and underscores.")
    await tab.type("[name=url]", "git@git.example:team/shop.git")
    for name, shown in (("My Shop", "is not a valid app name"), ("My_Shop-2", "connect My_Shop-2")):
        await tab.type("[name=name]", name)
        await tab.enter()
        await tab.shows("main", shown)
    await tab.tell("Network.enable")
    await tab.tell("Network.setBlockedURLs", urls=["*/view/apps/*"])
    await tab.type("[name=name]", app.name)
    await tab.type("[name=domain]", DOMAIN)
    await tab.enter()
    await tab.shows("form", "no response from the server")
    assert "app connect" not in await tab.shows("main")


async def test_times_are_in_the_zone_of_the_browser(tab, dashboard, cluster):
    await tab.tell("Emulation.setTimezoneOverride", timezoneId=ZONE)
    moment = "2020-01-01T00:00:00Z"
    cluster.dev.run("task", "run", "--name", "timed", "--image", "shell:1", "echo", moment)
    [task] = cluster.dev.run("task", "show", "timed", "-o", "json").succeeded().records
    created = datetime.fromisoformat(task["created_at"]).astimezone(ZoneInfo(ZONE))
    await dashboard.open("task/timed")
    for part in ("[aria-label=Story]", "section:last-child dl"):
        await tab.shows(part, f"{created:%Y-%m-%d %H:%M:%S}")
    await tab.shows(".logs", moment)
    times = re.findall(r"\S+\d:\d\d[\d:.]*(?:Z| UTC)", await tab.shows("main", f"echo {moment}"))
    assert set(times) == {moment}

    texts = {
        "since 2026-12-24 20:00 UTC.": "since 2026-12-25 01:45.",
        "on 2026-12-24 at 08:00 UTC": "on 2026-12-24 13:45",
        "as of 2026-12-24 08:00:01.123456+01:00": "as of 2026-12-24 12:45:01.123",
        "--to 2026-12-24T08:00:01.123456Z --as a": "--to 2026-12-24T13:45:01.123456+05:45 --as a",
        "2026-13-24T08:00Z, 2026-12-24 08:00": "2026-13-24T08:00Z, 2026-12-24 08:00",
    }
    convert = f"({{ withLocalTimes }}) => {json.dumps([*texts])}.map(withLocalTimes)"
    assert await tab.value(f"import('./local_times.js').then({convert})") == [*texts.values()]
