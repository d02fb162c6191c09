"""A cell resumes the cluster network at another index, and rows are encoded once for all cells."""

import random
from contextlib import AsyncExitStack, aclosing
from dataclasses import replace

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.ring_pb2 import WatchServicesReply, WatchServicesRequest
from diegod.models.definitions.features import CLUSTER_NETWORK, DASHBOARD_ROUTE
from diegod.models.errors import DomainError, Reason
from diegod.models.network.service_directory import ServiceDirectory
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.service_feed import (
    cell_domains,
    delivery,
    network_index,
    network_stream,
    subscriber,
    topic,
    topics,
)
from diegod.raftbbs.api.service_feed.watch import ServiceWatch
from diegod.rpc.network_position import complete_updates
from diegod.v1.domain_pb2 import DomainAccessChange
from tests.expected_directory import differences
from tests.unit.raftbbs.api.service_feed import test_network_stream as network
from tests.unit.raftbbs.api.service_feed.test_network_stream import HTTP, cluster_in
from tests.unit.raftbbs.bbs import ANN, C1, C2


class Reconnecting:
    """A cell that opens a new stream for each update."""

    def __init__(self, cluster):
        self.directory = ServiceDirectory()
        self.position = WatchServicesRequest(features=[CLUSTER_NETWORK, DASHBOARD_ROUTE])
        self._cluster = cluster

    async def update(self, watch=None):
        """Fetch one update, and return whether the stream resumed."""
        try:
            await self._read(watch or self._cluster.watch)
        except DomainError as error:
            if error.reason is not Reason.COMPACTED:
                raise
            self.directory.expect_snapshot()
            self.position.from_revision = 0
            await self._read(watch or self._cluster.watch)
            return False
        return True

    async def _read(self, watch):
        async with aclosing(watch.watch(self.position, C1)) as encoded:
            replies = (WatchServicesReply.FromString(each) async for each in encoded)
            async for reply in complete_updates(replies, self.position):
                assert reply.revision or not self.position.from_revision
                self.directory.take(reply)
                if reply.revision:
                    self.position.from_revision = reply.revision
                    break
        with self._cluster.bbs.handle.state() as state:
            assert list(differences(self.directory, C1.id, state)) == []


async def _start(cluster, guid, index, **fields):
    instance = await cluster.claim(guid, C2, index)
    start = {"instance_guid": instance, "net_info": network._net_info(f"10.48.0.{index}")}
    await cluster.bbs.done(C2, start_instance=start | fields)
    return start


@pytest.mark.parametrize("seed", range(4))
async def test_a_resumed_directory_is_exact(tmp_path, monkeypatch, seed):
    monkeypatch.setattr(cell_domains, "LINGER_S", 0.0)
    monkeypatch.setattr(subscriber, "ROWS_PER_REPLY", 2)
    monkeypatch.setattr(topic, "_BLANKS_MIN", 0)
    chance, resumed = random.Random(seed), []
    changes = (network._change_lrp, network._change_instance) * 3
    changes += (network._change_task, network._change_policy)
    async with cluster_in(tmp_path) as cluster:
        cell, watches = (
            Reconnecting(cluster),
            [
                ServiceWatch(cluster.bbs.handle, OldNodes(cluster.bbs.member, float))
                for _ in range(4)
            ],
        )
        for _ in range(50):
            for _ in range(chance.randrange(4)):
                await chance.choice(changes)(cluster, chance)
            resumed.append(await cell.update(chance.choice(watches)))
    assert 25 < sum(resumed) < 50


async def test_a_cell_retains_a_service_that_moves_between_two_of_its_topics(tmp_path):
    async with cluster_in(tmp_path) as cluster:
        cell = Reconnecting(cluster)
        await cluster.run_task("job", "shop", C1, "10.48.1.1")
        for ports in ([HTTP], [], [HTTP]):
            await cluster.desire("web", "shop", ports=ports)
            assert await cell.update()
            assert list(cell.directory.services) == ["web"]


