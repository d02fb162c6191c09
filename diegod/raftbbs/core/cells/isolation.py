"""Rules for cells that cannot enforce domain isolation.

A domain cannot be isolated while such a cell exists. If one appears later, the BBS sets its
`unhealthy_reason`, so that brains of every release place no new workloads on it.
A cell that lacks only confinement is not blocked: see `features.needed_for_placement`.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.network.enforcement import (
    can_confine,
    can_isolate,
    has_joined,
    isolation_obstacle,
)
from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.cluster.isolation_default import isolating_members
from diegod.raftbbs.core.decision import Decision, Refused, Unchanged, changed
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Cell, Domain, NetworkNode

_NAMED_MAX = 5


def isolates_any(view: View) -> bool:
    return bool(isolating_members(view)) or any(
        row.isolated or row.confined for row in view.scan(Domain)
    )


def isolation_refusal(view: View, *, confines: bool = False) -> Refused | None:
    """Reject isolation if any cell cannot enforce it. A missing cell may still run containers."""
    cells = ((cell, view.get(NetworkNode, cell.cell_id)) for cell in view.scan(Cell))
    can_enforce = can_confine if confines else can_isolate
    unable = [(cell, node) for cell, node in cells if not can_enforce(cell, node)]
    if not unable:
        return None
    reason, fix = isolation_obstacle(*unable[0])
    first, *others = (cell.cell_id for cell, _ in unable)
    message = f"cell {first} cannot enforce isolation ({reason}): {fix}"
    if others:
        more = f" and {len(others) - _NAMED_MAX} more" if len(others) > _NAMED_MAX else ""
        message += f". Other cells that cannot: {', '.join(others[:_NAMED_MAX])}{more}"
    return Refused(Reason.INVALID_STATE_TRANSITION, message)


def with_isolation_block(view: View, cell: Cell, *, is_required: bool) -> Cell:
    """Return a copy of the cell that is blocked if isolation is required and it cannot enforce it.

    A reason that the cell reported itself has the same effect, and stays until it registers again.
    """
    result = Cell()
    result.CopyFrom(cell)
    if result.blocked_by_isolation:
        result.blocked_by_isolation, result.unhealthy_reason = False, ""
    if not is_required or result.unhealthy_reason:
        return result
    node = view.get(NetworkNode, cell.cell_id)
    if not can_isolate(cell, node):
        reason = node.cannot_isolate if node is not None and has_joined(cell, node) else ""
        result.blocked_by_isolation = True
        result.unhealthy_reason = stored_text.cannot_isolate(reason)
    return result


def update_isolation_block(view: View, cell: Cell) -> None:
    cell.CopyFrom(with_isolation_block(view, cell, is_required=isolates_any(view)))


def review_cell(view: View, command: c.ReviewCellIsolation, context: CommandContext) -> Decision:
    cell = view.cell(command.cell_id)
    if cell is None:
        return not_found("cell", command.cell_id)
    reviewed = with_isolation_block(view, cell, is_required=isolates_any(view))
    return Unchanged(cell) if reviewed == cell else changed(reviewed)
