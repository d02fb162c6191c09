"""Checks a request for a restore, and decides what the new database gets from its source."""

from diegod.database_tools.layout import MEMBERS, REPOSITORY_KEY, RESTORING_KEY
from diegod.internal.v1.command_pb2 import StartDatabaseOperation
from diegod.models.databases.operations import is_active, operation_noun
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.raftbbs.controllers.databases.actions import Steps
from diegod.raftbbs.controllers.databases.requests import options
from diegod.raftbbs.controllers.databases.requests.member_machines import (
    require_bbs_majority,
    require_machines,
)
from diegod.raftbbs.controllers.databases.requests.turns import (
    existing,
    require_name,
    started,
    take_turn,
)
from diegod.raftbbs.controllers.databases.steps import backup_restores, restores
from diegod.raftbbs.controllers.databases.steps.capacity import server_memory_mb
from diegod.raftbbs.controllers.databases.steps.repositories import archive_values
from diegod.raftbbs.controllers.databases.work import DatabaseWork, ManagedDatabase
from diegod.specs.databases.configuration import require_member_settings, valid_configuration
from diegod.specs.databases.engine import ManagedEngine
from diegod.v1.database_pb2 import DatabaseOperation, RestoreDatabaseRequest

#: A target time within this margin of the present is checked against the server's clock.
_CLOCK_SKEW_S = 300


def checked(
    work: DatabaseWork, request: RestoreDatabaseRequest
) -> Steps[StartDatabaseOperation | None]:
    require_name(request.source)
    options.accept_options(work, request)
    options.accept_plugin(work, request.plugin)
    source, operation, change = existing(work, request.source), work.operation, work.change
    operation.kind, operation.source = DatabaseOperation.RESTORE, source.name
    operation.is_replacement = request.is_replacement
    if request.HasField("moment"):
        operation.moment.CopyFrom(request.moment)
    engine = _check_source(work, source)
    earlier = work.database.record
    if is_active(earlier.operation):
        operation.id = _attached(work, earlier.operation)
        return None
    command = take_turn(work)
    copies_repository = request.is_replacement and not request.repository.address
    copies_repository &= source.has_key(REPOSITORY_KEY)
    is_repeated = work.database.exists and _is_repeated(work, copies_repository)
    if is_repeated:
        change.memory_mb = change.memory_mb or earlier.memory_mb
        change.size_mb = change.size_mb or earlier.size_mb
        change.cell_id = change.cell_id or work.database.volume.volume.cell_id
    if engine.has_archive:
        cell_id = restores.restore_cell(source, change.cell_id)
    else:
        cell_id = change.cell_id or backup_restores.data_cell(source)
    yield from options.check_new_server(work, cell_id)
    if change.replicas not in (0, 1):
        why = "a restore gets the replicas of its source, if it is a replacement. Omit replicas"
        raise DeployError(Reason.INVALID_REQUEST, why)
    if request.is_replacement and options.wants_members(work, engine, source, 0):
        yield from _check_members(work, engine, source)
    yield from _inherit(work, engine, source, cell_id)
    options.retain_engine(work, engine)
    if not is_repeated:
        values = {RESTORING_KEY: b"1"}
        if copies_repository:
            values[REPOSITORY_KEY] = work.secret_values(source.secret_name)[REPOSITORY_KEY]
            values |= archive_values(work, ())
        options.add_secret(work, command, engine, values)
    options.add_options(work, command, 1)
    command.options.ClearField("settings")
    command.options.settings.update(change.settings)
    return started(work, command)


def _check_source(work: DatabaseWork, source: ManagedDatabase) -> ManagedEngine:
    engine, moment = work.engine_of(source.record), work.operation.moment
    if not (engine.has_archive or source.parts.has_data):
        why = f"database {source.name} has no data. See: {source.command('db show')}"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    if not (0 <= moment.seconds <= work.now + _CLOCK_SKEW_S and 0 <= moment.nanos < 10**9):
        why = "the moment is in the future, or before 1970. Check its time zone"
        raise DeployError(Reason.INVALID_REQUEST, why)
    if source.has_key(RESTORING_KEY):
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{source.name} is an unfinished restore")
    options.validate_repository(work, engine)
    return engine


