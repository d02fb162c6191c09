"""Rules that set removed or replaced data aside for a week, and that purge it.

    copies -> (expiry, an admin, or a full disk) -> purging -> the cell has deleted the files

A cell deletes only what is in `purging`, and nothing returns from there. The record is not watched,
because it can have a database's secret. Does not belong here: the way back (`undeletion.py`).
"""

from collections.abc import Iterable, Iterator
from copy import deepcopy
from typing import Any

from diegod.database_tools.layout import REPOSITORY_KEY, RESTORING_KEY
from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.command_pb2 import StoredDeletedData, StoredSecret
from diegod.models.cluster.epochs import epoch_of
from diegod.models.databases.names import volume_name
from diegod.models.definitions.deleted_data import RETAINED_S
from diegod.models.timestamps import NS_PER_S, nanoseconds, set_stamp
from diegod.raftbbs.core.decision import Decision, RecordRemoved, RecordsKept
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.record_kind import BBS, CELL, USER, CommandRule, RecordKind
from diegod.raftbbs.core.resources.volume_lookup import conflict
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.database_pb2 import Database
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import DeletedData

_WEEK_NS = RETAINED_S * NS_PER_S


def find_deleted(view: View, command: Any) -> StoredDeletedData | None:
    return view.get(StoredDeletedData, f"{command.name}/{command.id}")


def deleted_of(view: View, name: str) -> Iterator[StoredDeletedData]:
    return view.scan(StoredDeletedData, f"{name}/")


def is_retained(view: View, volume: Volume) -> bool:
    """Whether the volume's data is set aside when it is removed or replaced."""
    if view.cluster_format() < FORMAT_8:  # For 0.6 only: its members delete the data
        return False
    return not (volume.driver or volume.disposable or volume.removing)


def set_aside(
    volume: Volume, copies: Iterable[VolumeFolder], context: CommandContext
) -> StoredDeletedData:
    data = DeletedData(id=context.revision, volume=volume, by=context.by)
    for each in copies:
        data.copies.add(
            index=each.index, cell_id=each.cell_id, folder_id=each.folder_id, used_mb=each.used_mb
        )
    set_stamp(data.since, context.at_ns)
    _start_week(data, context)
    return StoredDeletedData(data=data)


def set_directory_aside(
    volume: Volume, folder: VolumeFolder, context: CommandContext
) -> StoredDeletedData:
    """Call this before the directory is replaced."""
    only = deepcopy(volume)
    del only.folders[:], only.set_aside[:], only.local_backups[:], only.given_up_indexes[:]
    only.folders.append(folder)
    replicas = (
        VolumeFolder(index=folder.index, cell_id=each.cell_id, folder_id=folder.folder_id)
        for each in folder.replication.replicas
    )
    stored = set_aside(only, (folder, *replicas), context)
    stored.data.kind, stored.data.by = DeletedData.DIRECTORY, folder.refill.by or context.by
    return stored


def set_database_aside(
    view: View, record: Database, secret: StoredSecret, context: CommandContext
) -> list[StoredDeletedData]:
    """Add a database's options and its secret, which is being removed, to its removed volumes.

    Without such a volume, the secret can still have the only key of an archive.
    """
    values, name = secret.versions[-1].values, volume_name(record.domain, record.name)
    found = [
        each
        for each in deleted_of(view, name)
        if (each.data.kind, each.data.volume.domain) == (DeletedData.VOLUME, record.domain)
        if not each.data.is_purged
    ]
    volume, had_server = Volume(name=name, domain=record.domain), bool(record.image.rootfs)
    if not found and REPOSITORY_KEY in values and had_server and is_retained(view, volume):
        found = [set_aside(volume, (), context)]
    for each in found:
        each.data.kind = DeletedData.DATABASE
        each.data.database.CopyFrom(record)
        for field in ("operation", "last_operation", "primary", "failovers", "moving_to"):
            each.data.database.ClearField(field)
        each.secret_values.update(values)
        _start_week(each.data, context)
    return found


def is_unfinished_restore(secret: StoredSecret | None, volume: Volume) -> bool:
    """Whether a database's volume was created for a restore that has never finished.

    A key that a user adds to the secret later does not make the data scratch data.
    """
    versions = [each.secret for each in secret.versions] if secret else []
    is_newer = bool(versions) and nanoseconds(volume.created_at) >= nanoseconds(versions[0].since)
    return is_newer and all(RESTORING_KEY in each.keys for each in versions)


