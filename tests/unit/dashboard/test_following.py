"""The dashboard follows the cluster's state, and recovers from interruptions."""

import asyncio
import gc
from collections.abc import Callable
from types import SimpleNamespace

import pytest

from diegod.client import Client
from diegod.client.connect import Connection
from diegod.dashboard import following
from diegod.dashboard.board import Board
from diegod.dashboard.following import ClusterFollower
from diegod.models.errors import DomainError, Reason
from diegod.v1.event_pb2 import WatchReply
from diegod.v1.ingress_pb2 import IngressCertificate
from diegod.v1.record_pb2 import Change
from diegod.world import SystemClock
from tests.unit.cli import records
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.dashboard.site import a_cluster


@pytest.fixture(autouse=True)
def _without_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(following, "_AGAIN_S", 0.01)
    monkeypatch.setattr(following, "_ASK_S", 0.01)


def a_follower(cluster: FakeCluster, *, has_browser: bool = True) -> ClusterFollower:
    async def close() -> None:
        return None

    client = Client.over(Connection(cluster, close))
    board = Board()
    if has_browser:
        board.open()
    return ClusterFollower(client, board, SystemClock(), "prod")


def rows(*cells: str) -> WatchReply:
    changes = [Change(verb=Change.CREATED, cell=records.a_cell(each).cell) for each in cells]
    return WatchReply(rows=changes, rows_end=True)


async def until(is_so: Callable[[], object]) -> None:
    async with asyncio.timeout(5):
        while not is_so():
            await asyncio.sleep(0.01)


async def test_a_watch_that_cannot_be_resumed_is_restarted() -> None:
    cluster = a_cluster()

    def meanwhile() -> None:
        cluster.watched = [rows("cell-2", "cell-3")]

    cluster.watched = [rows("cell-1", "cell-2"), meanwhile, DomainError(Reason.COMPACTED, "gone")]
    follower = a_follower(cluster)
    async with follower.following():
        await until(lambda: follower.board.card(("cell", "cell-3")))
        assert follower.board.card(("cell", "cell-1")) is None
        assert follower.board.card(("cell", "cell-2")) is not None


async def test_alarms_include_the_context_and_an_outage_notice_clears() -> None:
    cluster = a_cluster()
    cluster.watched = [rows("cell-1")]
    overview = cluster.calls["ClusterService/GetStatus"]
    overview.ClearField("stale_domains")
    follower = a_follower(cluster)

    def told(key: str) -> object:
        return (follower.board.card(("cluster", "")) or {}).get(key)

    async with follower.following():
        await until(lambda: told("alarms"))
        alarms = told("alarms")
        assert isinstance(alarms, list)
        assert "diegod --context prod status --accept-loss" in [each["command"] for each in alarms]
        cluster.calls["ClusterService/GetStatus"] = DomainError(Reason.UNAVAILABLE, "no leader")
        await until(lambda: told("silence") == "no leader")
        assert told("alarms") == alarms
        cluster.calls["ClusterService/GetStatus"] = overview
        await until(lambda: told("silence") == "")


@pytest.mark.parametrize("slow_polls", [[3], [3, 4]])
async def test_a_stall_does_not_delay_the_next_polls(slow_polls) -> None:
    cluster, polls, now = a_cluster(), [], [0.0]
    cluster.watched = [rows("cell-1")]
    status = cluster.calls["ClusterService/GetStatus"]

    def get_status(request):
        polls.append(request)
        now[0] += 30 * (len(polls) in slow_polls)
        return status

    cluster.calls["ClusterService/GetStatus"] = get_status
    follower = a_follower(cluster)
    follower.clock = SimpleNamespace(wall=follower.clock.wall, monotonic=lambda: now[0])
    async with follower.following():
        await until(lambda: len(polls) > 6)
    assert now == [30 * len(slow_polls)]


async def test_the_status_is_polled_only_while_a_browser_is_connected() -> None:
    cluster = a_cluster()
    cluster.watched = [rows("cell-1")]
    follower = a_follower(cluster, has_browser=False)
    async with follower.following():
        assert [name for name, _ in cluster.requests] == ["watch"]
        follower.board.open()
        await until(lambda: cluster.asked("ClusterService/GetStatus"))


async def test_machines_that_cannot_reach_each_other_raise_a_serious_alarm() -> None:
    cluster = a_cluster()
    cluster.watched = [rows("cell-1", "cell-2")]
    problem = cluster.calls["ClusterService/GetNetwork"].problems.add()
    problem.cell_id, problem.peer_cell_id, problem.cause = "cell-1", "cell-2", problem.NO_ANSWER
    follower = a_follower(cluster)
    async with follower.following():
        await until(lambda: (follower.board.card(("cluster", "")) or {}).get("alarms"))
        alarms = follower.board.card(("cluster", ""))["alarms"]
    assert [each["serious"] for each in alarms if each["kind"] == "no_answer"] == [True]


@pytest.mark.parametrize(
    ("state", "is_serious"),
    [(IngressCertificate.EXPIRING, False), (IngressCertificate.EXPIRED, True)],
)
async def test_an_expiring_certificate_raises_an_alarm(state, is_serious: bool) -> None:
    cluster = a_cluster()
    cluster.watched = [rows("cell-1")]
    cluster.calls["IngressService/Get"].certificates.add(
        name="shop.example.com", hostnames=["shop.example.com"], state=state
    )
    follower = a_follower(cluster)
    async with follower.following():
        await until(lambda: follower.board.card(("cluster", "")))
        alarms = follower.board.card(("cluster", ""))["alarms"]
    assert [each["serious"] for each in alarms if "shop.example" in each["text"]] == [is_serious]


async def test_a_denied_watch_fails_immediately() -> None:
    cluster = a_cluster()
    cluster.watched = [DomainError(Reason.PERMISSION_DENIED, "may not")]
    with pytest.raises(DomainError, match="may not"):
        async with a_follower(cluster).following():
            pass


@pytest.mark.integration
async def test_stopping_the_follower_early_logs_no_traceback(caplog):
    """This happens when the dashboard's port is already in use."""
    gc.collect()  # the futures of earlier tests may log the same text
    caplog.clear()
    cluster = a_cluster()
    cluster.watched = [rows("cell-1")]
    async with a_follower(cluster).following():
        pass
    await asyncio.sleep(0)
    gc.collect()
    assert "never retrieved" not in caplog.text
