"""Declares the record kind of cells."""

from typing import Any

from diegod.models.timestamps import nanoseconds, stamp
from diegod.raftbbs.core.cells import control, isolation, registration
from diegod.raftbbs.core.record_kind import BBS, CELL, USER, Carried, CommandRule, RecordKind
from diegod.raftbbs.core.view import Opening, View
from diegod.v1.record_pb2 import Cell


def _cell(view: View, command: Any) -> Cell | None:
    return view.cell(command.cell_id)


def _on_new_epoch(cell: Cell, opening: Opening, revision: int) -> Carried:
    """Mark all cells missing at the same time, so that those that do not return are one loss."""
    cell.state = Cell.MISSING
    cell.loss_accepted = False
    cell.since.CopyFrom(stamp(opening.at_ns))
    if cell.HasField("drain"):
        took_ns = nanoseconds(cell.drain.deadline_at) - nanoseconds(cell.drain.began_at)
        cell.drain.began_at.CopyFrom(stamp(opening.at_ns))
        cell.drain.deadline_at.CopyFrom(stamp(opening.at_ns + took_ns))
    return Carried.CHANGED


KIND = RecordKind(
    name="cell",
    message=Cell,
    key=lambda cell: cell.cell_id,
    key_fields=("cell_id", "cell.cell_id"),
    watched=True,
    on_new_epoch=_on_new_epoch,
    commands={
        "register_cell": CommandRule(
            CELL, registration.register_cell, retry=lambda view, command: _cell(view, command.cell)
        ),
        "report_leaving": CommandRule(CELL, registration.report_leaving),
        "report_pulls": CommandRule(CELL, registration.report_pulls),
        "expire_cell": CommandRule(BBS, registration.expire_cell),
        "control_cell": CommandRule(USER, control.control, retry=_cell),
        "review_cell_isolation": CommandRule(BBS, isolation.review_cell),
    },
)
