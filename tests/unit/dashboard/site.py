"""The dashboard's server in front of a cluster that answers as it is told, and who visits it."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import aiohttp

from diegod.client import Client
from diegod.client.connect import Connection
from diegod.dashboard.auth import Admission
from diegod.dashboard.board import Board
from diegod.dashboard.server import DashboardServer
from diegod.dashboard.views import PageViews
from diegod.models.errors import DomainError, Reason
from diegod.specs import volume_backups
from diegod.v1.brain_pb2 import ExplainReply
from diegod.v1.cell_pb2 import ListCellsReply
from diegod.v1.container_pb2 import GetUsageReply
from diegod.v1.domain_pb2 import ListDomainsReply
from diegod.v1.event_pb2 import StoryReply, WatchReply
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.lrp_pb2 import GetTrafficReply, ListLrpsReply, LrpHistoryReply
from diegod.v1.record_pb2 import Change, LrpVersion, Task
from diegod.v1.stream_pb2 import LogChunk, ReadLogsReply
from diegod.v1.task_pb2 import GetTaskReply, ListSchedulesReply, ListTasksReply
from diegod.v1.user_pb2 import ListUsersReply
from diegod.v1.volume_pb2 import ListVolumesReply
from diegod.world import SystemClock
from diegod.world.ids import SeededIds
from tests.unit.cli import records
from tests.unit.client.fake_cluster import FakeCluster


def a_cluster() -> FakeCluster:
    output = [LogChunk(data="caf\u00e9 <b>".encode()[:4]), LogChunk(data=b"\xa9 <b>\n")]
    return FakeCluster(
        calls={
            "ClusterService/GetStatus": records.an_overview(),
            "ClusterService/GetNetwork": records.a_network(),
            "ContainerService/GetUsage": GetUsageReply(),
            "IngressService/Get": GetIngressReply(),
            "UserService/List": ListUsersReply(),
            "VolumeService/List": ListVolumesReply(),
            "DomainService/List": ListDomainsReply(),
            "LrpService/Get": records.the_lrp(),
            "LrpService/GetTraffic": GetTrafficReply(),
            "LrpService/History": LrpHistoryReply(versions=[LrpVersion(version=1, cause="<i>")]),
            "TaskService/Get": GetTaskReply(task=records.shown(records.a_task())),
            "EventService/Story": StoryReply(),
            "BrainService/Explain": ExplainReply(),
            "CellService/Get": DomainError(Reason.RESOURCE_NOT_FOUND, "there is no cell"),
        },
        streams={
            "CellService/List": [ListCellsReply(cells=[records.a_cell()])],
            "LrpService/List": [ListLrpsReply(desired_lrps=[records.an_lrp_row()])],
            "TaskService/List": [ListTasksReply()],
            "TaskScheduleService/List": [ListSchedulesReply()],
            "LogService/Read": [ReadLogsReply(chunks=output)],
        },
        watched=[
            WatchReply(
                changes=[Change(revision=7, verb=Change.CREATED, cell=records.a_cell().cell)],
                rows_end=True,
            )
        ],
    )


def a_backup(guid: str, *, age_s: float = 60, index: int = 0, **changes: Any) -> Task:
    """A task that has backed up the volume `data`."""
    task = Task(task_guid=guid, domain="default", state=Task.COMPLETED)
    task.created_at.CopyFrom(records.ago(age_s))
    task.completed_at.CopyFrom(records.ago(age_s - 1))
    task.needs.rootfs_provider = volume_backups.ROOTFS
    task.needs.volumes.add(volume="data", index=index)
    task.MergeFrom(Task(**changes))
    return task


class Site:
    """The server, and a browser that has no cookie yet."""

    def __init__(self, cluster: FakeCluster) -> None:
        async def close() -> None:
            return None

        self.cluster = cluster
        client = Client.over(Connection(cluster, close), ids=SeededIds(1))
        self.board, self.admission = Board(), Admission(SeededIds(2))
        self.client, clock = client, SystemClock()
        views = PageViews(client, self.board, clock, "prod", "alice")
        self.server = DashboardServer(client, self.board, self.admission, clock, "prod", views)
        self.url = ""
        self.browser: aiohttp.ClientSession

    async def get(self, path: str, **headers: str) -> tuple[aiohttp.ClientResponse, str]:
        async with self.browser.get(self.url + path, headers=headers) as answer:
            return answer, await answer.text()

    async def view(self, path: str) -> Any:
        answer, text = await self.get(f"/view/{path}")
        assert answer.status == 200, text
        return json.loads(text)

    def add(self, **row: Any) -> None:
        self.board.observe(Change(verb=Change.CREATED, **row))

    async def admitted(self) -> "Site":
        answer, _ = await self.get(f"/?token={self.admission.new_token()}")
        assert answer.status == 200
        return self

    async def events(self, path: str, count: int, **headers: str) -> list[Any]:
        async with self.browser.get(self.url + path, headers=headers) as answer:
            assert answer.content_type == "text/event-stream"
            told: list[Any] = []
            while len(told) < count:
                line = await asyncio.wait_for(answer.content.readline(), 5)
                if line.startswith(b"data: "):
                    told.append(json.loads(line.removeprefix(b"data: ")))
            return told


@asynccontextmanager
async def a_site(cluster: FakeCluster | None = None) -> AsyncIterator[Site]:
    site = Site(cluster or a_cluster())
    runner, port = await site.server.start("127.0.0.1", 0)
    site.url = f"http://127.0.0.1:{port}"
    async with aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as site.browser:
        yield site
    await runner.cleanup()
