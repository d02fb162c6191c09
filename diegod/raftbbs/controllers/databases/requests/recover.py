"""Checks a request that replaces the data of lost machines, or cancels a stuck operation."""

from diegod.internal.v1.command_pb2 import StartDatabaseOperation
from diegod.models.definitions.volume_locations import intact_directories, lost_directories
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.raftbbs.controllers.databases.actions import Steps
from diegod.raftbbs.controllers.databases.requests.member_machines import require_machines
from diegod.raftbbs.controllers.databases.requests.turns import existing, started, take_turn
from diegod.raftbbs.controllers.databases.steps import recovery, refills
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.status.replicas import check_newer_replicas
from diegod.v1.database_pb2 import DatabaseOperation, RecoverDatabaseRequest
from diegod.v1.record_pb2 import Cell, VolumeFolder


def checked(
    work: DatabaseWork, request: RecoverDatabaseRequest
) -> Steps[StartDatabaseOperation | None]:
    found, work.operation.kind = existing(work), DatabaseOperation.RECOVER
    old, lost = found.record.operation, lost_directories(found.volume)
    if (old.kind, old.state) == (DatabaseOperation.RECOVER, DatabaseOperation.RUNNING):
        work.operation.id = old.id
        return None
    command, cell_ids = take_turn(work, request.expected_revision), [x.cell_id for x in lost]
    if others := sorted({*cell_ids} - {*request.lost_cell_ids}):
        why = f"{work.name} has lost its data on {' and '.join(others)}, which was not confirmed"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. Repeat the request")
    has_members = bool(found.volume.volume.replicated_by)
    if lost and has_members:
        recovery.require_survivors(work)
        server, own = found.require_server().definition, intact_directories(found.volume)
        yield from require_machines(work, server.memory_mb, [x.cell_id for x in own], server)
    elif lost:
        yield from _require_backup(work, lost[0])
    elif old.state == DatabaseOperation.STUCK:  # its cause could also block a wait for the server
        work.stored.step = recovery.report_result.__name__
    elif not (has_members or old.kind):
        why = f"database {work.name} is not lost: its data is on {found.parts.cell_id or 'no cell'}"
        fix = "To restore an earlier moment, use diegod db restore"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. {fix}")
    work.stored.lost_cell_ids[:] = cell_ids
    return started(work, command)


def _require_backup(work: DatabaseWork, folder: VolumeFolder) -> Steps[None]:
    def is_present(cell_id: str) -> bool:
        cell = work.state.cell(cell_id)
        return cell is not None and cell.state == Cell.PRESENT

    if not refills.is_being_restored(work, folder):
        check_newer_replicas(work.database.volume.volume, folder, is_present)
        yield from refills.backup_source(work, folder)