async def test_a_cell_that_has_missed_expired_removals_loads_a_snapshot(tmp_path, monkeypatch):
    async with cluster_in(tmp_path) as cluster, cluster.stream(C2) as stalled:
        cell = Reconnecting(cluster)
        await cluster.desire("web", "shop", ports=[HTTP])
        await cell.update()
        await stalled.next()
        monkeypatch.setattr(topics, "RETENTION_S", 0.0)
        for guid in ("web", "db", "worker"):
            await cluster.desire(guid, "shop")
        assert not await cell.update()
        with pytest.raises(DomainError, match="load it again"):
            await stalled.next()


async def test_a_position_with_another_domain_or_policy_is_not_resumed(tmp_path):
    async with cluster_in(tmp_path) as cluster:
        cell = Reconnecting(cluster)
        await cluster.desire("db", "shop")
        assert await cell.update()
        assert await cell.update()
        cell.position.served.domains.append("shop")
        assert not await cell.update()
        cell.position.policy_digest = b"other"
        assert not await cell.update()


async def test_an_election_does_not_prevent_a_resume(tmp_path):
    async with cluster_in(tmp_path) as cluster:
        cell = Reconnecting(cluster)
        await cell.update()
        cluster.bbs.member.feed.end_all(DomainError(Reason.UNAVAILABLE, "no leader"))
        await cluster.desire("web", "shop", ports=[HTTP])
        assert await cell.update()


async def test_a_failed_index_closes_its_streams_and_is_reloaded(tmp_path, monkeypatch):
    async with cluster_in(tmp_path) as cluster, cluster.stream() as stream:
        await cluster.access("shop", isolation=DomainAccessChange.OFF)
        await stream.catch_up()
        with monkeypatch.context() as patch:
            patch.delattr(network_index, "encode")
            await cluster.desire("web", "shop", ports=[HTTP])
        with pytest.raises(DomainError, match="rebuilding"):
            await stream.next()
        await (cell := Reconnecting(cluster)).update()
        assert list(cell.directory.services) == ["web"]


@pytest.mark.parametrize("cells", [1, 50])
async def test_a_change_is_encoded_once_for_any_number_of_cells(tmp_path, monkeypatch, cells):
    async with cluster_in(tmp_path) as cluster, AsyncExitStack() as stack:
        await cluster.access("shop", isolation=DomainAccessChange.OFF)
        await cluster.desire("web", "shop", ports=[HTTP])
        callers = [replace(C1, id=f"other-{number}") for number in range(cells)]
        streams = [await stack.enter_async_context(cluster.stream(each)) for each in callers]
        monkeypatch.setattr("diegod.raftbbs.api.start_queue._TURN_S", 0)
        for stream in streams:
            await stream.next()
        encode, encoded = network_index.encode, []
        monkeypatch.setattr(network_index, "encode", lambda **f: encoded.append(f) or encode(**f))
        for index in range(3):
            await _start(cluster, "web", index)
        assert [len((await each.next()).instances) for each in streams] == [3] * cells
        assert len(encoded) == 2 * 3  # each row, and its removal


async def test_removals_and_placements_do_not_wait_behind_additions(tmp_path, monkeypatch):
    monkeypatch.setattr(network_stream, "PROGRESS_S", 1000.0)
    monkeypatch.setattr(delivery, "ROUTINE_BURST", 0.0)
    async with cluster_in(tmp_path) as cluster, cluster.stream() as stream:
        await cluster.desire("web", "shop", ports=[HTTP])
        await stream.next()
        await cluster.run_task("first", "shop", C1, "10.48.1.1")
        await stream.next()
        start = await _start(cluster, "web", 0, routable=True)
        await cluster.run_task("second", "shop", C1, "10.48.1.2")
        assert len((await stream.next()).instances) == 1
        await cluster.bbs.done(C2, start_instance=start | {"routable": False})
        [draining] = (await stream.next()).instances
        assert draining.state == draining.DRAINING
        await cluster.bbs.done(ANN, cancel_task=c.CancelTask(task_guid="first"))
        assert [each.container_address for each in (await stream.next()).tasks] == [""]
