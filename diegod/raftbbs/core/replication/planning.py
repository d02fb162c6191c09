"""Rules for the brain's steps on a replicated directory."""

from diegod.internal.v1.command_pb2 import PlanReplication
from diegod.models.errors import Reason
from diegod.models.replication.directories import is_failing_over, replica_on
from diegod.raftbbs.core.decision import Decision, Refused, Unchanged, changed
from diegod.raftbbs.core.replication import failover
from diegod.raftbbs.core.replication.transitions import reject_cell, set_move, set_plain_move
from diegod.raftbbs.core.resources.volume_lookup import conflict, find_directory, present_cell
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Volume, VolumeFolder


def plan(view: View, command: PlanReplication, context: CommandContext) -> Decision:
    found = find_directory(view, command.name, command.index, command.row_revision)
    if isinstance(found, Refused):
        return found
    volume, folder = found
    state, cell_id = folder.replication, command.target_cell_id
    if command.step == PlanReplication.CONFIRM:
        state.unconfirmed = False
        return changed(volume)
    is_cancellation = command.step == PlanReplication.MOVE and cell_id == folder.cell_id
    if is_cancellation and folder.moving_to and not state.active:
        set_plain_move(folder, "", context.revision, stops=False)
        return changed(volume)
    if not state.active or state.unconfirmed or folder.HasField("refill"):
        return conflict(f"directory {folder.index} of volume {volume.name} is not being replicated")
    match command.step:
        case PlanReplication.START_FAILOVER:
            return failover.start(view, volume, folder, context)
        case PlanReplication.PROMOTE:
            return failover.promote(view, volume, folder, cell_id, context)
        case _ if is_failing_over(folder) or present_cell(view, folder.cell_id) is None:
            return conflict(f"the primary of volume {volume.name} is unavailable")
        case PlanReplication.ADD_REPLICA:
            return _add_replica(view, volume, folder, cell_id)
        case PlanReplication.REMOVE_REPLICA:
            return _remove_replica(volume, folder, cell_id)
        case PlanReplication.MOVE:
            return _move(view, volume, folder, cell_id, context)
    return Refused(Reason.INVALID_REQUEST, "the step is missing or is not supported")


def _add_replica(view: View, volume: Volume, folder: VolumeFolder, cell_id: str) -> Decision:
    if cell_id == folder.cell_id or replica_on(folder, cell_id) is not None:
        return Unchanged(volume)
    if refusal := reject_cell(view, cell_id):
        return refusal
    folder.replication.replicas.add(cell_id=cell_id)
    return changed(volume)


def _remove_replica(volume: Volume, folder: VolumeFolder, cell_id: str) -> Decision:
    replica = replica_on(folder, cell_id)
    if replica is None:
        return Unchanged(volume)
    if cell_id == folder.moving_to:
        return conflict(f"volume {volume.name} is being moved to cell {cell_id}")
    folder.replication.replicas.remove(replica)
    return changed(volume)


def _move(
    view: View, volume: Volume, folder: VolumeFolder, cell_id: str, context: CommandContext
) -> Decision:
    if cell_id != folder.cell_id and (refusal := reject_cell(view, cell_id)):
        return refusal
    set_move(folder, cell_id, context.revision)
    source = view.cell(folder.cell_id)
    if folder.moving_to and source is not None:
        folder.replication.is_drain_move = source.HasField("drain")
    return changed(volume)
