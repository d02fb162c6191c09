"""The rule that brings back a removed volume or a replaced directory. No files are moved."""

from copy import deepcopy

from diegod.internal.v1.command_pb2 import StoredDeletedData, UndeleteVolume
from diegod.models.cluster.epochs import epoch_of
from diegod.models.definitions.deleted_data import undelete_command
from diegod.models.definitions.volume_locations import UNFILLED, directory_of
from diegod.models.errors import Reason
from diegod.raftbbs.core.decision import Changed, Decision, Refused, changed, created
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.replication.transitions import end_failover
from diegod.raftbbs.core.resources.deleted_data import deleted_of, find_deleted, set_directory_aside
from diegod.raftbbs.core.resources.volume_lookup import conflict, present_cell
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import DeletedData


def undelete(view: View, command: UndeleteVolume, context: CommandContext) -> Decision:
    stored = undeletable(view, command)
    if isinstance(stored, Refused):
        return stored
    data, name = stored.data, command.new_name or command.name
    if data.kind == DeletedData.DATABASE:
        why = f"volume {command.name} needs the secret of its database"
        return conflict(f"{why}. To bring back both: {undelete_command(data)}")
    if data.kind == DeletedData.DIRECTORY and name == command.name:
        return _swap(view, stored, context)
    return bring_back(view, stored, name, context)


def undeletable(view: View, command: UndeleteVolume) -> StoredDeletedData | Refused:
    stored = find_deleted(view, command)
    if stored is None or stored.data.is_purged or stored.data.volume.domain != command.domain:
        return not_found(f"set-aside data {command.id} of volume", command.name)
    for each in (x for x in stored.data.purging if present_cell(view, x.cell_id)):
        return conflict(f"cell {each.cell_id} is purging its part of the data. Try again soon")
    return stored


def bring_back(
    view: View, stored: StoredDeletedData, name: str, context: CommandContext
) -> Changed | Refused:
    """Create a volume with the data. A removed one retains its ID, and so its local backups."""
    if view.volume(name) is not None:
        fix = "Choose another name with --as, or remove that volume first"
        return Refused(Reason.RESOURCE_EXISTS, f"volume {name} already exists. {fix}")
    data, volume = stored.data, deepcopy(stored.data.volume)
    volume.name = name
    for folder in [each for each in volume.folders if each.folder_id == UNFILLED]:
        volume.folders.remove(folder)
    for folder in volume.folders:
        _resume(folder, data, context)
    if view.cell(volume.cell_id) is None:
        volume.cell_id = ""
    if data.kind == DeletedData.DIRECTORY:
        volume.volume_id, volume.origin, volume.placed_with = context.revision, Volume.NAMED, ""
        volume.folders[0].index = 0
    if name != data.volume.name:  # off-site backups are found by the volume's name
        for folder in volume.folders:
            folder.ClearField("backup")
    renamed = [
        each
        for each in deleted_of(view, data.volume.name)
        if name != data.volume.name and each.data.id != data.id
        if each.data.volume.volume_id == volume.volume_id
    ]
    forgotten = (stored, *deepcopy(renamed))
    for each in renamed:  # its replaced directories
        each.data.volume.name = name
    return created(volume)._replace(records=tuple(renamed), forgotten=forgotten)


def _swap(view: View, stored: StoredDeletedData, context: CommandContext) -> Decision:
    data = stored.data
    old, volume = deepcopy(data.volume.folders[0]), view.volume(data.volume.name)
    fix = "To bring the data back as a new volume, add --as NAME"
    if volume is None or volume.volume_id != data.volume.volume_id:
        return conflict(f"the data is from a volume {data.volume.name} that was removed. {fix}")
    current = directory_of(volume, old.index)
    if current is None or current.lost or current.moving_to or current.HasField("refill"):
        return conflict(f"volume {volume.name} is lost, or is being moved or restored. {fix}")
    if volume.replicated_by:
        return conflict(f"volume {volume.name} now belongs to a replicated database. {fix}")
    replaced = set_directory_aside(volume, current, context)
    _resume(old, data, context)
    if volume.cell_id == current.cell_id:
        volume.cell_id = old.cell_id
    current.CopyFrom(old)
    return changed(volume)._replace(records=(replaced,), forgotten=(stored,))


def _resume(folder: VolumeFolder, data: DeletedData, context: CommandContext) -> None:
    """Cancel what was in progress when the directory was set aside."""
    folder.ClearField("refill")
    folder.move, folder.moving_to, folder.move_problem = 0, "", ""
    if folder.HasField("replication"):
        state = folder.replication
        state.quiescing = state.is_drain_move = False
        state.unconfirmed |= state.active and epoch_of(data.id) != epoch_of(context.revision)
        end_failover(folder)
