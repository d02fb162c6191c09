"""Changes the files and the record of a copy from one role to another.

The caller has stopped the old role. Each change can be repeated after a crash. Data is deleted only
if the current primary has all of it; any other data is set aside.
"""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import structlog

from diegod.cellruntime.volumes.replication.history import (
    History,
    SnapshotId,
    descends_from,
    history_of,
    history_until,
)
from diegod.cellruntime.volumes.replication.interfaces import (
    DirectoryView,
    ReplicationParts,
)
from diegod.cellruntime.volumes.replication.record import CopyRecord
from diegod.internal.v1.volume_replication_pb2 import ReadHistoryRequest
from diegod.models.errors import DomainError, Reason
from diegod.models.replication.promotion import has_survived
from diegod.rpc.methods.internal import VolumeReplicaApi
from diegod.v1.record_pb2 import VolumeReplica

_ID_CHARACTERS = 8
_ROLLBACK = "rollback-"
_HISTORY_TIMEOUT_S = 3.0

_log = structlog.get_logger("volumes")


async def become_primary(
    parts: ReplicationParts,
    record: CopyRecord,
    view: DirectoryView,
    source: SnapshotId | Path,
) -> CopyRecord:
    """Make this copy the primary.

    `source` is a replica's snapshot, or the location of a plain directory.
    """
    storage, state = parts.pool.storage(record.folder_id), view.folder.replication
    await _remove_live(parts, record, view)
    await storage.retain_only([source] if isinstance(source, SnapshotId) else [])
    await storage.create_live(source)
    complete = (each.cell_id for each in state.replicas if each.state != VolumeReplica.COPYING)
    generation = state.generation if state.active else state.generation + 1
    if isinstance(source, SnapshotId):
        record = replace(record, history=record.history or history_until(source))
    else:
        record = replace(record, history=history_until(SnapshotId(generation, 0)), overhead_mb=0)
    record = replace(
        record,
        primary=parts.cell_id,
        generation=generation,
        promotable={each: view.addresses.get(each, "") for each in complete},
        snapshot=None,
        snapshot_at=0.0,
    )
    await storage.save(record)
    _log.info("volume.primary_started", volume=record.volume, generation=record.generation)
    return record


async def leave_generation(
    parts: ReplicationParts, record: CopyRecord, view: DirectoryView
) -> CopyRecord:
    """Return a record without a role, with the snapshot from which a replica can continue."""
    storage, snapshot = parts.pool.storage(record.folder_id), record.snapshot
    await _remove_live(parts, record, view)
    snapshots = (await storage.contents()).snapshots
    if record.primary == parts.cell_id:
        snapshot = _common_snapshot(view, snapshots)
    elif snapshot is None or snapshot not in snapshots:
        snapshot = None
    elif not has_survived(view.folder, *snapshot):
        await _set_aside(parts, record, view, snapshot)
        snapshot = None
    return replace(record, primary="", promotable={}, snapshot=snapshot)


async def set_aside_unless_inherited(
    parts: ReplicationParts, record: CopyRecord, history: History
) -> None:
    """Call this with the primary's history before a replica's snapshot is replaced or deleted."""
    if record.snapshot is not None and not descends_from(history, record.snapshot):
        is_rollback = record.snapshot > history[0][0]
        await _rename(parts, record, record.snapshot, _ROLLBACK if is_rollback else "")
        record.snapshot = None


async def read_history(parts: ReplicationParts, view: DirectoryView) -> History:
    """Query the primary. Raises DomainError."""
    address = view.addresses.get(view.folder.cell_id)
    if address is None:
        raise DomainError(Reason.CELL_MISSING, f"cell {view.folder.cell_id} was removed")
    request = ReadHistoryRequest(folder_id=view.folder.folder_id)
    read = VolumeReplicaApi.READ_HISTORY
    return history_of(await parts.dialer.call(address, read, request, _HISTORY_TIMEOUT_S))


async def _remove_live(parts: ReplicationParts, record: CopyRecord, view: DirectoryView) -> None:
    storage = parts.pool.storage(record.folder_id)
    contents = await storage.contents()
    if not contents.has_live:
        return
    await parts.fence.release(record.folder_id)
    common = _common_snapshot(view, contents.snapshots)
    if contents.has_data and (common is None or await storage.is_changed_since(common)):
        await _set_aside(parts, record, view, None)
    await storage.delete()


def _common_snapshot(view: DirectoryView, snapshots: Sequence[SnapshotId]) -> SnapshotId | None:
    """Return the newest snapshot that a later generation has started from."""
    ancestors = {SnapshotId.of(each) for each in view.folder.replication.ancestors}
    return max((each for each in snapshots if each in ancestors), default=None)


async def _set_aside(
    parts: ReplicationParts, record: CopyRecord, view: DirectoryView, snapshot: SnapshotId | None
) -> None:
    is_restored = any(each.copied_from == record.folder_id for each in view.volume.folders)
    if not is_restored:  # `volume restore` replaces the data on purpose
        await _rename(parts, record, snapshot)


async def _rename(
    parts: ReplicationParts, record: CopyRecord, snapshot: SnapshotId | None, label: str = ""
) -> None:
    generation = snapshot.generation if snapshot else record.generation
    set_aside_id = f"{generation}-{label}{parts.ids.new_id()[-_ID_CHARACTERS:]}"
    await parts.pool.storage(record.folder_id).set_aside(snapshot, set_aside_id)
    _log.warning("volume.data_set_aside", volume=record.volume, id=set_aside_id)


def generation_of_set_aside(set_aside_id: str) -> int:
    return int(set_aside_id.partition("-")[0])


def is_from_rollback(set_aside_id: str) -> bool:
    return set_aside_id.partition("-")[2].startswith(_ROLLBACK)
