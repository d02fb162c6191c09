"""Downloads from a real server on loopback that is unavailable or does not respond."""

import asyncio
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import ip_network
from pathlib import Path
from types import SimpleNamespace
from typing import TypeVar

import pytest

from diegod.cellruntime.actions.container_setup import ContainerActions
from diegod.cellruntime.actions.downloads import DownloadCache
from diegod.cellruntime.bbs_link.pull_report import PullReport
from diegod.cellruntime.core.keys import TaskKey
from diegod.cellruntime.core.work import ContainerWork
from diegod.contracts.backend import BackendError
from diegod.internal.v1.command_pb2 import Command
from diegod.models.definitions.host_access import HostAccess
from diegod.v1.definition_pb2 import Action, DownloadAction, EgressRule, TaskDefinition
from diegod.world import SystemClock

pytestmark = pytest.mark.integration

T = TypeVar("T")
#: More than the size of the agent's shared thread pool on any host.
MANY = 40


class Origin:
    """A server that responds with each of `statuses`, then 200. It blocks until `may` is set."""

    def __init__(self) -> None:
        self.statuses: list[int] = []
        self.asked = 0
        self.location = ""
        self.may = threading.Event()
        self.may.set()
        origin = self

        class Handler(BaseHTTPRequestHandler):
            def log_message(self, *_: object) -> None: ...

            def do_GET(self) -> None:
                origin.asked += 1
                origin.may.wait()
                self.send_response(origin.statuses.pop(0) if origin.statuses else 200)
                self.send_header("Location", origin.location)
                self.send_header("Content-Length", "2")
                self.end_headers()
                self.wfile.write(b"ok")

        class Server(ThreadingHTTPServer):
            request_queue_size = 2 * MANY

        self.server = Server(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()


@pytest.fixture
def origin() -> Iterator[Origin]:
    origin = Origin()
    yield origin
    origin.may.set()
    origin.server.shutdown()
    origin.server.server_close()


async def in_thread(function: Callable[[], T]) -> T:
    return await asyncio.to_thread(function)


@pytest.fixture
def actions(tmp_path: Path) -> ContainerActions:
    loopback = [ip_network("127.0.0.0/8")]
    cache = DownloadCache(tmp_path / "cache", SystemClock(), bytes_max=1000, allowed=loopback)
    programs, clock = tmp_path / "programs", SystemClock()
    return ContainerActions(programs, cache, in_thread, clock, pauses_s=(0.0, 0.0))


def work(url: str, *, is_tried: bool = False) -> ContainerWork:
    action = Action(download=DownloadAction(**{"from": url, "to": "/data"}))
    if is_tried:
        whole = Action()
        getattr(whole, "try").action.CopyFrom(action)
        action = whole
    return ContainerWork(TaskKey("job", 7), TaskDefinition(action=action))


async def test_a_download_is_retried_after_a_brief_server_outage(
    actions: ContainerActions, origin: Origin, tmp_path: Path
) -> None:
    origin.statuses = [503, 502]
    await actions.fetch(work(f"{origin.url}/x"), tmp_path)
    assert origin.asked == 3
    assert (tmp_path / "actions" / "download.0").read_bytes() == b"ok"


@pytest.mark.parametrize(("status", "asked"), [(503, 3), (404, 1)])
async def test_the_number_of_download_attempts_depends_on_the_http_status(
    actions: ContainerActions, origin: Origin, tmp_path: Path, status: int, asked: int
) -> None:
    origin.statuses = [status] * 9
    with pytest.raises(BackendError, match=f"download: .*/x: HTTP {status}"):
        await actions.fetch(work(f"{origin.url}/x"), tmp_path)
    assert origin.asked == asked


async def test_an_optional_download_gets_fewer_attempts(
    actions: ContainerActions, origin: Origin, tmp_path: Path
) -> None:
    origin.statuses = [503] * 9
    await actions.fetch(work(f"{origin.url}/x", is_tried=True), tmp_path)
    assert origin.asked == 2
    assert "HTTP 503" in (tmp_path / "actions" / "download.0.failed").read_text()


async def test_slow_downloads_are_reported_to_the_bbs(
    actions: ContainerActions, origin: Origin, tmp_path: Path
) -> None:
    """Otherwise the brain would withdraw the placements that are waiting for them."""
    told: list[Command] = []

    async def submit(commands: Sequence[Command]) -> None:
        told.extend(commands)

    bbs, registration = SimpleNamespace(submit=submit), SimpleNamespace(incarnation=1)
    report = PullReport([actions], bbs, registration)  # type: ignore[arg-type]
    origin.may.clear()
    fetching = asyncio.create_task(actions.fetch(work(f"{origin.url}/x?key=1"), tmp_path))
    while not origin.asked:
        await asyncio.sleep(0.01)
    await report.check()
    assert told == []
    await report.check()
    [pull] = told.pop().report_pulls.pulls
    assert (pull.image, pull.work_guid) == (f"{origin.url}/x", "job")
    origin.may.set()
    await fetching
    await report.check()
    assert not told.pop().report_pulls.pulls


async def test_unresponsive_servers_do_not_block_the_rest_of_the_cell(
    actions: ContainerActions, origin: Origin, tmp_path: Path
) -> None:
    origin.may.clear()
    async with asyncio.TaskGroup() as group:
        for number in range(MANY):
            folder = tmp_path / str(number)
            folder.mkdir()
            group.create_task(actions.fetch(work(f"{origin.url}/{number}"), folder))
        while not origin.asked:
            await asyncio.sleep(0.01)
        assert await asyncio.wait_for(in_thread(lambda: "free"), 10) == "free"
        origin.may.set()
    assert origin.asked == MANY


def limited(url: str, port: int) -> ContainerWork:
    """Return a task whose domain allows one port of 127.0.0.1 and whose own rules allow none."""
    rule = EgressRule(protocol="tcp", destinations=["127.0.0.1"], ports=[str(port)])
    definition = work(url).definition
    definition.egress_rules.add(protocol="icmp")
    return ContainerWork(
        TaskKey("job", 7), definition, domain_egress=(rule,), host_access=HostAccess("blog")
    )


async def test_a_download_uses_the_domains_egress_rules_not_the_tasks(
    actions: ContainerActions, origin: Origin, tmp_path: Path
) -> None:
    port = origin.server.server_port
    with pytest.raises(BackendError, match=f"egress_rules do not allow 127.0.0.1, TCP port {port}"):
        await actions.fetch(limited(f"http://localhost:{port}/x", port + 1), tmp_path)
    assert origin.asked == 0
    await actions.fetch(limited(f"http://localhost:{port}/x", port), tmp_path)
    assert origin.asked == 1


async def test_the_rules_of_the_domain_do_not_limit_an_admins_download(
    actions: ContainerActions, origin: Origin, tmp_path: Path
) -> None:
    await actions.fetch(replace(limited(origin.url, 1), host_access=None), tmp_path)
    assert origin.asked == 1


async def test_the_rules_of_the_domain_apply_to_a_redirect(
    actions: ContainerActions, origin: Origin, tmp_path: Path
) -> None:
    other = Origin()
    origin.statuses, origin.location = [302], other.url
    try:
        with pytest.raises(BackendError, match="egress_rules do not allow"):
            await actions.fetch(limited(origin.url, origin.server.server_port), tmp_path)
    finally:
        other.server.shutdown()
        other.server.server_close()
    assert (origin.asked, other.asked) == (1, 0)
