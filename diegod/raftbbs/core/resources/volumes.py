"""Rules for volumes: data that outlives containers, and the cell that holds each directory of it.

A volume's directory (`VolumeFolder`) is created on the cell of the first container that uses it. It
is never replaced automatically: neither a cell that has lost it nor any other cell can create it
again. Only a user can give up data. With a shared driver, one cell creates the directory, and then
every cell with that driver can use it.

Does not belong here: how volumes affect placement (the brain), which drivers exist
(`raftbbs.api.resources.volume_drivers`), and replicas (`raftbbs.core.replication`).
"""

from typing import Any

from diegod.internal.v1 import command_pb2 as c
from diegod.models.databases.members import machine_problem
from diegod.models.databases.names import database_of, secret_name
from diegod.models.definitions.volume_locations import UNFILLED, has_driver
from diegod.models.errors import Reason
from diegod.models.timestamps import stamp
from diegod.raftbbs.core.decision import Decision, Refused, Unchanged, changed, created, removed
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.record_kind import BRAIN, CELL, USER, CommandRule, RecordKind
from diegod.raftbbs.core.replication import failover, options, planning, primary, set_aside
from diegod.raftbbs.core.replication.lifecycle import copies_to_delete
from diegod.raftbbs.core.replication.transitions import reject_cell, set_move, set_plain_move
from diegod.raftbbs.core.resources import deleted_data, undeletion, volume_refills
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Cell, Volume, VolumeFolder


def create(view: View, command: c.CreateVolume, context: CommandContext) -> Decision:
    given = command.volume
    old = view.volume(given.name)
    if old is not None and old.removing:
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"volume {given.name} is being removed: its cells are deleting its data",
        )
    if old is not None:
        if _requested_fields(old) == _requested_fields(given) and options.has_options(old, given):
            return _complete(old, given)
        return Refused(
            Reason.RESOURCE_EXISTS, f"volume {given.name} already exists with different options"
        )
    if given.cell_id and view.cell(given.cell_id) is None:
        return not_found("cell", given.cell_id)
    volume = Volume(
        name=given.name,
        domain=given.domain,
        size_mb=given.size_mb,
        cell_id=given.cell_id,
        volume_id=context.revision,
        created_at=stamp(context.at_ns),
        driver=given.driver,
        driver_options=given.driver_options,
        shared=given.shared,
        origin=given.origin,
        placed_with=given.placed_with,
        # For 0.6 only: the check of the format. Its members drop the field.
        disposable=given.disposable and view.cluster_format() >= FORMAT_8,
    )
    refusal = options.set_replication(view, volume, given.replicas, given.max_loss_ms)
    return refusal or created(volume)


def _complete(volume: Volume, given: Volume) -> Decision:
    """Fill in an existing volume's `origin` and `placed_with`.

    A volume that was created before format 4 has the origin NAMED, whatever it is used for.
    """
    wanted = volume.origin or given.origin, given.placed_with or volume.placed_with
    if wanted == (volume.origin, volume.placed_with):
        return Unchanged(volume)
    volume.origin, volume.placed_with = wanted
    return changed(volume)


def remove(view: View, command: c.RemoveVolume, context: CommandContext) -> Decision:
    """Remove a volume, and set its data aside.

    Otherwise present cells delete their directories, and the row is removed with the last one.
    """
    volume = view.volume(command.name)
    if volume is None:
        return not_found("volume", command.name)
    if volume.shared:
        return _remove_shared(volume, command)
    filled = [folder for folder in volume.folders if folder.folder_id != UNFILLED]
    present = [each for each in filled if not each.lost and _is_present(view, each.cell_id)]
    absent = [folder.cell_id for folder in filled if folder not in present]
    if absent and not command.accept_loss:
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"volume {volume.name} has data on cell {absent[0]}, which is missing or has "
            "lost the data",
        )
    present += copies_to_delete(view, volume)
    if filled and deleted_data.is_retained(view, volume) and not _is_scratch(view, volume):
        return removed(volume)._replace(records=(deleted_data.set_aside(volume, present, context),))
    if not present or (volume.removing and command.accept_loss):
        return removed(volume)
    if volume.removing and not absent:
        return Unchanged(volume)
    volume.removing = True
    del volume.folders[:]
    volume.folders.extend(present)
    return changed(volume)


