"""Checks a request that brings back a deleted database. It then starts like a removed one."""

from diegod.database_tools.layout import MEMBERS
from diegod.internal.v1.command_pb2 import StartDatabaseOperation
from diegod.models.databases.names import volume_name
from diegod.models.definitions.built_images import built_reference
from diegod.models.definitions.deleted_data import newest
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.raftbbs.controllers.databases.actions import Steps
from diegod.raftbbs.controllers.databases.requests import options
from diegod.raftbbs.controllers.databases.requests.turns import require_name, started
from diegod.raftbbs.controllers.databases.steps.plans import NO_STEP
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.raftbbs.core.resources.deleted_data import deleted_of
from diegod.v1.database_pb2 import DatabaseOperation, UndeleteDatabaseRequest
from diegod.v1.volume_pb2 import DeletedData


def checked(work: DatabaseWork, request: UndeleteDatabaseRequest) -> Steps[StartDatabaseOperation]:
    require_name(old_name := request.deleted_name or work.name)
    options.accept_plugin(work, request.plugin)
    stored = {
        each.data.id: each
        for each in deleted_of(work.state, volume_name(work.domain, old_name))
        if (each.data.kind, each.data.volume.domain) == (DeletedData.DATABASE, work.domain)
    }
    deleted = newest((each.data for each in stored.values()), f"database {old_name}", request.id)
    record, change = deleted.database, work.change
    _require_free_name(work, deleted)
    engine = work.engine_of(record)
    yield from options.check_new_server(work, "")

    work.operation.kind = DatabaseOperation.CREATE
    change.name, change.domain, change.engine = work.name, work.domain, engine.name
    change.memory_mb, change.replicas = record.memory_mb, record.replicas
    options.retain_engine(work, engine)
    built = built_reference(record.image.rootfs)
    if built and work.state.imported_image(built.digest):
        work.stored.image.CopyFrom(record.image)
    if folders := deleted.volume.folders:
        change.cell_id = folders[0].cell_id
    if not deleted.copies:  # an empty server must not write to its archive
        work.stored.step = NO_STEP
        why = f"{work.name} has its keys back, but no server, because its files were lost or purged"
        work.warn(f"warning: {why}. See: {work.database.command('db restore', '--help')}")

    command = StartDatabaseOperation(options=record)
    command.options.name = work.name
    secret, undelete = command.secret, command.undelete
    secret.domain, secret.name, secret.expected_version = work.domain, work.database.secret_name, 0
    secret.values.update(stored[deleted.id].secret_values)
    undelete.name, undelete.id, undelete.domain = deleted.volume.name, deleted.id, work.domain
    undelete.new_name = work.database.volume_name
    return started(work, command)


def _require_free_name(work: DatabaseWork, deleted: DeletedData) -> None:
    old_name, has_members = deleted.database.name, deleted.database.replicas == MEMBERS
    if has_members and work.name != old_name:
        why = f"the members of {old_name} have its name in their data, so it cannot get another"
        raise DeployError(Reason.INVALID_REQUEST, f"{why}. Omit --as")
    if work.database.exists:
        fix = "" if has_members else "Choose another name with --as. "
        fix += f"To set the present one aside: {work.database.command('db rm', '--delete-data')}"
        raise DeployError(Reason.RESOURCE_EXISTS, f"database {work.name} already exists. {fix}")
