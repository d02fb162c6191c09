"""AccessLogService on the leader: the routers that it names, and the domains that it permits."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from diegod.internal.v1.command_pb2 import RegisterRouter, SaveUser
from diegod.internal.v1.ring_pb2 import AccessLogAnswer, AccessLogQuery
from diegod.models.errors import Reason
from diegod.raftbbs.api.relays import router_streams
from diegod.raftbbs.api.relays.access_logs import AccessLogRelay
from diegod.raftbbs.api.relays.router_streams import RouterStreams
from diegod.security.identity import Principal, Role
from diegod.v1.access_log_pb2 import AccessLogFilter, ReadAccessLogsRequest, RouterAccessLog
from diegod.v1.user_pb2 import User
from tests.unit.raftbbs.bbs import ANN, CLUSTER, refused, running

BOB = Principal(CLUSTER, Role.USER, "bob")


@asynccontextmanager
async def connected(streams: RouterStreams, router_id: str) -> AsyncIterator[list[AccessLogQuery]]:
    """A router that records its queries."""
    queries: list[AccessLogQuery] = []

    async def answers() -> AsyncIterator[AccessLogAnswer]:
        while True:
            yield AccessLogAnswer(number=queries[-1].number, log=RouterAccessLog(cursor="next"))

    async def serve() -> None:
        async for query in streams.serve(answers(), Principal(CLUSTER, Role.ROUTER, router_id)):
            if not query.number:
                continue
            queries.append(query)

    serving = asyncio.create_task(serve())
    await asyncio.sleep(0)
    try:
        yield queries
    finally:
        serving.cancel()
        await asyncio.wait([serving])


async def test_routers_that_cannot_answer_are_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(router_streams, "_CONNECTS_WITHIN_S", 0.01)
    async with running(tmp_path / "m1") as bbs:
        await bbs.done(Principal(CLUSTER, Role.ROUTER, "down"), register_router=RegisterRouter())
        streams = RouterStreams(bbs.handle)
        relay = AccessLogRelay(bbs.handle, streams)
        async with connected(streams, "up") as queries:
            reply = await relay.read(ReadAccessLogsRequest(cursors={"up": "last"}), ANN)
    assert {each.router_id: (each.problem, each.cursor) for each in reply.routers} == {
        "down": (RouterAccessLog.UNREACHABLE, ""),
        "up": (RouterAccessLog.NONE, "next"),
    }
    assert [query.cursor for query in queries] == ["last"]


async def test_a_user_reads_only_its_own_domains(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.done(ANN, save_user=SaveUser(name="bob", role=User.READER, domains=["shop"]))
        streams = RouterStreams(bbs.handle)
        relay = AccessLogRelay(bbs.handle, streams)
        async with connected(streams, "r1") as queries:
            for caller in (BOB, ANN):
                await relay.read(ReadAccessLogsRequest(), caller)
            for wanted in (AccessLogFilter(domains=["pay"]), AccessLogFilter(unrouted=True)):
                error = await refused(relay.read(ReadAccessLogsRequest(filter=wanted), BOB))
                assert error.reason is Reason.PERMISSION_DENIED
    assert [list(query.filter.domains) for query in queries] == [["shop"], []]