def _is_scratch(view: View, volume: Volume) -> bool:
    name = database_of(volume)
    secret = view.secret(volume.domain, secret_name(name)) if name else None
    return deleted_data.is_unfinished_restore(secret, volume)


def _remove_shared(volume: Volume, command: c.RemoveVolume) -> Decision:
    """Remove a shared volume.

    One cell deletes the data. If that cell is lost meanwhile, the removal must be repeated.
    """
    if not volume.folders or (command.accept_loss and (volume.removing or not command.removed_by)):
        return removed(volume)
    if not command.removed_by:
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"cannot delete the data of volume {volume.name}: no available cell has the volume "
            f"driver {volume.driver}",
        )
    if volume.removing and all(each.cell_id == command.removed_by for each in volume.folders):
        return Unchanged(volume)
    volume.removing = True
    for folder in volume.folders:
        folder.cell_id = command.removed_by
    return changed(volume)


def give_up_folder(view: View, command: c.GiveUpVolumeFolder, context: CommandContext) -> Decision:
    """Abandon one directory, and retain the volume and its other directories.

    The next container of this index creates a new one.
    """
    volume = view.volume(command.name)
    folders = volume.folders if volume is not None and not volume.removing else ()
    folder = next((each for each in folders if each.index == command.index), None)
    if volume is None or folder is None:
        return not_found(f"directory {command.index} of volume", command.name)
    is_present = _is_present(view, folder.cell_id)
    if volume.shared or (is_present and not folder.lost):
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"directory {folder.index} of volume {volume.name} cannot be given up: it is not lost",
        )
    if volume.cell_id == folder.cell_id and not is_present:
        volume.cell_id = ""
    if folder.index not in volume.given_up_indexes:
        volume.given_up_indexes.append(folder.index)
    volume.folders.remove(folder)
    return changed(volume)


def use(view: View, command: c.UseVolume, context: CommandContext) -> Decision:
    """Record that a cell is about to mount a directory in a container.

    The returned row specifies which directory it must use.
    """
    volume, name = view.volume(command.name), command.name
    if volume is None or volume.removing:
        return Refused(Reason.RESOURCE_NOT_FOUND, f'volume "{name}" not found')
    if command.used_mb:
        return _measured(volume, command)
    if volume.domain != command.work_domain:
        return Refused(Reason.PERMISSION_DENIED, f"volume {name} belongs to domain {volume.domain}")
    if refusal := _without_driver(view, volume, context.caller_id):
        return refusal
    begun = next((each for each in volume.folders if each.index == command.index), None)
    if volume.shared:
        return _use_shared(view, volume, begun, command, context)
    if refusal := volume_refills.reject_use(volume, begun):
        return refusal
    where = begun.cell_id if begun is not None else volume.cell_id
    if where not in ("", context.caller_id):
        return Refused(Reason.RESOURCE_CONFLICT, f"volume {name} is on cell {where}")
    if begun is not None and begun.moving_to and not begun.replication.active:
        return Refused(
            Reason.RESOURCE_CONFLICT, f"volume {name} is being moved to cell {begun.moving_to}"
        )
    if begun is not None:
        if command.folder_id != begun.folder_id or command.lost == begun.lost:
            return Unchanged(volume)
        begun.lost = command.lost
        return changed(volume)
    if not command.folder_id or command.lost:
        return Unchanged(volume)
    if volume.replicas > 1 and (refusal := reject_cell(view, context.caller_id)):
        return refusal
    if refusal := _on_used_machine(view, volume, command.index, context.caller_id):
        return refusal
    folder = VolumeFolder(
        index=command.index,
        cell_id=context.caller_id,
        folder_id=command.folder_id,
        since=stamp(context.at_ns),
    )
    volume.folders.append(folder)
    return changed(volume)


