"""Rules for network nodes: each cell's part of the cluster network, with its allotted subnets.

The leader submits the command for a cell, after it has validated the node and added its own address
ranges. A cell can therefore join before it registers. Does not belong here: the choice of subnets
(`models.network.subnet_allotment`).
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.network.subnet_allotment import Allotment, SpanUsage, allot_subnets
from diegod.models.timestamps import NS_PER_S, nanoseconds, set_stamp
from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.decision import Changed, Decision, RowChange, Unchanged
from diegod.raftbbs.core.record_kind import BBS, Carried, CommandRule, RecordKind
from diegod.raftbbs.core.view import CommandContext, Opening, View
from diegod.v1.record_pb2 import Change, ContainerSubnet, NetworkNode

#: How long the subnets of a removed cell stay reserved. A cell that is cut off from the BBS may
#: still route to them.
RESERVED_NS = 24 * 3600 * NS_PER_S
#: The store numbers the changes of one command with a single byte.
_DELETED_AT_ONCE_MAX = 100

_OVERLAP_TEXT = {
    SpanUsage.ALLOTTED: stored_text.overlaps_subnet,
    SpanUsage.RESERVED: stored_text.overlaps_reserved_subnet,
    SpanUsage.BRIDGE: stored_text.overlaps_subnet,
    SpanUsage.HOST: stored_text.overlaps_host_network,
}


def join(view: View, command: c.JoinNetwork, context: CommandContext) -> Decision:
    node = as_reported(command.node)
    old = view.get(NetworkNode, node.cell_id)
    others: list[NetworkNode] = []
    expired: list[NetworkNode] = []
    for other in view.scan(NetworkNode):
        if other.cell_id != node.cell_id:
            (expired if _has_expired(other, context.at_ns) else others).append(other)
    earlier = None if old is None or _has_expired(old, context.at_ns) else old
    allotments = allot_subnets(node, earlier, others, command.container_ranges)
    routed = {(each.backend, each.allotted) for each in earlier.subnets} if earlier else set()
    for subnet, allotment in zip(node.subnets, allotments, strict=True):
        is_routed = (subnet.backend, subnet.subnet) in routed
        if is_routed and not allotment.subnet:
            subnet.allotted = subnet.subnet  # no subnet is free, and most peers reach this one
            continue
        subnet.allotted = allotment.subnet
        subnet.conflict = _conflict(subnet, allotment)
    if old is not None:
        node.provenance.CopyFrom(old.provenance)
        if node == old:
            return Unchanged(old)
    deleted = (RowChange(Change.REMOVED, each) for each in expired[:_DELETED_AT_ONCE_MAX])
    return Changed((*deleted, RowChange(Change.CREATED if old is None else Change.CHANGED, node)))


def as_reported(node: NetworkNode) -> NetworkNode:
    """Return a copy without the fields that the BBS sets."""
    reported = NetworkNode()
    reported.CopyFrom(node)
    reported.ClearField("removed_at")
    reported.ClearField("provenance")
    for subnet in reported.subnets:
        subnet.allotted = subnet.conflict = ""
    return reported


def on_cell_removed(view: View, cell_id: str, context: CommandContext) -> tuple[RowChange, ...]:
    """Return the change that starts the reservation of the cell's subnets, if it has a node."""
    node = view.get(NetworkNode, cell_id)
    if node is None:
        return ()
    set_stamp(node.removed_at, context.at_ns)
    return (RowChange(Change.CHANGED, node),)


def _has_expired(node: NetworkNode, now_ns: int) -> bool:
    return node.HasField("removed_at") and now_ns >= nanoseconds(node.removed_at) + RESERVED_NS


def _conflict(subnet: ContainerSubnet, allotment: Allotment) -> str:
    reasons = []
    if overlap := allotment.overlap:
        text = _OVERLAP_TEXT[overlap.usage]
        reasons.append(text(subnet.subnet, overlap.network, overlap.cell_id))
    if not allotment.subnet and not subnet.fixed:
        reasons.append(stored_text.ranges_exhausted(subnet.prefix_length))
    return "; ".join(reasons)


def _on_new_epoch(node: NetworkNode, opening: Opening, revision: int) -> Carried:
    """Retain the allotments, and restart a reservation, because the cell may have rejoined."""
    if not node.HasField("removed_at"):
        return Carried.UNCHANGED
    set_stamp(node.removed_at, opening.at_ns)
    return Carried.CHANGED


KIND = RecordKind(
    name="network_node",
    message=NetworkNode,
    key=lambda node: node.cell_id,
    key_fields=("node.cell_id",),
    watched=True,
    on_new_epoch=_on_new_epoch,
    commands={"join_network": CommandRule(BBS, join)},
)
