"""Checks the requests that have no options: rotations, removals and leases."""

from diegod.database_tools.layout import INTERIM_MARK
from diegod.internal.v1.command_pb2 import StartDatabaseOperation
from diegod.models.databases.moves import unfinished_move_text
from diegod.models.databases.operations import LEASED, is_active
from diegod.models.databases.records import not_running, require_roles_tools
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.raftbbs.api.workloads.binding_checks import moves_in
from diegod.raftbbs.controllers.databases.actions import Steps
from diegod.raftbbs.controllers.databases.requests import options
from diegod.raftbbs.controllers.databases.requests.turns import (
    existing,
    require_name,
    started,
    take_turn,
)
from diegod.raftbbs.controllers.databases.steps import removal
from diegod.raftbbs.controllers.databases.steps.programs import running_server
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.raftbbs.core.databases.lookup import database_key
from diegod.specs.databases.credentials import binding_keys, possible_bindings
from diegod.specs.databases.definitions import CONSOLE_KEY
from diegod.status.database_notes import cancel_hint
from diegod.v1 import database_pb2 as api
from diegod.v1.database_pb2 import DatabaseOperation

_Checked = Steps[StartDatabaseOperation | None]


def checked_rotation(work: DatabaseWork, request: api.RotateDatabaseRequest) -> _Checked:
    options.accept_plugin(work, request.plugin)
    found, only = existing(work), request.workload
    work.operation.kind, work.operation.workload = DatabaseOperation.ROTATE, only
    command, server = take_turn(work, request.expected_revision), found.require_server()
    options.retain_engine(work, work.engine)
    require_roles_tools(found.record, "db rotate")
    if only:
        keys = [x.key for x in possible_bindings(work.name, only) if found.has_key(x.key)]
    else:
        bound = binding_keys(found.parts.secret.keys)
        keys = [CONSOLE_KEY, *sorted(each for each in bound if INTERIM_MARK not in each)]
    if not keys:
        why = f'"{one_line(only)[:200]}" is not bound to {work.name}'
        raise DeployError(Reason.RESOURCE_NOT_FOUND, f"{why}. See: {found.command('db show')}")
    can_start = found.parts.has_members or is_active(found.record.operation)
    if server.stopped or not (can_start or running_server(work, found)):
        raise not_running(found.record, server)
    work.stored.keys[:] = keys
    yield from ()
    return started(work, command)


def checked_removal(work: DatabaseWork, request: api.RemoveDatabaseRequest) -> _Checked:
    operation, active = work.operation, existing(work).record.operation
    operation.kind = DatabaseOperation.DELETE if request.delete_data else DatabaseOperation.REMOVE
    if is_active(active) and active.kind == operation.kind:
        operation.id = active.id
        return None
    yield from removal.require_unbound(work)
    for source, target in moves_in(work.state, work.domain).items():
        if target == work.name:
            why = unfinished_move_text(work.domain, source, target)
            raise DeployError(Reason.RESOURCE_CONFLICT, f"{target} is not removed, because {why}")
    if request.delete_data:
        _await_restores(work)
    return started(work, take_turn(work, request.expected_revision))


def _await_restores(work: DatabaseWork) -> None:
    """A restore needs the archive of its source, and the key."""
    for each in work.state.scan(api.Database, database_key(work.domain, "")):
        restore = each.operation
        is_own = (restore.kind, restore.source) == (DatabaseOperation.RESTORE, work.name)
        if is_own and is_active(restore) and not each.has_server:
            is_stuck = restore.state == DatabaseOperation.STUCK
            why = f"{restore.by} is restoring {work.name} as {each.name}"
            why += f", which is stuck. To cancel that: {cancel_hint(each)}" if is_stuck else ""
            raise DeployError(Reason.RESOURCE_CONFLICT if is_stuck else Reason.LOCK_COLLISION, why)


def checked_lease(work: DatabaseWork, request: api.LeaseDatabaseRequest) -> _Checked:
    operation, found = work.operation, existing(work)
    if request.kind not in LEASED:
        raise DeployError(Reason.INVALID_REQUEST, "kind must be MOVE or IMPORT")
    operation.kind, operation.step = request.kind, f"Importing a dump into {work.name}"
    if request.kind == DatabaseOperation.MOVE:
        names = operation.source, operation.target = request.source, request.target
        if work.name not in names or request.source == request.target:
            why = "name must be either the source or the target of the move"
            raise DeployError(Reason.INVALID_REQUEST, why)
        for each in names:
            require_name(each)
            existing(work, each)
        operation.step = f"Moving the bindings of {request.source} to {request.target}"
    command = take_turn(work)
    if work.name != operation.source:
        found.require_server()
    yield from ()
    return started(work, command)