def _use_shared(
    view: View,
    volume: Volume,
    folder: VolumeFolder | None,
    command: c.UseVolume,
    context: CommandContext,
) -> Decision:
    """Record the use of a shared volume's directory.

    The first cell creates the directory. If that cell is lost before it finishes, the next one
    takes over: no container has used the directory yet.
    """
    caller = context.caller_id
    if folder is None:
        if not command.folder_id:
            return Unchanged(volume)
        volume.folders.add(
            index=command.index,
            cell_id=caller,
            folder_id=command.folder_id,
            since=stamp(context.at_ns),
            begun=command.begun,
        )
        return changed(volume)
    if folder.begun:
        return Unchanged(volume)
    if folder.cell_id != caller:
        if _is_present(view, folder.cell_id):
            return Refused(
                Reason.RESOURCE_CONFLICT,
                f"cell {folder.cell_id} is still creating the directory of volume {volume.name}",
            )
        folder.cell_id = caller
        return changed(volume)
    if not command.begun or command.folder_id != folder.folder_id:
        return Unchanged(volume)
    folder.begun = True
    return changed(volume)


def _measured(volume: Volume, command: c.UseVolume) -> Decision:
    for folder in volume.folders:
        if (folder.index, folder.folder_id) == (command.index, command.folder_id):
            if folder.used_mb == command.used_mb:
                break
            folder.used_mb = command.used_mb
            return changed(volume)
    return Unchanged(volume)


def _without_driver(view: View, volume: Volume, cell_id: str) -> Refused | None:
    """Reject a cell that lacks the volume's driver."""
    cell = view.cell(cell_id)
    if not volume.driver or (cell is not None and has_driver(cell.volume_drivers, volume.driver)):
        return None
    return Refused(
        Reason.RESOURCE_CONFLICT,
        f"volume {volume.name} requires the volume driver {volume.driver}, which cell {cell_id} "
        "does not have",
    )


def _on_used_machine(view: View, volume: Volume, index: int, cell_id: str) -> Refused | None:
    cell = view.cell(cell_id) if volume.replicated_by else None
    why = cell and machine_problem(volume, index, cell, view.cell)
    return Refused(Reason.RESOURCE_CONFLICT, f"volume {volume.name}: {why}") if why else None


def move(view: View, command: c.MoveVolume, context: CommandContext) -> Decision:
    """Start moving a volume. The data stays in place until the target cell has a complete copy."""
    volume, to = view.volume(command.name), command.cell_id
    if volume is None or volume.removing:
        return not_found("volume", command.name)
    cell = view.cell(to)
    if cell is None or cell.state != Cell.PRESENT:
        return Refused(Reason.CELL_MISSING, f"cell {to} is missing")
    if volume.shared:
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"volume {volume.name} does not need to be moved: every cell with the volume driver "
            f"{volume.driver} can access its data",
        )
    if refusal := _without_driver(view, volume, to) or _on_used_machine(
        view, volume, command.index, to
    ):
        return refusal
    folder = next((each for each in volume.folders if each.index == command.index), None)
    is_in_pool = folder is not None and folder.replication.active
    is_elsewhere = folder is None or folder.cell_id != to
    if (is_in_pool or volume.replicas > 1) and is_elsewhere and (refusal := reject_cell(view, to)):
        return refusal
    if folder is None:
        if volume.folders or volume.cell_id == to:
            return Unchanged(volume)
        volume.cell_id = to  # there is no data to copy
        return changed(volume)
    if not folder.moving_to and (refusal := volume_refills.reject_use(volume, folder)):
        return refusal
    if folder.lost or not _is_present(view, folder.cell_id):
        why = "has lost it" if folder.lost else "is missing"
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"the data of volume {volume.name} is on cell {folder.cell_id}, which {why}",
        )
    wanted = "" if folder.cell_id == to else to
    stops = bool(wanted) and command.stop_instances
    if folder.moving_to == wanted and (is_in_pool or folder.replication.quiescing or not stops):
        return Unchanged(volume)
    if is_in_pool:
        set_move(folder, to, context.revision)
    else:
        set_plain_move(folder, wanted, context.revision, stops=stops)
    return changed(volume)


