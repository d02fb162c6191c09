"""Rules for the brain's commands on instances: create, place, withdraw and unclaim.

Each instance has one row, under an instance guid that the BBS generates. `create`, `unsuspect` and
`reinstate` ensure that an index has at most one ORDINARY row. Does not belong here: presences
(`instance_presence`), and reports from cells (`instance_reports`).
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.timestamps import set_stamp
from diegod.raftbbs.core.decision import Decision, Refused, changed, created
from diegod.raftbbs.core.guards import not_found, placeable_cell, stale_row, unsuitable_cell
from diegod.raftbbs.core.lrps.desired import being_removed
from diegod.raftbbs.core.lrps.instance_rows import (
    ordinary,
    recreate_unclaimed,
    repairable,
    shortened,
    unclaimed,
)
from diegod.raftbbs.core.resources.host_grants import placed_if_granted
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp, PlacementObstacle


def create(view: View, command: c.CreateInstance, context: CommandContext) -> Decision:
    desired = view.desired_lrp(command.process_guid)
    if desired is None:
        return not_found("LRP", command.process_guid)
    if refusal := stale_row(
        "LRP", desired.process_guid, command.desired_revision, desired.provenance.revision
    ):
        return refusal
    if refusal := being_removed(desired) or _of_another_mode(view, desired, command.cell_id):
        return refusal
    if ordinary(view, command.process_guid, command.index) is not None:
        return Refused(
            Reason.RESOURCE_EXISTS, f"{command.process_guid}/{command.index} already exists"
        )
    return created(unclaimed(desired, command.index, context, command.cell_id))


def place(view: View, command: c.PlaceInstance, context: CommandContext) -> Decision:
    row, refusal = repairable(view, command.instance_guid, command.row_revision, "place_instance")
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    if row.placed_cell_id:
        return Refused(Reason.RESOURCE_CONFLICT, f"instance {row.instance_guid} is already placed")
    if refusal := _of_another_cell(view, row, command.cell_id):
        return refusal
    if refusal := placeable_cell(view, command.cell_id, command.cell_incarnation):
        return refusal
    if refusal := unsuitable_cell(view, command.cell_id, row.needs, row.domain):
        return refusal
    if refusal := _reject_second_writer(view, row, command.cell_id):
        return refusal
    row.placed_cell_id = command.cell_id
    set_stamp(row.placed_at, context.at_ns)
    row.placement_error = ""
    row.placement_obstacle = PlacementObstacle.NO_OBSTACLE
    return placed_if_granted(view, row)


def refuse(view: View, command: c.RefuseInstance, context: CommandContext) -> Decision:
    row, refusal = repairable(view, command.instance_guid, command.row_revision, "refuse_instance")
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    row.placement_error = shortened(command.placement_error)
    row.placement_obstacle = command.obstacle
    return changed(row)


def withdraw(view: View, command: c.WithdrawInstance, context: CommandContext) -> Decision:
    row, refusal = repairable(
        view, command.instance_guid, command.row_revision, "withdraw_instance"
    )
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    return recreate_unclaimed(view, row, context)


def unclaim(view: View, command: c.UnclaimInstance, context: CommandContext) -> Decision:
    row, refusal = repairable(view, command.instance_guid, command.row_revision, "unclaim_instance")
    if row is None or refusal:
        return refusal or not_found("instance", command.instance_guid)
    if row.finished:  # its state is CRASHED, but it must not restart
        return Refused(
            Reason.ACTUAL_LRP_CANNOT_BE_UNCLAIMED, f"instance {row.instance_guid} has finished"
        )
    return recreate_unclaimed(view, row, context)


def _reject_second_writer(view: View, row: ActualLrp, cell_id: str) -> Refused | None:
    """Reject a placement while another instance of the index may write to the same data.

    The cell may have returned with the instance that this one replaces. With shared storage, that
    also applies to other cells.
    """
    if not (row.needs.writes_host_path or any(use.written for use in row.needs.volumes)):
        return None  # a reader starts before the instance that it replaces stops
    cells = {cell_id}
    if any(use.written and _is_shared(view, use.volume) for use in row.needs.volumes):
        others = {other.cell_id for other in view.instances_at(row.process_guid, row.index)}
        cells |= {other for other in others if _is_present(view, other)}
    for other in view.instances_at(row.process_guid, row.index):
        if other.instance_guid != row.instance_guid and other.cell_id in cells:
            return Refused(
                Reason.RESOURCE_CONFLICT,
                f"instance {other.instance_guid} may still be writing to the same volume",
            )
    return None


def _is_shared(view: View, name: str) -> bool:
    volume = view.volume(name)
    return volume is not None and volume.shared


def _is_present(view: View, cell_id: str) -> bool:
    cell = view.cell(cell_id)
    return cell is not None and cell.state == Cell.PRESENT


def _of_another_mode(view: View, desired: DesiredLrp, cell_id: str) -> Refused | None:
    """Require that a new instance names a cell if and only if its LRP is GLOBAL."""
    is_global = desired.mode == LrpDefinition.GLOBAL
    if is_global == bool(cell_id):
        return None
    mode = LrpDefinition.Mode.Name(desired.mode)
    return Refused(
        Reason.INVALID_REQUEST,
        f"{desired.process_guid} is {mode}: a new instance "
        f"{'must' if is_global else 'cannot'} specify a cell",
    )


def _of_another_cell(view: View, row: ActualLrp, cell_id: str) -> Refused | None:
    is_free = row.needs.cell_id in ("", cell_id)
    if is_free:
        return None
    return Refused(
        Reason.RESOURCE_CONFLICT,
        f"instance {row.instance_guid} can only run on cell {row.needs.cell_id}",
    )
