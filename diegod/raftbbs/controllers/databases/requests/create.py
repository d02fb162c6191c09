"""Checks a request that creates a database, finishes a creation, or starts a removed database."""

import shlex

from diegod.database_tools.layout import MEMBERS, REPOSITORY_KEY, RESTORING_KEY
from diegod.internal.v1.command_pb2 import StartDatabaseOperation
from diegod.models.definitions.volume_locations import intact_directories
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.invisible_characters import in_one_line
from diegod.models.limits import APP_NAME_BYTES_MAX
from diegod.raftbbs.controllers.databases.actions import Steps
from diegod.raftbbs.controllers.databases.requests import options
from diegod.raftbbs.controllers.databases.requests.member_machines import (
    require_bbs_majority,
    require_machines,
)
from diegod.raftbbs.controllers.databases.requests.turns import started, take_turn
from diegod.raftbbs.controllers.databases.steps.capacity import server_memory_mb
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.specs.databases.configuration import require_member_settings, valid_configuration
from diegod.specs.databases.descriptions import described_engine
from diegod.specs.databases.engine import ManagedEngine, engine_among, unknown_engine
from diegod.specs.databases.repositories import LOCAL
from diegod.status.database_notes import finishing_command
from diegod.v1.database_pb2 import CreateDatabaseRequest, DatabaseOperation


def checked(work: DatabaseWork, request: CreateDatabaseRequest) -> Steps[StartDatabaseOperation]:
    work.operation.kind = DatabaseOperation.CREATE
    options.accept_options(work, request)
    options.accept_plugin(work, request.plugin)
    command, found, change = take_turn(work, request.expected_revision), work.database, work.change
    engine, record = _chosen_engine(work), found.record
    options.validate_repository(work, engine)
    merged = valid_configuration(engine, record, change.settings, change.extensions)
    if found.parts.server is None:  # a removed or unfinished database retains its options
        change.memory_mb = change.memory_mb or record.memory_mb
        change.size_mb = change.size_mb or record.size_mb
        change.replicas = change.replicas or record.replicas
    has_members = options.wants_members(work, engine, found, change.replicas)
    if has_members and change.cell_id:
        why = "--cell applies only to a single server. To move a member, use diegod volume move"
        raise DeployError(Reason.INVALID_REQUEST, why)
    if found.has_key(RESTORING_KEY):
        again = finishing_command(record) if record.operation.source else "diegod db restore again"
        fix = f"Run {again}, or: {found.command('db rm', '--delete-data')}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{work.name} is an unfinished restore. {fix}")
    if found.parts.server:
        _check_existing(work)
    elif has_members:
        require_member_settings(engine, merged.settings)
        yield from _check_members(work, engine)
    else:
        yield from _check_single(work, engine)
    if not found.exists:
        options.add_secret(work, command, engine, {})
        command.options.declared_by = in_one_line(request.declared_by, APP_NAME_BYTES_MAX)
    if not (found.parts.server or found.parts.has_data):
        options.add_options(work, command, change.replicas)
    if record.operation.kind == DatabaseOperation.CREATE and record.operation.memory_mb:
        work.stored.suspended.CopyFrom(record.operation)  # the replacement of a replicated database
        work.stored.suspended.kind = DatabaseOperation.CONVERT
    change.engine = engine.name
    options.retain_engine(work, engine)
    return started(work, command)


def _chosen_engine(work: DatabaseWork) -> ManagedEngine:
    plugin, text, found = work.stored.plugin, work.change.engine, work.database
    engines = (lambda: [described_engine(plugin)]) if plugin.name else work.supply.engines
    named = engine_among(engines, text) if text else next(iter(engines()), None)
    if named is None:
        raise unknown_engine(engines(), text)
    if found.exists and text and named.name != found.record.engine:
        title = next((x.title for x in work.supply.engines() if x.name == found.record.engine), "")
        why = f"{work.name} is a {title or found.record.engine} database. Choose another name"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    return work.engine_of(found.record) if found.exists else named


def _check_single(work: DatabaseWork, engine: ManagedEngine) -> Steps[None]:
    change, found = work.change, work.database
    change.cell_id = found.parts.cell_id or change.cell_id or found.record.operation.change.cell_id
    yield from options.check_new_server(work, change.cell_id)
    memory_mb = change.memory_mb or (engine.memory_mb_min if work.stored.is_preview else 0)
    change.memory_mb = yield from server_memory_mb(work, engine, memory_mb, change.cell_id)
    change.replicas = 1
    if found.parts.has_data:
        work.note(f"database {work.name} starts with its retained data")


def _check_members(work: DatabaseWork, engine: ManagedEngine) -> Steps[None]:
    change, found = work.change, work.database
    yield from options.check_new_server(work, "")
    if found.parts.has_data and not found.parts.has_members:
        fix = f"Run {found.command('db create')}, then {found.command('db update', '--replicas 3')}"
        raise DeployError(
            Reason.RESOURCE_CONFLICT, f"{work.name} has a single server's data. {fix}"
        )
    own = [each.cell_id for each in intact_directories(found.volume)]
    change.memory_mb = options.member_memory_mb(engine, change.memory_mb, engine.memory_mb)
    cells = yield from require_machines(work, change.memory_mb, own)
    yield from require_bbs_majority(cells)
    change.replicas, change.cell_id = MEMBERS, cells[0].cell_id  # for the image's architecture


def _check_existing(work: DatabaseWork) -> None:
    """Raise DeployError unless the database runs with the given options."""
    change, found, server = work.change, work.database, work.database.require_server()
    record, exists = found.record, f"database {work.name} already exists"
    for flag, given, present in (
        ("-m", change.memory_mb, record.memory_mb),
        ("--size", change.size_mb, record.size_mb),
        ("--replicas", change.replicas, server.instances),
        ("--cell", change.cell_id, found.parts.cell_id),
    ):
        if given and given != present:
            move = f"diegod volume move {found.volume_name} {given}"
            fix = move if flag == "--cell" else found.command("db update", flag, str(given))
            why = f"{exists}, with {flag} {present}. To change that: {fix}"
            raise DeployError(Reason.RESOURCE_CONFLICT, why)
    flags = [f"--extension={each}" for each in change.extensions if each not in record.extensions]
    settings = sorted(change.settings.items())
    flags += [f"--set={k}={v}" for k, v in settings if record.settings.get(k.lower()) != v]
    if flags:
        fix = found.command("db update", shlex.join(flags))
        why = f"{exists}, with other settings or extensions. To change that: {fix}"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    if server.stopped:
        why = f"{exists}, but is stopped. Run: {found.command('lrp start')}"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    work.note(exists)
    if address := work.stored.repository.address:
        fix = found.command("db update", "--repository", address)
        why = f"the repository of {work.name} was not changed. To change it: {fix}"
        if (address == LOCAL) == found.has_key(REPOSITORY_KEY):
            raise DeployError(Reason.RESOURCE_CONFLICT, why)
        work.warn(why)
        work.stored.ClearField("repository")
