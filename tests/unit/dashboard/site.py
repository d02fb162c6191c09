"""Runs the dashboard's server against a scripted fake cluster, with a test browser."""

import asyncio
import json
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import aiohttp

from diegod.client import Client
from diegod.client.connect import Connection
from diegod.dashboard.auth import Admission
from diegod.dashboard.server.application import serving
from diegod.dashboard.server.local_gate import LocalGate
from diegod.dashboard.viewer import Viewer
from diegod.engines.postgres import POSTGRES
from diegod.models.databases.names import binding_secret
from diegod.models.errors import DomainError, Reason
from diegod.specs import volume_backups
from diegod.status.database_alarms import DatabaseServer, database_status
from diegod.v1.app_pb2 import GetAppReply, ListAppsReply, ListReleasesReply, Release
from diegod.v1.brain_pb2 import ExplainReply
from diegod.v1.cell_pb2 import ListCellsReply
from diegod.v1.container_pb2 import GetUsageReply
from diegod.v1.database_pb2 import DatabaseReport, ListDatabasesReply, ReplicationReport
from diegod.v1.domain_pb2 import ListDomainsReply
from diegod.v1.event_pb2 import StoryReply, WatchReply
from diegod.v1.git_pb2 import GitReply
from diegod.v1.history_pb2 import ReadHistoryReply
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.lrp_pb2 import GetTrafficReply, ListInstancesReply, ListLrpsReply, LrpHistoryReply
from diegod.v1.record_pb2 import App, Change, LrpVersion, Task
from diegod.v1.secret_pb2 import ListSecretsReply
from diegod.v1.stream_pb2 import ListLogsReply, LogChunk, ReadLogsReply
from diegod.v1.task_pb2 import GetTaskReply, ListSchedulesReply, ListTasksReply
from diegod.v1.user_pb2 import ListUsersReply
from diegod.v1.volume_pb2 import ListVolumesReply
from diegod.world import SystemClock
from diegod.world.ids import SeededIds
from tests.unit.cli import records
from tests.unit.client.fake_cluster import FakeCluster


def a_history(text: str = "killed") -> ReadHistoryReply:
    """Return five intervals from time 1000, with a gap in the third, a release and a crash."""
    usage = {"memory_bytes": 48 << 20, "memory_limit_bytes": 128 << 20, "cpu_limit_percent": 50}
    total = usage | {"requests_per_second": 3}
    history = ReadHistoryReply(
        since={"seconds": 1000}, until={"seconds": 1050}, interval_s=10, total=total
    )
    for number, rate in enumerate((1, 2, None, 4, 5)):
        history.points.add(at={"seconds": 1000 + 10 * number}, requests_per_second=rate, **usage)
    history.gaps.add(role="router", node_id="r1", since={"seconds": 1020}, until={"seconds": 1030})
    history.events.add(kind="RELEASE", at={"seconds": 1015}, number=2, text=text)
    history.events.add(kind="CRASH", at={"seconds": 1040}, process_guid="web", text=text)
    return history


def a_cluster() -> FakeCluster:
    output = [LogChunk(data="caf\u00e9 <b>".encode()[:4]), LogChunk(data=b"\xa9 <b>\n")]
    return FakeCluster(
        calls={
            "ClusterService/GetStatus": records.an_overview(),
            "ClusterService/GetNetwork": records.a_network(),
            "ContainerService/GetUsage": GetUsageReply(),
            "HistoryService/Read": a_history(),
            "IngressService/Get": GetIngressReply(),
            "AppService/List": ListAppsReply(),
            "SecretService/List": ListSecretsReply(),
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
            "LrpService/ListInstances": [ListInstancesReply(actual_lrps=[records.an_instance()])],
            "LrpService/List": [ListLrpsReply(desired_lrps=[records.an_lrp_row()])],
            "TaskService/List": [ListTasksReply()],
            "TaskScheduleService/List": [ListSchedulesReply()],
            "LogService/List": [ListLogsReply(cell_id="cell-1")],
            "LogService/Read": [ReadLogsReply(chunks=output)],
        },
        watched=[
            WatchReply(
                changes=[Change(revision=7, verb=Change.CREATED, cell=records.a_cell().cell)],
                rows_end=True,
            )
        ],
    ).with_empty_lists()


