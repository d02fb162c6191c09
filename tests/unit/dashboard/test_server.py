"""The dashboard's HTTP server, against a scripted fake cluster."""

import asyncio
import json
import re
from collections.abc import AsyncIterator

import aiohttp
import pytest

from diegod.dashboard.server import sockets
from diegod.dashboard.server.application import PAGE
from diegod.models.errors import DomainError, Reason
from diegod.v1.record_pb2 import Change
from tests.unit.cli import records
from tests.unit.dashboard.site import Site, a_cluster, a_site


@pytest.fixture
async def site() -> AsyncIterator[Site]:
    async with a_site() as site:
        yield site


EVERY_PATH = (
    *("/", "/main.js", "/board", "/sheet/lrp/web", "/story/task/x", "/view/routes"),
    *("/view/nothing", "/v1/lrps", "/nothing"),
)


async def test_an_unauthenticated_request_is_denied(site: Site) -> None:
    for path in (*EVERY_PATH, "/?token=", "/?token=wrong", "/main.js?token=x"):
        answer, text = await site.get(path)
        assert (path, answer.status) == (path, 403)
        assert "Each link works only once" in text


async def test_a_login_link_authenticates_only_one_browser(site: Site) -> None:
    link = f"/?token={site.admission.new_token()}"
    answer, _ = await site.get(link)
    assert (answer.status, answer.content_type) == (200, "text/html")
    cookie = answer.headers["Set-Cookie"]
    assert "HttpOnly" in cookie
    assert "SameSite=Strict" in cookie
    assert (await site.get("/main.js"))[0].status == 200
    site.browser.cookie_jar.clear()
    assert (await site.get(link))[0].status == 403


async def test_a_request_with_a_foreign_host_header_is_rejected(site: Site) -> None:
    await site.admitted()
    for path in EVERY_PATH:
        assert (await site.get(path, Host="evil.example"))[0].status == 421
    link = f"/?token={site.admission.new_token()}"
    assert (await site.get(link, Host="evil.example"))[0].status == 421
    assert (await site.get(link, Host="localhost:1"))[0].status == 200


async def test_each_response_has_restrictive_security_headers(site: Site) -> None:
    answers = [await site.get("/")]
    await site.admitted()
    answers += [await site.get(path) for path in EVERY_PATH]
    for answer, _ in answers:
        policy = answer.headers["Content-Security-Policy"]
        assert policy.startswith("default-src 'none'; script-src 'self'; ")
        assert "unsafe" not in policy
        assert answer.headers["X-Content-Type-Options"] == "nosniff"
        assert answer.headers["Cache-Control"] == "no-store"


async def test_the_json_api_rejects_write_methods(site: Site) -> None:
    await site.admitted()
    for method in ("POST", "PUT", "DELETE"):
        async with site.browser.request(method, f"{site.url}/v1/lrps/web") as answer:
            assert answer.status == 405


async def test_only_files_of_the_page_are_served(site: Site) -> None:
    await site.admitted()
    for path in ("/../app.py", "/%2e%2e/app.py", "/..%2fapp.py", "/page", "/server.py"):
        async with site.browser.get(aiohttp.client.URL(site.url + path, encoded=True)) as answer:
            assert (path, answer.status) == (path, 404)


async def test_the_event_stream_sends_the_full_state_and_then_changes(site: Site) -> None:
    await site.admitted()
    site.board.observe(Change(verb=Change.CREATED, cell=records.a_cell().cell))
    asyncio.get_running_loop().call_later(
        0.2, lambda: site.board.observe(Change(verb=Change.CREATED, task=records.a_task()))
    )
    first, second = await site.messages("/board", 2)
    assert first["cards"]["cell"]["cell-1"]["zone"] == "z1"
    assert list(second["cards"]) == ["cluster", "task"]


async def test_the_subscription_is_closed_when_a_browser_disconnects(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    await site.admitted()
    left = asyncio.Event()
    monkeypatch.setattr(site.board, "close", lambda reader: left.set())
    site.board.set_cluster({})
    await site.messages("/board", 1)
    await asyncio.wait_for(left.wait(), 5)


async def test_resuming_from_a_compacted_revision_sends_an_error_event(site: Site) -> None:
    await site.admitted()
    site.cluster.watched = [DomainError(Reason.COMPACTED, "revision 5 is no longer kept")]
    headers = {"Last-Event-ID": "5"}
    assert await site.events("/v1/events", 1, **headers) == [
        {"error": "revision 5 is no longer kept"}
    ]
    site.cluster.watched = a_cluster().watched
    assert await site.events("/v1/events", 1, **{"Last-Event-ID": "9" * 5000})


async def test_a_detail_view_has_the_same_information_as_the_cli(site: Site) -> None:
    await site.admitted()
    sheet = json.loads((await site.get("/sheet/lrp/web"))[1])
    assert sheet["headline"] == "web: 2 of 3 running and routable"
    assert ["running", "2/3  (1 crashed)"] in sheet["fields"]
    assert sheet["tables"][0]["title"] == "Versions"
    assert "diegod --context prod lrp stop web" in [each["command"] for each in sheet["commands"]]
    assert (await site.get("/sheet/lrp/web/0"))[0].status == 200
    assert (await site.get("/sheet/lrp/web/7"))[0].status == 404
    answer, text = await site.get("/sheet/cell/gone")
    assert (answer.status, json.loads(text)) == (404, {"error": "there is no cell"})


async def test_a_streamed_log_is_not_split_inside_a_character(site: Site) -> None:
    await site.admitted()
    lines, end = await site.messages("/logs/task/nightly-report?q=caf", 2)
    assert ([text for _, _, text in lines["lines"]], end) == (["caf\u00e9 <b>"], {"end": ""})


async def test_an_idle_socket_has_a_heartbeat(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    await site.admitted()
    monkeypatch.setattr(sockets, "HEARTBEAT_S", 0.01)
    assert (await site.messages("/board", 2))[-1] == {}


async def test_records_are_served_as_json(site: Site) -> None:
    await site.admitted()
    answer, text = await site.get("/v1/cells")
    assert answer.content_type == "application/json"
    assert [json.loads(line)["cell"]["cell_id"] for line in text.splitlines()] == ["cell-1"]
    assert json.loads((await site.get("/v1/tasks/nightly-report"))[1])["state"] == "COMPLETED"
    assert "(hidden)" in (await site.get("/v1/tasks/nightly-report"))[1]
    assert json.loads((await site.get("/v1/status"))[1])["brain_id"] == "brain-1"
    assert "/v1/lrps" in (await site.get("/v1/nothing"))[1]
    [event] = await site.events("/v1/events", 1, **{"Last-Event-ID": "5"})
    assert event["revision"] == 7


def test_the_page_never_interprets_text_as_html() -> None:
    """The content security policy also forbids this, but the test detects it without a browser."""
    scripts = [file.read_text(encoding="utf-8") for file in PAGE.glob("*.js")]
    assert len(scripts) > 5
    sinks = re.compile(r"innerHTML|outerHTML|insertAdjacentHTML|document\.write|DOMParser|eval\(")
    assert not [text for text in scripts if sinks.search(text)]
    page = (PAGE / "index.html").read_text(encoding="utf-8")
    assert not re.search(r"<script(?![^>]*src=)|<style|style=|\son\w+=|https?:", page)
