"""The dashboard in a real Chromium: live updates, and the escaping of markup in text."""

import signal

import pytest
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message

from diegod.dashboard.problem_rows import problem_row
from diegod.models.descriptors import fields, is_map
from diegod.v1.event_pb2 import StoryReply
from diegod.v1.problem_pb2 import ClusterProblem
from diegod.v1.record_pb2 import Change, Transition
from tests.cluster.browser import Tab
from tests.cluster.dev import ONLY_EXEC, Dev
from tests.cluster.terminal import ended
from tests.unit.cli import records
from tests.unit.dashboard.site import Site, a_cluster, a_site

pytestmark = pytest.mark.long

MARKUP = "<img src=x onerror=hit()><script>hit()</script>\"'>&lt;b&gt;javascript:hit()"
#: These fields identify records. They get no markup, so that the test can open the records' pages.
_KEYS = ("process_guid", "task_guid", "instance_guid", "cell_id", "name")


def with_markup(message: Message) -> Message:
    """Put markup in the message's string fields, including those of nested messages."""
    for known in fields(message):
        if is_map(known) or known.name in _KEYS:
            continue
        if known.type == FieldDescriptor.TYPE_STRING:
            value = getattr(message, known.name)
            if known.is_repeated:
                value[:] = [MARKUP]
            elif known.containing_oneof is None:
                setattr(message, known.name, MARKUP)
        elif known.has_presence and not known.is_repeated and message.HasField(known.name):
            inner = getattr(message, known.name)
            if isinstance(inner, Message):
                with_markup(inner)
    return message


def a_hostile_site_is_told(site: Site) -> None:
    rows = {
        "cell": records.a_cell().cell,
        "desired_lrp": records.an_lrp_row(),
        "actual_lrp": records.an_instance(),
        "task": records.a_task(),
    }
    for kind, row in rows.items():
        site.board.observe(Change(verb=Change.CREATED, **{kind: with_markup(row)}))  # type: ignore[arg-type]
    problem = with_markup(ClusterProblem())
    problem.node_id = ""
    alarm = problem_row(problem, {}, None, [MARKUP])
    site.board.set_cluster({"silence": MARKUP, "leader": MARKUP, "alarms": [alarm], "tasks": {}})


async def test_markup_in_records_is_shown_as_text(tab: Tab) -> None:
    cluster = a_cluster()
    for name in ("LrpService/Get", "TaskService/Get", "ClusterService/GetStatus"):
        with_markup(cluster.calls[name])
    told = with_markup(Transition(instance_guid="i0"))
    cluster.calls["EventService/Story"] = StoryReply(transitions=[told])  # type: ignore[list-item]
    async with a_site(cluster) as site:
        a_hostile_site_is_told(site)
        await tab.tell(
            "Page.addScriptToEvaluateOnNewDocument",
            source="window.hits = 0; window.hit = () => window.hits++",
        )
        await tab.open(f"{site.url}/?token={site.admission.new_token()}")
        pages = ("cluster", "table", "lrps", "tasks", "lrp/web", "lrp/web/0", "task/nightly-report")
        for page in pages:
            await tab.value(f"location.hash = '#/{page}'")
            await tab.until("document.querySelector('main').textContent.includes('<img src=x')")
            assert await tab.value("document.querySelectorAll('img, main script').length") == 0
        assert await tab.value("window.hits") == 0
        assert await tab.value("location.search") == ""
    assert tab.complaints == []


async def test_the_keyboard_moves_the_focus_between_instance_boxes(tab: Tab) -> None:
    async with a_site() as site:
        site.board.observe(Change(verb=Change.CREATED, cell=records.a_cell().cell))
        for index in range(3):
            row = records.an_instance(index)
            site.board.observe(Change(verb=Change.CREATED, actual_lrp=row))
        await tab.open(f"{site.url}/?token={site.admission.new_token()}#/cluster")
        await tab.until("document.querySelectorAll('.boxes .box').length == 3")
        await tab.value("document.querySelector('.boxes [tabindex=\"0\"]').focus()")
        for key, reached in (("ArrowRight", 1), ("End", 2), ("ArrowLeft", 1), ("Home", 0)):
            await tab.press(key)
            assert await tab.value("document.activeElement.title") == f"web/{reached}, running"
        assert await tab.value("document.querySelectorAll('.boxes [tabindex=\"0\"]').length") == 1


@ONLY_EXEC
async def test_a_rollback_names_its_target_and_skips_a_restart(dev: Dev, tab: Tab) -> None:
    serving = dev.terminal.start("dashboard", "--print-url")
    try:
        assert serving.stdout is not None
        dev.run("lrp", "run", "back", "--min-healthy", "200ms", "--", "sleep", "600").succeeded()
        dev.run("lrp", "restart", "back").succeeded()
        rejected = dev.run("lrp", "rollback", "back")
        assert (rejected.status, "with a different definition" in rejected.err) == (4, True)
        dev.run("lrp", "update", "back", "--", "sleep", "700").succeeded()
        dev.run("lrp", "restart", "back").succeeded()
        await tab.open(serving.stdout.readline().decode().strip() + "#/lrp/back")
        await tab.click("Roll back to version 2", "main")
        await tab.shows("dialog", "Version 2 replaces version 4", "700", "→", "600")
        await tab.click("Roll back to version 2", "dialog")
        await tab.shows("dialog", "restoring version 2", "back is running", within_s=30)
        shown = dev.run("lrp", "history", "back", "--diff", "1", "5").succeeded()
        assert "have the same definition" in shown.out
    finally:
        serving.send_signal(signal.SIGINT)
        dev.run("lrp", "rm", "back", "-y")
        assert ended(serving).status == 130


@ONLY_EXEC
@pytest.mark.ci
async def test_the_dashboard_shows_cluster_changes_live(dev: Dev, tab: Tab) -> None:
    serving = dev.terminal.start("dashboard", "--print-url")
    try:
        assert serving.stdout is not None
        await tab.open(serving.stdout.readline().decode().strip() + "#/cluster")
        await tab.until("document.querySelectorAll('.cell h3 a').length == 2")
        program = ("sh", "-c", "echo up; sleep 600")
        dev.run("lrp", "run", "shown", "-n", "3", "--", *program).succeeded()
        await tab.until("document.querySelectorAll('.running[title^=\"shown/\"]').length == 3")
        await tab.value("document.querySelector('.box[title^=\"shown/0\"]').focus()")
        await tab.press("Enter")
        await tab.shows(".logs", "shown/0 up")
        await tab.until("document.querySelector('main').textContent.includes('lrp retire shown/0')")
        await tab.click("shown", "main")
        await tab.shows(".logs", "shown/0 up", "shown/1 up", "shown/2 up")
        await tab.click("Scale", "main")
        await tab.type("dialog input", "4")
        await tab.enter()
        await tab.shows("dialog", "diegod lrp scale shown 4")
        await tab.click("Close")
        await tab.shows(".logs", "shown/3 up")
        await tab.click("Cluster")  # the page of a removed LRP would get a 404
        await tab.until("document.querySelectorAll('.cell .box[title^=\"shown/\"]').length == 4")
        dev.run("lrp", "rm", "shown", "-y").succeeded()
        await tab.until("document.querySelectorAll('.box[title^=\"shown/\"]').length == 0")
        assert tab.complaints == []
    finally:
        serving.send_signal(signal.SIGINT)
        assert ended(serving).status == 130
