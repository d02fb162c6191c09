"""Fills the volume of a new database from a backup of its source, for an engine without an archive.

The files have the source's roles, but each server starts with exactly the roles of its own secret.
"""

from collections.abc import Sequence

from diegod.models.definitions.volume_locations import (
    UNFILLED,
    generation_of,
    intact_directories,
    refill_state,
)
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.timestamps import seconds
from diegod.raftbbs.controllers.databases.actions import Steps, Wait, blocked, call, pages
from diegod.raftbbs.controllers.databases.steps.capacity import capacity_for, database_cells
from diegod.raftbbs.controllers.databases.work import DatabaseWork, ManagedDatabase
from diegod.rpc.methods.resources import VolumeApi
from diegod.specs.capacity import accepts_workloads
from diegod.specs.volume_recovery import newest_before
from diegod.status.valkey_fault import loses_transactions
from diegod.v1 import volume_pb2 as api
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Volume
from diegod.v1.volume_pb2 import VolumeBackup

_LIST_TIMEOUT_S, _BACKUP_TIMEOUT_S = 120.0, 6 * 3600.0


def data_cell(source: ManagedDatabase) -> str:
    """Return the cell that can back up the source now, or ""."""
    intact = intact_directories(source.volume)
    return next((each.cell_id for each in intact if not each.HasField("refill")), "")


def choose_backup(work: DatabaseWork) -> Steps[None]:
    """Choose the backup, and the cell that restores it."""
    if work.engine.has_archive or work.stored.refill.snapshot_id:
        return
    source, given = work.other(work.operation.source), work.change.cell_id
    if not work.operation.HasField("moment") and data_cell(source):
        backup = yield from _new_backup(work, source)
    else:
        backup = yield from _earlier_backup(work, source)
    subject = f"the backup of {source.name} from {_moment(backup)}"
    if given and backup.cell_id not in ("", given):
        why = f"{subject} is on cell {backup.cell_id}, and only that cell can restore it"
        fix = f"Omit --cell, then run: diegod volume move {work.database.volume_name} {given}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. {fix}")
    if not backup.consistent:
        work.warn(f"warning: {subject} is not crash-consistent, so its data can be damaged")
    if (server := source.parts.server) and loses_transactions(server.definition):
        work.warn(f"warning: {work.name} also gets the transactions that {source.name} has lost")
    cell_id = backup.cell_id or given or data_cell(source) or (yield from _any_cell(work))
    refill = work.stored.refill
    refill.snapshot_id, refill.source, refill.cell_id = backup.id, source.volume_name, cell_id
    work.operation.restored_at.FromSeconds(backup.taken_at.seconds)


def _new_backup(work: DatabaseWork, source: ManagedDatabase) -> Steps[VolumeBackup]:
    work.announce(f"Backing up {source.name}")
    yield Wait(pause_s=0)  # it shows the step
    request = api.BackUpVolumeRequest(name=source.volume_name)
    try:
        (backup,) = yield from pages(VolumeApi.BACK_UP, request, _BACKUP_TIMEOUT_S)
    except DomainError as error:
        why = f"cannot back up {source.name}: {error.message}"
        raise DeployError(error.reason, why, ["For its newest backup, add: --to now"]) from None
    return backup


def _earlier_backup(work: DatabaseWork, source: ManagedDatabase) -> Steps[VolumeBackup]:
    request = api.ListVolumeBackupsRequest(name=source.volume_name, with_local=True)
    try:
        replies = yield from pages(VolumeApi.LIST_BACKUPS, request, _LIST_TIMEOUT_S)
    except DomainError as error:
        replies = [api.ListVolumeBackupsReply(problems=[error.message])]
    listed = [backup for each in replies for backup in each.backups]
    problems = [f"some backups are not listed: {x}" for each in replies for x in each.problems]
    backups = own_backups(source.volume.volume, listed, is_complete=not problems)
    moment_s = seconds(work.operation.moment) if work.operation.HasField("moment") else None
    if backup := newest_before(backups, moment_s):
        for each in problems:
            work.warn(f"warning: {each}")
        return backup
    if backups:
        oldest = _moment(min(backups, key=lambda each: each.taken_at.seconds))
        why = f"{source.name} has no backup that is so old. To restore its oldest: --to {oldest}"
    else:
        fix = "To copy its present data, omit --to" if data_cell(source) else ""
        why = f"{source.name} has no backup. {fix or 'See: ' + source.command('db show')}"
    raise DeployError(Reason.RESOURCE_CONFLICT, why, problems)


def own_backups(
    volume: Volume, listed: Sequence[VolumeBackup], *, is_complete: bool
) -> list[VolumeBackup]:
    """Omit the off-site backups of an earlier volume with this name, and of another cluster's.

    An incomplete list gets the newest off-site backup from the volume's record.
    """
    if not volume.folders:
        return []
    folder, newest = volume.folders[0], volume.folders[0].backup

    def is_own(each: VolumeBackup) -> bool:
        is_later = each.taken_at.seconds >= volume.created_at.seconds
        is_replaced = is_later and each.cluster_id == newest.cluster_id
        return bool(each.cell_id) or each.generation == generation_of(folder) or is_replaced

    found = [*filter(is_own, listed)]
    if newest.snapshot_id and not is_complete and all(each.cell_id for each in listed):
        recorded = VolumeBackup(id=newest.snapshot_id, taken_at=newest.taken_at)
        recorded.consistent = not newest.inconsistency
        found.append(recorded)
    return found


def _any_cell(work: DatabaseWork) -> Steps[str]:
    while not (cells := [x for x in (yield from database_cells()) if accepts_workloads(x.cell)]):
        yield blocked(DomainError(Reason.NOT_PLACED, "no available cell can run a database"))
    cell, _ = yield from capacity_for(cells, TaskDefinition(memory_mb=work.change.memory_mb))
    return cell.cell_id


def refill_volume(work: DatabaseWork) -> Steps[None]:
    """Raises DeployError if the cell cannot restore the backup."""
    moment = work.operation.restored_at.ToJsonString()
    work.announce(f"Restoring the backup of {work.operation.source} from {moment}")
    if not work.database.parts.has_data:
        name, refill = work.database.volume_name, work.stored.refill
        yield from call(VolumeApi.RECOVER, api.RecoverVolumeRequest(name=name, refill=refill))
    while work.database.parts.has_data:
        folder = work.database.volume.volume.folders[0]
        if folder.folder_id != UNFILLED:
            return
        refill, why = folder.refill, f"its volume {refill_state(folder)}"
        if refill.cell_id and refill.problem:
            raise DeployError(Reason.FAILED, f"cell {refill.cell_id}: {refill.problem}")
        yield Wait(why) if refill.cell_id else blocked(DomainError(Reason.CELL_MISSING, why))
    raise DeployError(Reason.FAILED, "its volume was removed meanwhile")


def _moment(backup: VolumeBackup) -> str:
    return f"{backup.taken_at.ToDatetime():%Y-%m-%dT%H:%M:%S}Z"