def a_backup(guid: str, *, age_s: float = 60, index: int = 0, **changes: Any) -> Task:
    """Return a task that has backed up the volume `data`."""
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
        client = Client.over(Connection(cluster, close, user="alice"), ids=SeededIds(1))
        self.client, self.admission = client, Admission(SeededIds(2))
        self.viewer = Viewer(client, SystemClock(), "prod")
        self.board, self.token = self.viewer.board, ""
        self.url = ""
        self.browser: aiohttp.ClientSession

    async def get(self, path: str, **headers: str) -> tuple[aiohttp.ClientResponse, str]:
        async with self.browser.get(self.url + path, headers=headers) as answer:
            return answer, await answer.text()

    def socket(self, path: str, **headers: str) -> Any:
        """Return the context manager of a WebSocket, as the page opens it."""
        return self.browser.ws_connect(self.url + path, headers={"Origin": self.url} | headers)

    async def act(self, form: Any, **headers: str) -> list[Any]:
        """Run an action as the page does, and return its events."""
        async with self.socket(f"/action?token={self.token}", **headers) as socket:
            await socket.send_json(form)
            return [event async for each in socket if (event := each.json())]

    async def messages(self, path: str, count: int) -> list[Any]:
        async with self.socket(path) as socket:
            return [await socket.receive_json(timeout=5) for _ in range(count)]

    async def view(self, path: str) -> Any:
        answer, text = await self.get(f"/view/{path}")
        assert answer.status == 200, text
        return json.loads(text)

    def add(self, **row: Any) -> None:
        self.board.observe(Change(verb=Change.CREATED, **row))

    async def admitted(self) -> "Site":
        self.token = self.admission.new_token()
        answer, _ = await self.get(f"/?token={self.token}")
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


def add_app(site: Site, text: str = "push") -> None:
    """Add the app `shop`, whose releases are 1 (superseded), 2 (current) and 3 (failed)."""
    app = App(name="shop", domain="default", current_release=2, last_release=3)
    states = {3: Release.FAILED, 2: Release.CURRENT, 1: Release.SUPERSEDED}
    releases = [
        Release(app="shop", domain="default", number=number, state=state, description=text)
        for number, state in states.items()
    ]
    releases[0].failure_reason, releases[1].image = text, "docker://shop"
    releases[1].config.environment_variables["TOKEN"] = "s3cr3t"
    site.cluster.calls["AppService/List"] = ListAppsReply(apps=[app])
    site.cluster.calls["AppService/Get"] = GetAppReply(app=app, current_release=releases[1])
    site.cluster.calls["AppService/ListReleases"] = ListReleasesReply(releases=releases)


def connect_app(site: Site, text: str) -> None:
    """Connect the app `shop`. Its branch and its preview each have a failed deployment."""
    calls, secret = site.cluster.calls, {"TOKEN": "s3cr3t"}
    commit = {"id": "a" * 40, "subject": text, "author": text}
    result = {"failure_reason": text, "urls": [f"javascript:{text}"]}
    deployment = {"commit": commit, "state": "FAILED", "task_guid": "git-1", "result": result}
    branch = {"name": text, "head": "a" * 40, "tried": "a" * 40, "deployments": [deployment]}
    connection = {
        "remote": {"url": text},
        "source": {"branch": text, "variables": secret},
        "flags": {"config": {"environment_variables": secret}},
        "previews": {"patterns": ["*"], "variables": secret},
        "webhook_secret": "s3cr3t",
        "branch": branch,
        "preview_branches": [branch],
    }
    reply = GitReply(connection=connection, poll_error=text)
    calls["GitService/Get"] = calls["GitService/Deploy"] = reply
    calls["AppService/List"].apps[0].is_connected = True
    calls["AppService/ListReleases"].releases[0].MergeFrom(Release(commit=commit))


def add_database(site: Site, error: str) -> None:
    """Add the database `shop-db` of the app `shop`, whose last base backup has failed."""
    calls, now = site.cluster.calls, int(SystemClock().wall())
    server = DatabaseServer("shop-db", "default", "db_shop-db_default", "trial", 512, is_ready=True)
    secrets, binding = calls["SecretService/List"].secrets, binding_secret("shop-db", "shop")
    calls["DatabaseService/List"] = ListDatabasesReply(
        databases=[{"name": "shop-db", "domain": "default", "data_format": POSTGRES.data_format}]
    )
    secrets.add(name="db_shop-db", domain="default", keys=[POSTGRES.data_format])
    secrets.add(name=binding, domain="default")
    release = calls["AppService/ListReleases"].releases[1]
    release.config.secrets.add(name=binding, environment_variable="DATABASE_URL")
    calls["AppService/Get"].current_release.CopyFrom(release)
    lrps = site.cluster.streams["LrpService/List"][0].desired_lrps
    lrp = lrps.add(process_guid="shop-db", domain="default", instances=1)
    lrp.needs.volumes.add(volume=server.volume)
    report = DatabaseReport(checked_at={"seconds": now}, recovery={"backup_error": error})
    report.recovery.windows.add(start={"seconds": now - 300_000}, end={"seconds": now})
    report.replication.MergeFrom(
        ReplicationReport(members=[{"role": "PRIMARY"}], failover_obstacle=error)
    )
    calls["ClusterService/GetBbsStatus"] = calls["ClusterService/GetStatus"].bbs
    status = database_status(server, report, 0, now)
    volume = {"name": server.volume, "domain": "default", "folders": [{"cell_id": "cell-1"}]}
    calls["VolumeService/List"].volumes.add(
        volume=volume | {"replicated_by": "shop-db"}, database=status
    )


@asynccontextmanager
async def a_site(cluster: FakeCluster | None = None) -> AsyncIterator[Site]:
    site = Site(cluster or a_cluster())
    with socket.create_server(("127.0.0.1", 0)) as listener:
        site.url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        async with (
            serving(LocalGate(site.viewer, site.admission), listener),
            aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as site.browser,
        ):
            yield site
