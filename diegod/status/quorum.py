"""Decides whether the BBS would keep its majority, or its data, without the machine of a cell."""

from collections.abc import Iterable, Sequence

from diegod.v1.cluster_pb2 import BbsMember
from diegod.v1.record_pb2 import Cell

_LOOPBACK = ("127.", "[::1]", "localhost")


def cells_needed_for_quorum(members: Sequence[BbsMember], cells: Iterable[Cell]) -> set[str]:
    """Return the cells whose machines the BBS cannot lose now."""
    voters = [each for each in members if not each.learner]
    running = [each for each in voters if each.connected]
    return {
        cell.cell_id
        for cell in cells
        if (lost := sum(_is_same_machine(each, cell) for each in running))
        and len(running) - lost <= len(voters) // 2
    }


def cells_with_store_elsewhere(members: Sequence[BbsMember], cells: Iterable[Cell]) -> set[str]:
    """Return the cells for which another machine has a current copy of the BBS's store."""
    copies = [
        each
        for each in members
        if each.connected and not each.learner and not each.address.startswith(_LOOPBACK)
    ]
    return {cell.cell_id for cell in cells if not all(_is_same_machine(x, cell) for x in copies)}


def _is_same_machine(member: BbsMember, cell: Cell) -> bool:
    """Whether the member and the cell run on one machine.

    The components of a dev cluster share the loopback address, but represent separate machines.
    """
    host = member.address.rpartition(":")[0]
    is_same_host = host == cell.address.rpartition(":")[0] and not host.startswith(_LOOPBACK)
    return member.member_id == cell.cell_id or (bool(host) and is_same_host)


def quorum_risk(cell_ids: Sequence[str]) -> str:
    """Describe the effect on a replicated volume that has copies on these cells."""
    return (
        f"the BBS cannot keep its majority without {' or '.join(cell_ids)}. If such a machine is "
        "lost, the volume does not fail over, and its workloads stop even if the primary survives"
    )


QUORUM_FIX = "keep three BBS members running, on separate machines"
