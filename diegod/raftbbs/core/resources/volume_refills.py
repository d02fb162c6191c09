"""Rules for refilling a volume's directory from a backup, and for recording its backups.

    a user or a rebuild requests it -> the brain assigns a cell -> that cell reports a new directory

The record names the old directory until the last step, and no container can mount it meanwhile. So
a failed refill changes nothing, and a cell that returns in time continues with its newer data.
`VolumeFolder.move` identifies the attempt.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.databases.members import replace_command
from diegod.models.definitions.features import LOCAL_BACKUPS, REPLICATED_VOLUMES, VOLUME_REFILLS
from diegod.models.definitions.volume_locations import (
    UNFILLED,
    directory_of,
    has_driver,
    refill_state,
)
from diegod.models.errors import Reason
from diegod.models.replication.text import unavailable_state
from diegod.models.timestamps import stamp
from diegod.raftbbs.core.decision import Decision, Refused, Unchanged, changed
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.record_kind import Carried
from diegod.raftbbs.core.replication.lifecycle import distrust_restored
from diegod.raftbbs.core.resources.deleted_data import is_retained, set_directory_aside
from diegod.raftbbs.core.resources.volume_lookup import conflict, find_directory, present_cell
from diegod.raftbbs.core.view import CommandContext, Opening, View
from diegod.v1.record_pb2 import Volume, VolumeFolder, VolumeRefill


def recover(view: View, command: c.RecoverVolume, context: CommandContext) -> Decision:
    """Request a refill.

    A second request replaces the first, so a user can choose another backup or cell.
    """
    volume, refill = view.volume(command.name), command.refill
    if volume is None or volume.removing:
        return not_found("volume", command.name)
    folder, subject = directory_of(volume, command.index), f"directory {command.index} of volume"
    if folder is None and not (_has_source(view, refill) and refill.cell_id):
        return not_found(subject, volume.name)
    if folder is None:
        folder = volume.folders.add(index=command.index, cell_id=refill.cell_id, folder_id=UNFILLED)
    subject += f" {volume.name}"
    if volume.shared:
        return conflict(f"{subject} cannot be refilled: it is in shared storage")
    if volume.replicated_by:
        fix = f"Use diegod db restore, or for a lost machine: {replace_command(volume)}"
        return conflict(f"{subject} belongs to a replicated database. {fix}")
    has_data = not folder.lost and folder.folder_id != UNFILLED
    is_intact = has_data and present_cell(view, folder.cell_id) is not None
    if is_intact and not refill.replace:
        return conflict(f"{subject} is not lost: it is on cell {folder.cell_id}")
    if refill.replace and (not is_intact or folder.moving_to):
        return conflict(f"{subject} cannot be replaced: it is lost or is being moved")
    cell_id = folder.cell_id if refill.replace else refill.cell_id
    if refusal := _reject_target(view, volume, cell_id, refill):
        return refusal
    _request(folder, refill, context.revision)
    folder.refill.cell_id = cell_id
    if is_retained(view, volume):
        folder.refill.by = context.by
    folder.refill.new_generation |= _has_source(view, refill)
    return changed(volume)


def assign(view: View, command: c.AssignRefill, context: CommandContext) -> Decision:
    found = find_directory(view, command.name, command.index)
    if isinstance(found, Refused):
        return found
    volume, folder = found
    if volume.provenance.revision != command.row_revision:
        return conflict(f"volume {volume.name} has changed")
    if not folder.HasField("refill") or folder.refill.replace:
        return conflict(f"directory {folder.index} of volume {volume.name} needs no cell")
    if refusal := _reject_target(view, volume, command.target_cell_id, folder.refill):
        return refusal
    folder.refill.cell_id, folder.refill.problem = command.target_cell_id, command.problem
    folder.move = context.revision
    return changed(volume)


def report(view: View, command: c.ReportRefill, context: CommandContext) -> Decision:
    found = find_directory(view, command.name, command.index)
    if isinstance(found, Refused):
        return found
    volume, folder = found
    if (folder.cell_id, folder.folder_id) == (context.caller_id, command.folder_id):
        if not folder.HasField("refill") or folder.refill.replace:
            return Unchanged(volume)
        _cancel(folder)
        return changed(volume)
    if not _is_assigned(folder, command, context.caller_id):
        return conflict(f"volume {volume.name} is no longer being refilled on this cell")
    if command.folder_id:
        is_set_aside = folder.refill.replace and is_retained(view, volume)
        replaced = (set_directory_aside(volume, folder, context),) if is_set_aside else ()
        _finish(volume, folder, command.folder_id, context)
        if is_set_aside:
            folder.copied_from = ""  # a cell deletes the directory that this names
        cell = view.cell(context.caller_id)
        if volume.replicas > 1 and cell is not None and REPLICATED_VOLUMES in cell.features:
            folder.replication.quiescing = True  # it is converted before its workloads start
        return changed(volume)._replace(records=replaced)
    if folder.refill.replace:
        _cancel(folder)
        folder.restore_problem = command.problem
    elif folder.refill.problem == command.problem:
        return Unchanged(volume)
    else:
        folder.refill.problem = command.problem
    return changed(volume)


def report_backup(view: View, command: c.ReportVolumeBackup, context: CommandContext) -> Decision:
    """Record the result of a backup.

    A failed attempt does not replace the record of the last backup.
    """
    volume = view.volume(command.name)
    if volume is None:
        return not_found("volume", command.name)
    wanted = context.caller_id, command.folder_id
    folder = next((f for f in volume.folders if (f.cell_id, f.folder_id) == wanted), None)
    if folder is None:
        return conflict(f"volume {volume.name} has no such directory on this cell")
    if folder.replication.active and command.generation != folder.replication.generation:
        return conflict(f"the backup of volume {volume.name} is of an earlier writer generation")
    backup = command.backup
    is_rehearsal = (
        backup.snapshot_id == folder.backup.snapshot_id
        and backup.rehearsed_at != folder.backup.rehearsed_at
    )
    if is_rehearsal and backup.HasField("rehearsed_at"):
        folder.backup.rehearsed_at.CopyFrom(backup.rehearsed_at)
        return changed(volume)
    if backup.attempted_at == folder.backup.attempted_at:
        return Unchanged(volume)
    if backup.problem:
        folder.backup.attempted_at.CopyFrom(backup.attempted_at)
        folder.backup.problem = backup.problem
    else:
        folder.backup.CopyFrom(backup)
    return changed(volume)


def report_local_backups(
    view: View, command: c.ReportLocalBackups, context: CommandContext
) -> Decision:
    volume, new = view.volume(command.name), command.backups
    if volume is None or volume.volume_id != command.volume_id:
        return not_found("volume", command.name)
    if new.cell_id != context.caller_id:
        return conflict(f"cell {context.caller_id} cannot report the backups of {new.cell_id}")
    old = list(volume.local_backups)
    entries = [x for x in old if (x.cell_id, x.index) != (new.cell_id, new.index)]
    entries = [x for x in entries if view.cell(x.cell_id) is not None]
    if new.count or new.problem or new.HasField("shortened_at"):
        entries.append(new)
    entries.sort(key=lambda each: (each.index, each.cell_id))
    if entries == old:
        return Unchanged(volume)
    del volume.local_backups[:]
    volume.local_backups.extend(entries)
    return changed(volume)


def reject_use(volume: Volume, folder: VolumeFolder | None) -> Refused | None:
    if folder is None:
        return None
    state = refill_state(folder) if folder.HasField("refill") else unavailable_state(folder)
    return conflict(f"volume {volume.name} {state}") if state else None


def on_new_epoch(volume: Volume, opening: Opening, revision: int) -> Carried:
    """Migrate a volume to a new epoch, and request refills if all machines were lost.

    A new machine can have the name of a lost one, so a present cell proves nothing.
    """
    is_changed = distrust_restored(volume, opening, revision)
    if not opening.machines_lost or volume.shared:
        return Carried.CHANGED if is_changed else Carried.UNCHANGED
    if volume.removing:
        return Carried.DROPPED
    del volume.local_backups[:]
    if volume.replicated_by:  # its members restore one backup from their own repository
        volume.given_up_indexes[:] = sorted(
            {*volume.given_up_indexes, *(x.index for x in volume.folders)}
        )
        del volume.folders[:]
    if not volume.folders:
        volume.cell_id = ""
    for folder in volume.folders:
        _request(folder, VolumeRefill(), revision)
    return Carried.CHANGED


def _request(folder: VolumeFolder, refill: VolumeRefill, revision: int) -> None:
    folder.refill.CopyFrom(refill)
    folder.refill.SetInParent()
    folder.move, folder.lost = revision, not refill.replace and folder.folder_id != UNFILLED
    if folder.replication.quiescing:
        folder.replication.quiescing = False
    folder.moving_to = folder.move_problem = folder.restore_problem = folder.refill.problem = ""


def _cancel(folder: VolumeFolder) -> None:
    folder.ClearField("refill")
    folder.move, folder.lost = 0, False


def _finish(volume: Volume, folder: VolumeFolder, folder_id: str, context: CommandContext) -> None:
    new = VolumeFolder(
        index=folder.index,
        cell_id=context.caller_id,
        folder_id=folder_id,
        since=stamp(context.at_ns),
    )
    if folder.replication.generation:
        new.replication.generation = folder.replication.generation
    is_first = folder.folder_id == UNFILLED
    if not (folder.refill.new_generation or is_first):
        new.first_folder_id = folder.first_folder_id or folder.folder_id
        if folder.HasField("backup"):
            new.backup.CopyFrom(folder.backup)
    if folder.refill.replace:
        new.copied_from = folder.folder_id
    elif not is_first and folder.index not in volume.given_up_indexes:
        volume.given_up_indexes.append(folder.index)
    if volume.cell_id == folder.cell_id:
        volume.cell_id = context.caller_id
    folder.CopyFrom(new)


def _has_source(view: View, refill: VolumeRefill) -> bool:
    return bool(refill.source) and view.cluster_format() >= FORMAT_8  # For 0.6 only: the format


def _is_assigned(folder: VolumeFolder, command: c.ReportRefill, cell_id: str) -> bool:
    return (folder.refill.cell_id, folder.move) == (cell_id, command.move)


def _reject_target(
    view: View, volume: Volume, cell_id: str, refill: VolumeRefill
) -> Refused | None:
    if not cell_id:
        return None
    cell = present_cell(view, cell_id)
    if cell is None:
        return Refused(Reason.CELL_MISSING, f"cell {cell_id} is missing")
    if (LOCAL_BACKUPS if _has_source(view, refill) else VOLUME_REFILLS) not in cell.features:
        return conflict(f"cell {cell_id} cannot refill volumes: upgrade it")
    if not has_driver(cell.volume_drivers, volume.driver):
        return conflict(f"cell {cell_id} does not have the volume driver {volume.driver}")
    return None
