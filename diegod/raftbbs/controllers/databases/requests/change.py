"""Checks a request that changes a database's options, or installs its newest packages."""

from diegod.database_tools.layout import MEMBERS
from diegod.internal.v1.command_pb2 import StartDatabaseOperation
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.validation.admission import problems
from diegod.raftbbs.controllers.databases.actions import Steps
from diegod.raftbbs.controllers.databases.requests import member_machines, options
from diegod.raftbbs.controllers.databases.requests.turns import existing, started, take_turn
from diegod.raftbbs.controllers.databases.steps.capacity import server_memory_mb
from diegod.raftbbs.controllers.databases.steps.servers import wanted_parts
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.specs.databases.configuration import require_member_settings, valid_configuration
from diegod.specs.databases.engine import ManagedEngine
from diegod.v1.database_pb2 import ChangeDatabaseRequest, DatabaseDefinition, DatabaseOperation


def checked(work: DatabaseWork, request: ChangeDatabaseRequest) -> Steps[StartDatabaseOperation]:
    options.accept_options(work, request)
    options.accept_plugin(work, request.plugin)
    found, change, stored = existing(work), work.change, work.stored
    record, server = found.record, found.parts.server
    is_replicated = found.parts.has_members and server and server.instances == MEMBERS
    converts = not is_replicated and (change.replicas == MEMBERS or found.parts.has_members)
    work.operation.kind = DatabaseOperation.CONVERT if converts else DatabaseOperation.UPDATE
    command, engine = take_turn(work, request.expected_revision), work.engine_of(record)
    found.require_server()
    if change.engine.lower() not in ("", engine.name, *engine.other_names):
        why = f"{work.name} is a {engine.title} database, and its engine cannot change"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    if change.cell_id not in ("", found.parts.cell_id):
        fix = f"To move its data: diegod volume move {found.volume_name} {change.cell_id}"
        why = f"{work.name} is on cell {found.parts.cell_id}. {fix}"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    change.engine = change.cell_id = ""
    unchanged = DatabaseDefinition(domain=work.domain, name=work.name)
    stored.is_patch = change == unchanged and not stored.repository.address
    merged = valid_configuration(engine, record, change.settings, change.extensions)
    if options.wants_members(work, engine, found, change.replicas):
        require_member_settings(
            engine, change.settings if found.parts.has_members else merged.settings
        )
        yield from _check_members(work, engine, converts=converts)
    elif change.memory_mb:
        cell_id = found.parts.cell_id
        yield from server_memory_mb(work, engine, change.memory_mb, cell_id, record.memory_mb)
    options.validate_repository(work, engine)
    options.retain_engine(work, engine)
    return started(work, command)


def _check_members(work: DatabaseWork, engine: ManagedEngine, *, converts: bool) -> Steps[None]:
    found, change = work.database, work.change
    server, own = (
        found.require_server().definition,
        [x.cell_id for x in found.volume.volume.folders],
    )
    memory_mb = options.member_memory_mb(engine, change.memory_mb, found.record.memory_mb)
    if memory_mb != found.record.memory_mb:
        change.memory_mb = memory_mb
    if converts:
        change.replicas, work.operation.memory_mb = MEMBERS, memory_mb
    cells = yield from member_machines.require_machines(work, memory_mb, own, server)
    if not found.parts.has_members:
        member_machines.reject_single_machine_volumes(found, work.state.volume)
        yield from member_machines.require_bbs_majority(cells)
    if converts and (invalid := problems(wanted_parts(work, MEMBERS).server)):
        why = f"{work.name} cannot be converted with its changes by lrp update"
        raise DeployError(Reason.INVALID_REQUEST, why, [*map(str, invalid)])