def purge(view: View, command: c.PurgeDeletedData, context: CommandContext) -> Decision:
    stored = find_deleted(view, command)
    if stored is None:
        return not_found(f"set-aside data {command.id} of volume", command.name)
    data = stored.data
    if context.role == CELL:
        if _own_copy(data.purging, command.folder_id, context):
            return RecordsKept((), context.revision, is_repeat=True)
        if (copy := _own_copy(data.copies, command.folder_id, context)) is None:
            return not_found(f"directory {command.folder_id} of volume", command.name)
        _purge_copy(stored, copy)
    elif data.is_purged:  # the admin has seen the warning
        data.ClearField("purged_at")
        data.purged_by = ""
        return _kept_while_needed(stored, context)
    else:
        _purge_all(stored)
    data.purged_by = context.by
    set_stamp(data.purged_at, context.at_ns)
    return RecordsKept((stored,), context.revision)


def drop_copy(view: View, command: c.DropDeletedCopy, context: CommandContext) -> Decision:
    stored = find_deleted(view, command)
    copy = stored and _own_copy(stored.data.purging, command.folder_id, context)
    if stored is None or copy is None:
        return not_found(f"purged directory {command.folder_id} of volume", command.name)
    stored.data.purging.remove(copy)
    return _kept_while_needed(stored, context)


def is_due(data: DeletedData, revision: int, now_ns: int) -> bool:
    """Whether `expire` has something to do."""
    grace_ns = _WEEK_NS if data.is_purged and data.purging else 0  # for a cell that is missing
    is_inherited = not data.is_purged and epoch_of(data.revision) != epoch_of(revision)
    return is_inherited or now_ns >= nanoseconds(data.expires_at) + grace_ns


def expire(view: View, command: c.ExpireDeletedData, context: CommandContext) -> Decision:
    stored = find_deleted(view, command)
    if stored is None or not is_due(stored.data, context.revision, context.at_ns):
        return conflict(f"set-aside data {command.id} of volume {command.name} has not expired")
    if stored.data.is_purged:
        return RecordRemoved(stored, context.revision)
    if epoch_of(stored.data.revision) != epoch_of(context.revision):
        _start_week(stored.data, context)  # the restored state can lack its undelete
        return RecordsKept((stored,), context.revision)
    _purge_all(stored)
    return _kept_while_needed(stored, context)


def _start_week(data: DeletedData, context: CommandContext) -> None:
    data.revision = context.revision
    set_stamp(data.expires_at, context.at_ns + _WEEK_NS)


def _own_copy(
    copies: Iterable[VolumeFolder], folder_id: str, context: CommandContext
) -> VolumeFolder | None:
    wanted = context.caller_id, folder_id
    return next((each for each in copies if (each.cell_id, each.folder_id) == wanted), None)


def _purge_all(stored: StoredDeletedData) -> None:
    data = stored.data
    data.is_purged = True
    data.purging.extend(data.copies)
    del data.copies[:]
    stored.ClearField("secret_values")
    if data.HasField("database"):
        data.database.ClearField("image")


def _purge_copy(stored: StoredDeletedData, copy: VolumeFolder) -> None:
    """The other cells' copies can still be undeleted, and so can the key of an archive."""
    data = stored.data
    for folder in (each for each in data.volume.folders if each.folder_id == copy.folder_id):
        folder.lost |= folder.cell_id == copy.cell_id
        for replica in [x for x in folder.replication.replicas if x.cell_id == copy.cell_id]:
            folder.replication.replicas.remove(replica)
    data.purging.append(copy)
    data.copies.remove(copy)
    if not data.copies and REPOSITORY_KEY not in stored.secret_values:
        _purge_all(stored)


def _kept_while_needed(stored: StoredDeletedData, context: CommandContext) -> Decision:
    """The record of an early purge remains until its week ends, for the warning."""
    data = stored.data
    if data.is_purged and not (data.purging or data.purged_by):
        return RecordRemoved(stored, context.revision)
    return RecordsKept((stored,), context.revision)


KIND = RecordKind(
    name="deleted_data",
    message=StoredDeletedData,
    key=lambda each: f"{each.data.volume.name}/{each.data.id}",
    key_fields=("name",),
    from_format=FORMAT_8,
    commands={
        "purge_deleted_data": CommandRule(USER, purge, other_roles=(CELL,)),
        "drop_deleted_copy": CommandRule(CELL, drop_copy),
        "expire_deleted_data": CommandRule(BBS, expire),
    },
)
