"""A cell's part of the cluster network without the kernel: it joins, and follows the feed."""

import asyncio
from ipaddress import IPv4Network

from diegod.cellruntime.network.membership import NetworkMembership
from diegod.contracts.network import BridgeNetwork
from diegod.internal.v1.ring_pb2 import WatchServicesReply
from diegod.rpc.service_feed import ServiceFeed
from diegod.v1.record_pb2 import NetworkNode


class _Bridge:
    subnet = "192.168.254.0/23"

    def bridge_network(self):
        return BridgeNetwork("hollow", self.subnet, str(IPv4Network(self.subnet)[1]))

    async def move_to_subnet(self, subnet):
        self.subnet = subnet
        return True


class HollowServices:
    """Stands in for `CellServices`. As there, a container waits for the services of its domain.

    Every cell receives and decodes its rows, but only some store them: at full size, all
    directories together would have 100 million rows.
    """

    missing_features = ()

    def __init__(self, cell, bbs, counts, *, stores_rows):
        self.feed = ServiceFeed(self)
        self._bbs, self._counts, self._stores_rows = bbs, counts, stores_rows
        self._received = asyncio.Event()
        node = NetworkNode(
            cell_id=cell.cell_id,
            host="127.0.0.1",
            machine_id=cell.machine_id,
            first_host_port=40000,
            last_host_port=40999,
            cell_port=int(cell.address.rpartition(":")[2]),
        )
        self.membership = NetworkMembership(bbs, node, cell.capacity.containers, lambda: None)
        self.membership.backends = {"nothing": _Bridge()}
        self.preparing = self.membership.preparing

    async def watch_services(self, from_revision):
        async for reply in self._bbs.watch_services(from_revision, for_cell=True):
            self._counts["feed rows"] += len(reply.instances)
            self._counts["feed snapshots"] += reply.rows_end
            yield reply if self._stores_rows else _without_rows(reply)
            self._received.set()
            self._received.clear()

    async def keep(self, report, containers):
        await asyncio.gather(self.membership.keep_joined(report), self.feed.follow())

    async def admit(self, handle, backend, address, definition, ports=()):
        while not (self.feed.whole.is_set() and self.feed.directory.serves(definition.domain)):
            await self._received.wait()

    async def open(self, backends):
        return ""

    async def variables(self, domain, own_network):
        return {}

    async def await_backend(self, backend): ...

    def follow_port_policy(self, policy): ...

    def note_containers_changed(self): ...


def _without_rows(reply):
    served = reply.served if reply.HasField("served") else None
    return WatchServicesReply(revision=reply.revision, rows_end=reply.rows_end, served=served)
