"""A cell moves a backend to its allotted subnet, but only while the backend is empty."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from diegod.cellruntime.network.membership import NetworkMembership, prefix_length
from diegod.contracts.backend import BackendError
from diegod.contracts.network import BridgeNetwork
from diegod.v1.record_pb2 import NetworkNode

OLD, ALLOTTED = "10.1.0.0/23", "10.48.0.0/23"


class Backend:
    def __init__(self, is_in_use):
        self.subnet, self.is_in_use = OLD, is_in_use

    def bridge_network(self):
        return BridgeNetwork("dg1", self.subnet, "")

    async def move_to_subnet(self, subnet):
        await asyncio.sleep(0)
        self.subnet = self.subnet if self.is_in_use else subnet
        return not self.is_in_use

    async def has_containers(self, name):
        return self.is_in_use


class Bbs:
    def __init__(self):
        self.reported = asyncio.Queue()

    async def join_network(self, node):
        self.reported.put_nowait((node.subnets[0].subnet, node.subnets[0].in_use))
        node.subnets[0].allotted = ALLOTTED
        return node


@asynccontextmanager
async def joined(bbs, backend, report=pytest.fail):
    membership = NetworkMembership(bbs, NetworkNode(cell_id="cell-1"), 250, lambda: None)
    membership.backends, membership.has_containers = {"runc": backend}, backend.has_containers
    joining = asyncio.create_task(membership.keep_joined(report))
    try:
        yield membership
    finally:
        joining.cancel()


async def test_the_first_container_waits_for_the_move():
    backend = Backend(is_in_use=False)
    async with joined(Bbs(), backend) as membership, membership.preparing():
        assert backend.subnet == ALLOTTED


async def test_a_cell_with_containers_moves_when_it_has_been_drained():
    bbs, backend = Bbs(), Backend(is_in_use=True)
    async with joined(bbs, backend) as membership:
        await membership.settled()
        assert (await bbs.reported.get(), backend.subnet) == ((OLD, True), OLD)
        backend.is_in_use = False
        await membership.check(membership.node())
        assert [await bbs.reported.get() for _ in range(2)] == [(OLD, False), (ALLOTTED, False)]


class BlockedBackend(Backend):
    async def move_to_subnet(self, subnet):
        raise BackendError("it overlaps another Docker network")


async def test_a_move_that_keeps_failing_is_reported_once():
    """Each notice makes the cell register again."""
    bbs, notices = Bbs(), []
    async with joined(bbs, BlockedBackend(is_in_use=False), notices.append):
        for _ in range(3):
            await bbs.reported.get()
    assert len(notices) == 1


async def test_a_cell_joins_again_only_if_the_bbs_lists_another_node():
    bbs = Bbs()
    async with joined(bbs, Backend(is_in_use=False)) as membership:
        await membership.settled()
        await membership.check(membership.node())
        await asyncio.sleep(0.3)
        assert [bbs.reported.get_nowait()[0] for _ in range(bbs.reported.qsize())] == [
            OLD,
            ALLOTTED,
        ]
        await membership.check(NetworkNode(cell_id="cell-1", host="restored"))
        assert await bbs.reported.get() == (ALLOTTED, False)


@pytest.mark.parametrize(("containers", "length"), [(1, 23), (250, 23), (255, 22), (10**6, 16)])
def test_a_subnet_has_twice_as_many_addresses_as_the_cell_has_containers(containers, length):
    assert prefix_length(containers) == length
