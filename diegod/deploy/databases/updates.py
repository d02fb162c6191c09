"""Changes a database's sizes and settings, or installs the newest packages of its major version."""

from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.databases.configuration import (
    check_settings,
    finish_configuration,
    require_member_settings,
    valid_configuration,
)
from diegod.deploy.databases.creation import DatabaseOptions
from diegod.deploy.databases.images import engine_image
from diegod.deploy.databases.inspection import show_database
from diegod.deploy.databases.member_machines import (
    reject_single_machine_volumes,
    require_bbs_majority,
    require_machines,
)
from diegod.deploy.databases.records import (
    StoredDatabase,
    find_database,
    record_operation,
    update_record,
)
from diegod.deploy.databases.replication import member_memory_mb, start_members, wants_members
from diegod.deploy.databases.repositories import (
    check_repository,
    store_repository,
    validate_repository,
)
from diegod.deploy.databases.server import server_memory_mb, start_server
from diegod.models.definitions.features import DATABASE_MEMBER_TAG
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.databases.tool_bundle import TOOLS_VERSION
from diegod.v1.database_pb2 import DatabaseImage, DatabaseOperation, UpdateDatabaseRequest

if TYPE_CHECKING:
    from diegod.client import Client


async def update_database(
    caller: Caller, client: "Client", name: str, options: DatabaseOptions
) -> StoredDatabase:
    """Without options, install the newest packages. The server restarts only if it changes."""
    database = await find_database(client, name)
    record, engine = database.record, database.engine
    database.require_lrp()
    configuration = valid_configuration(engine, record, options.settings, options.extensions)
    if has_members := wants_members(engine, database, options.replicas, options.repository):
        new_settings = options.settings if database.has_members else configuration.settings
        require_member_settings(engine, new_settings)
        memory_mb = member_memory_mb(engine, options.memory_mb, record.memory_mb)
        await _require_member_machines(client, database, memory_mb)
    else:
        memory_mb = await _checked_memory_mb(client, database, options.memory_mb)
    validate_repository(engine, options.repository)
    if options.settings or options.memory_mb:
        await check_settings(client, database, configuration.settings, memory_mb)
    await check_repository(
        caller, client, options.repository, record.image.rootfs, database.cell_id
    )
    image = await _next_image(caller, client, database, options)

    database = await _store_other_parts(caller, client, database, options)
    database = database.configured(configuration)
    if not database.has_members:
        single_mb = record.memory_mb if has_members else memory_mb  # it can avoid a restart
        database = await start_server(caller, client, database, database.wanted(image, single_mb))
    if has_members:
        if DATABASE_MEMBER_TAG not in database.require_lrp().definition.metric_tags:
            engine = database.engine.for_members()
            image = await engine_image(caller, client, database.domain, engine, database.cell_id)
        database = await start_members(caller, client, database, image, memory_mb)
    if options.settings or options.extensions:
        await finish_configuration(client, database)
    return database


async def _store_other_parts(
    caller: Caller, client: "Client", database: StoredDatabase, options: DatabaseOptions
) -> StoredDatabase:
    """Update the record, the volume and the secret."""
    if options.replicas == 1 and database.record.operation.kind == DatabaseOperation.CONVERT:
        await record_operation(client, database, DatabaseOperation.NONE)
    if options.size_mb:
        await client.volumes.update(
            database.volume_name, size_mb=options.size_mb, cause="diegod db update"
        )
    if database.record.tools_version < TOOLS_VERSION:
        caller.note(f"{database.name} gets version {TOOLS_VERSION} of diegod's database tools")
    if options.repository:
        database = await store_repository(caller, client, database, options.repository)
        # The server reads its secret at its start, and a changed variable restarts it.
        variables = database.require_lrp().definition.environment_variables
        variables["DATABASE_SECRET_VERSION"] = str(database.secret.version)
    return database


async def _next_image(
    caller: Caller, client: "Client", database: StoredDatabase, options: DatabaseOptions
) -> DatabaseImage:
    engine = database.engine.with_extensions(options.extensions)
    needs_packages = engine != database.engine
    engine = engine.for_members() if database.has_members else engine
    if needs_packages:  # an earlier build could have older packages than the server
        return await engine_image(
            caller, client, database.domain, engine, database.cell_id, fresh=True
        )
    if options == DatabaseOptions():
        return await _newest_image(caller, client, database, engine)
    return database.record.image


async def _require_member_machines(
    client: "Client", database: StoredDatabase, memory_mb: int
) -> None:
    own, server = [*database.cell_ids.values()], database.require_lrp().definition
    cells = await require_machines(client, database.name, memory_mb, own, server)
    if not database.has_members:
        reject_single_machine_volumes(database, [x.volume for x in await client.volumes.list()])
        await require_bbs_majority(client, cells)


async def _checked_memory_mb(client: "Client", database: StoredDatabase, given_mb: int) -> int:
    """Return a single server's new memory. Raises DeployError if that is too much or too little."""
    name, engine, present_mb = database.name, database.engine, database.record.memory_mb
    if not given_mb:
        return present_mb
    await server_memory_mb(client, engine, given_mb, database.cell_id, present_mb)
    if engine.data_mb_max and given_mb < present_mb:
        await _check_data_fits(client, name, given_mb, engine.data_mb_max(given_mb))
    return given_mb


async def _newest_image(
    caller: Caller, client: "Client", database: StoredDatabase, engine: ManagedEngine
) -> DatabaseImage:
    """Return a new build, or the present image if it has the same packages."""
    name, image = database.name, database.record.image
    newest = await engine_image(
        caller, client, database.domain, engine, database.cell_id, fresh=True
    )
    if newest.packages != image.packages:
        caller.note(f"{name} gets the newest packages of {engine.title} {newest.version}")
        return newest
    caller.note(f"{name} already has the newest packages of {engine.title} {image.version}")
    await update_record(client, database, UpdateDatabaseRequest(same_packages=newest))
    return image


async def _check_data_fits(client: "Client", name: str, memory_mb: int, limit_mb: int) -> None:
    data_mb = ((await show_database(client, name)).data_bytes or 0) >> 20
    if data_mb >= limit_mb:
        why = f"{name} has {data_mb} MB of data, but -m {memory_mb} allows {limit_mb}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why} MB. Delete keys first, or raise -m")
