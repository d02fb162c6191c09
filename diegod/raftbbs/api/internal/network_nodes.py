"""RingService/JoinNetwork: a cell reports its bridges and networks, and receives its subnets."""

import asyncio
from collections.abc import Sequence

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1 import ring_pb2 as api
from diegod.models.errors import DomainError, Reason
from diegod.models.validation.network_node_rules import node_problems
from diegod.raftbbs.api.member_handle import MemberHandle, invalid, raise_if_rejected
from diegod.raftbbs.core.cells.network_nodes import as_reported, join
from diegod.raftbbs.core.decision import Unchanged
from diegod.raftbbs.core.view import CommandContext
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1.record_pb2 import NetworkNode

#: Each join reads all nodes. This limits how long one log entry takes when all cells start at once.
_CONCURRENT_JOINS_MAX = 4


class NetworkNodeService:
    def __init__(self, handle: MemberHandle, container_ranges: Sequence[str]) -> None:
        self._handle = handle
        self._container_ranges = container_ranges
        self._joins = asyncio.Semaphore(_CONCURRENT_JOINS_MAX)

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.RingService/JoinNetwork": self.join}

    async def join(
        self, request: api.JoinNetworkRequest, caller: Principal
    ) -> api.JoinNetworkReply:
        node = as_reported(request.node)
        node.DiscardUnknownFields()  # they are not validated
        if node.cell_id != caller.id:
            raise DomainError(
                Reason.PERMISSION_DENIED, f"{caller} can add only itself to the cluster network"
            )
        if problems := list(node_problems(node)):
            raise invalid(problems)
        await self._handle.read(stale=False)
        member = self._handle.member
        command = c.Command(
            by=f"bbs/{member.identity.member_id}",
            cause=f"reported by {caller}",
            join_network=c.JoinNetwork(node=node, container_ranges=self._container_ranges),
        )
        async with self._joins:
            if (stored := self._unchanged(command)) is not None:
                return api.JoinNetworkReply(node=stored)
            [outcome] = await member.submit([command])
        raise_if_rejected(outcome)
        return api.JoinNetworkReply(node=outcome.network_node)

    def _unchanged(self, command: c.Command) -> NetworkNode | None:
        """Return the stored node if the join would not change it. Cells repeat their joins."""
        node = command.join_network.node
        with self._handle.state() as state:
            stored = state.get(NetworkNode, node.cell_id)
            if stored is None or stored.HasField("removed_at") or as_reported(stored) != node:
                return None
            if all(e.subnet == e.allotted and (e.in_use or e.fixed) for e in stored.subnets):
                return stored
            # A conflict may be resolved by now, or an empty backend may have a new one.
            counters = state.counters()
            context = CommandContext(counters.revision + 1, counters.at_ns, command.by, 0)
            is_same = isinstance(join(state, command.join_network, context), Unchanged)
        return stored if is_same else None