def _attached(work: DatabaseWork, active: DatabaseOperation) -> int:
    """Return the ID of the active operation, if it is the requested restore."""
    new = work.operation
    is_same = (active.kind, active.source, active.is_replacement) == (
        new.kind,
        new.source,
        new.is_replacement,
    )
    is_newest = not new.HasField("moment") and active.moment.seconds >= active.since.seconds
    if is_same and (is_newest or active.moment == new.moment):
        return active.id
    noun = operation_noun(active)
    why = f"database {work.name} already exists, and {active.by} has started its {noun}"
    fix = f"Choose another name for --as, or see: {work.database.command('db show')}"
    raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. {fix}")


def _is_repeated(work: DatabaseWork, copies_repository: bool) -> bool:
    """Whether an unfinished restore retains its secret. Raises DeployError if it is none."""
    found, new = work.database, work.operation
    # A replacement gets its repository only with a new secret.
    is_usable = found.has_key(REPOSITORY_KEY) or not copies_repository
    if not found.parts.server and is_usable and restores.has_usable_task(work):
        return True
    is_alike = found.record.data_format == work.other(new.source).record.data_format
    if found.parts.server or not (found.has_key(RESTORING_KEY) and is_alike):
        if (task := restores.restore_of(work)) and task.result:
            raise DeployError(
                Reason.RESOURCE_CONFLICT,
                f"database {work.name} already exists: it was restored to "
                f"{restores.restored_moment(task.result)}. If it has no server, start it with: "
                f"{found.command('db create')}. For another restore, choose another name",
            )
        raise DeployError(
            Reason.RESOURCE_CONFLICT,
            f"database {work.name} already exists, and a restore always creates a new one. "
            f"Choose another name for --as, or see: {found.command('db show')}",
        )
    old = found.record.operation
    if is_usable and (old.source, restores.target_of(old)) == (new.source, restores.target_of(new)):
        return True
    work.note(f"discarding the unfinished restore {work.name}")
    return False


def _check_members(
    work: DatabaseWork, engine: ManagedEngine, source: ManagedDatabase
) -> Steps[None]:
    change = work.change
    merged = valid_configuration(engine, source.record, change.settings, ())
    require_member_settings(engine, merged.settings)
    memory_mb = options.member_memory_mb(engine, change.memory_mb, source.record.memory_mb)
    try:
        yield from require_bbs_majority((yield from require_machines(work, memory_mb)))
    except DeployError as error:
        hint = "For a single server, omit --replacement"
        raise DeployError(error.reason, error.message, [*error.details, hint]) from None
    change.replicas, change.memory_mb, work.operation.memory_mb = MEMBERS, memory_mb, memory_mb


def _inherit(
    work: DatabaseWork, engine: ManagedEngine, source: ManagedDatabase, cell_id: str
) -> Steps[None]:
    """Fill in the source's options. Its memory is halved until it fits, unless it has the data."""
    record, change, given_mb = source.record, work.change, work.change.memory_mb
    merged = valid_configuration(engine, record, change.settings, change.extensions)
    memory_mb = usual_mb = given_mb or record.memory_mb or engine.memory_mb
    while True:
        try:
            yield from server_memory_mb(work, engine, memory_mb, cell_id)
            break
        except DeployError as error:
            if given_mb or memory_mb == engine.memory_mb_min:
                raise
            if engine.data_mb_max:
                hint = "If less memory is enough for the restored data, add -m"
                raise DeployError(error.reason, error.message, [*error.details, hint]) from None
            memory_mb = max(engine.memory_mb_min, memory_mb // 2)
    if memory_mb < usual_mb:
        work.note(f"the new database gets {memory_mb} MB of memory, because more does not fit")
    inherited = {*merged.settings} & {*engine.memory_settings} - {*change.settings}
    for name in sorted(inherited) if memory_mb < record.memory_mb else ():
        value = merged.settings.pop(name)
        work.warn(f"the new database has less memory, so it does not get {name}={value}")
    change.settings.clear()
    change.settings.update(merged.settings)
    change.extensions[:] = merged.extensions
    change.engine, change.memory_mb = engine.name, memory_mb
    change.size_mb = change.size_mb or record.size_mb
