"""Joins the cluster network: reports this cell to the BBS, and moves to the allotted subnets.

A backend moves only while it has no containers. So a cell whose containers are on an overlapping
subnet keeps them running, and moves when it has been drained.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from itertools import product
from typing import Protocol

import structlog

from diegod.cellruntime.network.host_view import HostView
from diegod.contracts.backend import BackendError
from diegod.contracts.network import SupportsClusterNetwork
from diegod.models.backoff import backoff_s
from diegod.models.errors import DomainError
from diegod.v1.record_pb2 import ContainerSubnet, NetworkNode

_RETRY_S, _RETRY_MAX_S = 0.2, 5.0
#: Containers wait for the first answer of the BBS, but not for one that never comes.
_FAILURES_MAX = 5
#: A conflict with another cell's subnet can disappear. An unchanged report writes nothing.
_REPEAT_S = 60.0
#: Without a conflict, `check` finds each reason to report, except for a change of `in_use`.
_ROUTED_REPEAT_S = 1800.0
_LARGEST_PREFIX, _SMALLEST_PREFIX = 16, 23

_log = structlog.get_logger(__name__)


class NetworkRegistry(Protocol):
    async def join_network(self, node: NetworkNode) -> NetworkNode:
        """Return the stored node. Raises DomainError."""


def prefix_length(max_containers: int) -> int:
    """Return the size of a subnet that leaves as many addresses unused as the cell can use."""
    bits = (2 * max_containers + 2).bit_length()
    return max(_LARGEST_PREFIX, min(_SMALLEST_PREFIX, 32 - bits))


class NetworkMembership:
    def __init__(
        self,
        bbs: NetworkRegistry,
        description: NetworkNode,
        max_containers: int,
        on_change: Callable[[], None],
    ) -> None:
        """`description`: the fields of the node that come from the settings."""
        self.description = description
        self.backends: Mapping[str, SupportsClusterNetwork] = {}
        self.host = HostView()
        self.unprobed_bridges: Collection[str] = ()
        self.has_containers: Callable[[str], Awaitable[bool]] = _always_false
        self._bbs = bbs
        self._prefix_length = prefix_length(max_containers)
        self._on_change = on_change
        self._stored: NetworkNode | None = None
        self._reported: NetworkNode | None = None
        self._is_due = asyncio.Event()
        self._is_settled = asyncio.Event()  # the first answer is in, and no backend is moving
        self._preparing = 0
        self._move_error = ""
        self._suspected: set[tuple[str, str]] = set()  # (empty backend, unreachable peer)

    def node(self) -> NetworkNode:
        """Return this cell's node as it is now, with the latest allotment."""
        node = self._report()
        allotted = {s.backend: s.allotted for s in self._stored.subnets} if self._stored else {}
        for subnet in node.subnets:
            subnet.allotted = allotted.get(subnet.backend, "")
        return node

    async def check(self, listed: NetworkNode | None, unreachable: Collection[str] = ()) -> None:
        """Report the node again if that is needed. `listed`: the node in the service feed.

        After a restore, the BBS may have an older node or none. A host network of an `unreachable`
        peer may overlap this cell's subnet. Only the BBS knows that, and moves an empty backend.
        """
        empty = [e for e in self.backends if unreachable and not await self.has_containers(e)]
        earlier, self._suspected = self._suspected, set(product(empty, unreachable))
        if self._suspected - earlier:
            self._is_due.set()
        is_listed = listed is not None and _as_listed(listed) == _as_listed(self._stored)
        unrouted = (each for each in self.node().subnets if each.allotted != each.subnet)
        can_move = [each for each in unrouted if not await self.has_containers(each.backend)]
        if can_move or not is_listed or self._report() != self._reported:
            self._is_due.set()

    async def settled(self) -> None:
        while not self._is_settled.is_set():
            await self._is_settled.wait()

    @asynccontextmanager
    async def preparing(self) -> AsyncIterator[None]:
        """Prevent subnet changes while a container is prepared or the rules are written."""
        await self.settled()
        self._preparing += 1
        try:
            yield
        finally:
            self._preparing -= 1

    async def keep_joined(self, report: Callable[[str], None]) -> None:
        attempts = 0
        while True:
            self._is_due.clear()
            try:
                is_joined = await self._join(report)
                self._is_settled.set()
            except (DomainError, BackendError) as error:
                _log.info("network.join_failed", why=str(error))
                is_joined = False
                if attempts == _FAILURES_MAX:
                    self._is_settled.set()
                    _log.warning("network.not_joined", why=str(error))
            if is_joined:
                attempts = 0
                await asyncio.sleep(_RETRY_S)
                with suppress(TimeoutError):
                    async with asyncio.timeout(self._repeat_s()):
                        await self._is_due.wait()
            else:
                await asyncio.sleep(backoff_s(attempts, _RETRY_S, _RETRY_MAX_S))
                attempts += 1

    def _repeat_s(self) -> float:
        subnets = self._stored.subnets if self._stored else ()
        has_conflict = any(each.conflict or each.allotted != each.subnet for each in subnets)
        return _REPEAT_S if has_conflict else _ROUTED_REPEAT_S

    async def _join(self, report: Callable[[str], None]) -> bool:
        await self._send()
        try:
            has_moved = await self._move()
        except (BackendError, OSError) as error:
            if str(error) != self._move_error:
                report(f"cannot move to the allotted container subnet: {error}")
            self._move_error = str(error)
            return False
        self._move_error = ""
        if has_moved:
            await self._send()
        return True

    async def _send(self) -> None:
        reported, node = self._report(), self._report()
        for subnet in node.subnets:
            subnet.in_use = await self.has_containers(subnet.backend)
        self._stored = await self._bbs.join_network(node)
        self._reported = reported
        self._on_change()

    async def _move(self) -> bool:
        moves = [each for each in self.node().subnets if each.allotted not in ("", each.subnet)]
        if not moves or self._preparing:
            return False
        was_settled, has_moved = self._is_settled.is_set(), False
        self._is_settled.clear()
        try:
            for each in moves:
                if await self.backends[each.backend].move_to_subnet(each.allotted):
                    _log.info("network.subnet_changed", backend=each.backend, subnet=each.allotted)
                    has_moved = True
        finally:
            self._on_change()
            if was_settled:
                self._is_settled.set()
        return has_moved

    def _report(self) -> NetworkNode:
        node = NetworkNode(host_addresses=self.host.addresses, host_networks=self.host.networks)
        node.MergeFrom(self.description)
        for name, backend in self.backends.items():
            network = backend.bridge_network()
            node.subnets.append(
                ContainerSubnet(
                    backend=name,
                    bridge=network.bridge,
                    subnet=network.subnet,
                    fixed=network.is_fixed,
                    lacks_probe=network.bridge in self.unprobed_bridges,
                    prefix_length=self._prefix_length,
                )
            )
        return node


def _as_listed(node: NetworkNode | None) -> NetworkNode:
    """Return a node without the fields that the feed omits."""
    listed = NetworkNode()
    listed.CopyFrom(node or NetworkNode())
    listed.ClearField("host_networks")
    listed.ClearField("provenance")
    for subnet in listed.subnets:
        subnet.in_use = False
    return listed


async def _always_false(backend: str) -> bool:
    return False
