"""A cell's side of JoinNetwork and of the service feed, against old and new members."""

import asyncio
from typing import Any

from diegod.internal.v1.ring_pb2 import JoinNetworkReply, Service, WatchServicesReply
from diegod.models.definitions.features import CLUSTER_NETWORK
from diegod.models.errors import DomainError, Reason
from diegod.node.roles.mesh import feed_of
from diegod.rpc.client import ClusterClient
from diegod.rpc.ring import RingClient
from diegod.v1.record_pb2 import NetworkNode
from tests.unit.rpc.scripted_dialer import (
    Answer,
    ScriptedDialer,
    Silence,
    in_virtual_time,
    unavailable,
)

NODE = NetworkNode(cell_id="c1")


def test_a_join_returns_the_stored_node() -> None:
    answer = JoinNetworkReply(node=NODE)

    async def scenario(client: ClusterClient) -> None:
        assert await RingClient(client).join_network(NODE) == NODE

    in_virtual_time(ScriptedDialer(answers=lambda address, request: answer), scenario)


def _snapshot(guid: str, revision: int) -> WatchServicesReply:
    service = Service(process_guid=guid, virtual_address="240.0.0.0")
    return WatchServicesReply(services=[service], rows_end=True, revision=revision)


def test_the_old_view_is_used_until_the_new_snapshot_is_complete() -> None:
    first_part = WatchServicesReply(
        services=[{"process_guid": "b", "virtual_address": "240.0.8.0"}]
    )
    streams: list[list[Answer]] = [
        [_snapshot("a", 5), unavailable()],
        [DomainError(Reason.COMPACTED, "load it again")],
        [first_part, Silence(2.0), _snapshot("c", 9), Silence()],
    ]

    def stream(address: str, request: Any) -> list[Answer]:
        assert CLUSTER_NETWORK in request.features
        return streams.pop(0)

    dialer = ScriptedDialer(streams=stream)

    async def scenario(client: ClusterClient) -> None:
        feed = feed_of(RingClient(client), None, for_cell=True)
        following = asyncio.create_task(feed.follow())
        await asyncio.sleep(1.5)
        assert list(feed.directory.services) == ["a"]
        await asyncio.sleep(1.5)
        assert list(feed.directory.services) == ["b", "c"]
        following.cancel()

    in_virtual_time(dialer, scenario)
    assert [request.from_revision for _, request in dialer.asked] == [0, 5, 0]
