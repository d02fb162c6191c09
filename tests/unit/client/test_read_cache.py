"""`Client.cached_reads` shares reads without hiding writes or changing errors."""

import asyncio
from contextlib import suppress

import pytest

from diegod.client import Client, DomainError, NoResponseError, Reason
from diegod.client.connect import Connection
from diegod.v1.lrp_pb2 import GetLrpReply, ListLrpsReply, RemoveLrpReply
from tests.unit.client.fake_cluster import FakeCluster

GET, LIST = "LrpService/Get", "LrpService/List"
PAGE = ListLrpsReply(desired_lrps=[{}])


@pytest.fixture
def cluster():
    return FakeCluster({GET: GetLrpReply()}, {LIST: [PAGE, PAGE]})


@pytest.fixture
def client(cluster):
    return Client.over(Connection(cluster, close=None))


async def test_equal_reads_share_a_request_but_not_their_replies(cluster, client):
    async with client.cached_reads(lambda c: [c.lrps.list(), c.lrps.get("a")]) as cached:
        assert len(await cached.lrps.list()) == len(await cached.lrps.list()) == 2
        assert len(cluster.requests) == 2
        (await cached.lrps.get("a")).desired_lrp.stopped = True
        assert not (await cached.lrps.get("a")).desired_lrp.stopped
        await cached.lrps.get("b")
    assert [each.process_guid for each in cluster.asked(GET)] == ["a", "b"]


@pytest.mark.parametrize("result", [RemoveLrpReply(), DomainError(Reason.RESOURCE_CONFLICT, "")])
async def test_a_read_is_sent_again_after_a_write(cluster, client, result):
    cluster.calls["LrpService/Remove"] = result
    async with client.cached_reads() as cached:
        for _ in range(2):
            await cached.lrps.get("a")
            with suppress(DomainError):
                await cached.lrps.remove("a")
    assert len(cluster.requests) == 4


@pytest.mark.parametrize(
    ("reason", "requests"), [(Reason.RESOURCE_NOT_FOUND, 1), (Reason.UNAVAILABLE, 2)]
)
async def test_not_found_is_the_only_cached_error(cluster, client, reason, requests):
    cluster.calls[GET] = DomainError(reason, "")
    async with client.cached_reads() as cached:
        for _ in range(2):
            with pytest.raises(DomainError):
                await cached.lrps.get("a")
    assert len(cluster.requests) == requests


@pytest.mark.parametrize("step", [3600.0, DomainError(Reason.PERMISSION_DENIED, "")])
async def test_an_unused_prefetch_neither_fails_nor_delays_the_block(cluster, client, step):
    cluster.streams[LIST] = [step]
    before = asyncio.all_tasks()
    async with client.cached_reads(lambda c: [c.lrps.list()]) as cached:
        await cached.lrps.get("a")
    assert cluster.asked(LIST)
    assert asyncio.all_tasks() == before


async def test_the_timeout_of_one_reader_does_not_affect_another(client):
    async with client.cached_reads() as cached:
        with pytest.raises(NoResponseError):
            await cached.with_timeout(0).lrps.list()
        assert len(await cached.lrps.list()) == 2