def take_over_directory(
    view: View, command: c.TakeVolumeFolder, context: CommandContext
) -> Decision:
    """Switch a directory to the calling cell's copy.

    The copy is accepted if it was requested, or if its original is lost. The latter happens when
    the BBS was restored from a backup that is older than the move.
    """
    volume = view.volume(command.name)
    folders = volume.folders if volume is not None and not volume.removing else ()
    folder = next((each for each in folders if each.index == command.index), None)
    if volume is None or folder is None:
        return not_found("volume", command.name)
    if folder.folder_id == command.folder_id:
        return Unchanged(volume)
    if folder.replication.active:
        return Refused(Reason.RESOURCE_CONFLICT, f"volume {volume.name} is replicated")
    is_asked_for = (folder.moving_to, folder.move) == (context.caller_id, command.move)
    if folder.folder_id != command.copied_from or not (is_asked_for or folder.lost):
        return Refused(
            Reason.RESOURCE_CONFLICT, f"volume {volume.name} is no longer being moved to this cell"
        )
    if command.problem:
        if folder.move_problem == command.problem:
            return Unchanged(volume)
        folder.move_problem = command.problem
        return changed(volume)
    if volume.cell_id == folder.cell_id:
        volume.cell_id = context.caller_id
    first_folder_id = folder.first_folder_id or folder.folder_id
    backup = folder.backup if folder.HasField("backup") else None
    folder.CopyFrom(
        VolumeFolder(
            index=folder.index,
            cell_id=context.caller_id,
            folder_id=command.folder_id,
            since=stamp(context.at_ns),
            copied_from=command.copied_from,
            first_folder_id=first_folder_id,
            backup=backup,
        )
    )
    return changed(volume)


def drop_directory(view: View, command: c.DropVolumeFolder, context: CommandContext) -> Decision:
    """Record that the calling cell has deleted a directory of a volume that is being removed."""
    volume = view.volume(command.name)
    if volume is None or not volume.removing:
        message = f'volume "{command.name}" does not exist or is not being removed'
        return Refused(Reason.RESOURCE_NOT_FOUND, message)
    left = [
        folder
        for folder in volume.folders
        if (folder.cell_id, folder.folder_id) != (context.caller_id, command.folder_id)
    ]
    if len(left) == len(volume.folders):
        return Unchanged(volume)
    if not left:
        return removed(volume)
    del volume.folders[:]
    volume.folders.extend(left)
    return changed(volume)


def _requested_fields(volume: Volume) -> tuple[object, ...]:
    options = dict(volume.driver_options)
    return volume.domain, volume.size_mb, volume.cell_id, volume.driver, options


def _is_present(view: View, cell_id: str) -> bool:
    cell = view.cell(cell_id)
    return cell is not None and cell.state == Cell.PRESENT


def _volume(view: View, command: Any) -> Volume | None:
    return view.volume(command.name)


KIND = RecordKind(
    name="volume",
    message=Volume,
    key=lambda volume: volume.name,
    key_fields=("cell_id", "name", "volume.name", "volume.domain"),
    watched=True,
    on_new_epoch=volume_refills.on_new_epoch,
    commands={
        "create_volume": CommandRule(
            USER, create, retry=lambda view, command: _volume(view, command.volume)
        ),
        "remove_volume": CommandRule(USER, remove, retry=_volume),
        "undelete_volume": CommandRule(USER, undeletion.undelete, from_format=FORMAT_8),
        "use_volume": CommandRule(CELL, use),
        "drop_volume_folder": CommandRule(CELL, drop_directory),
        "move_volume": CommandRule(USER, move),
        "take_volume_folder": CommandRule(CELL, take_over_directory),
        "give_up_volume_folder": CommandRule(USER, give_up_folder, retry=_volume),
        "recover_volume": CommandRule(USER, volume_refills.recover, retry=_volume),
        "assign_refill": CommandRule(BRAIN, volume_refills.assign, retry=_volume),
        "report_refill": CommandRule(CELL, volume_refills.report),
        "report_volume_backup": CommandRule(CELL, volume_refills.report_backup),
        "report_local_backups": CommandRule(
            CELL, volume_refills.report_local_backups, from_format=FORMAT_8
        ),
        "update_volume": CommandRule(USER, options.update, retry=_volume),
        "accept_volume_loss": CommandRule(USER, failover.accept_loss, retry=_volume),
        "discard_set_aside": CommandRule(USER, set_aside.discard, retry=_volume),
        "plan_replication": CommandRule(BRAIN, planning.plan, retry=_volume),
        "report_primary": CommandRule(CELL, primary.report),
        "offer_promotion": CommandRule(CELL, failover.offer),
        "report_set_aside": CommandRule(CELL, set_aside.report),
    },
)
