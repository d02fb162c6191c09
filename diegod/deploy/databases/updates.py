"""Changes a database's sizes, or installs the newest packages of its major version."""

from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.databases.creation import DatabaseOptions
from diegod.deploy.databases.images import EngineImage, engine_image
from diegod.deploy.databases.inspection import show_database
from diegod.deploy.databases.member_machines import require_bbs_majority, require_machines
from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.deploy.databases.replication import member_memory_mb, start_members, wants_members
from diegod.deploy.databases.repositories import (
    check_repository,
    store_repository,
    validate_repository,
)
from diegod.deploy.databases.server import server_memory_mb, start_server
from diegod.deploy.errors import DeployError
from diegod.models.definitions.features import DATABASE_MEMBER_TAG
from diegod.models.errors import Reason
from diegod.specs.databases.tool_bundle import TOOLS_VERSION, tools_version

if TYPE_CHECKING:
    from diegod.client import Client


async def update_database(
    caller: Caller, client: "Client", name: str, options: DatabaseOptions
) -> StoredDatabase:
    """Without options, install the newest packages. The server restarts only if it changes."""
    database = await find_database(client, name)
    server, engine = database.require_lrp().definition, database.engine
    image, memory_mb = EngineImage.of(server), server.memory_mb
    if has_members := wants_members(engine, database, options.replicas, options.repository):
        engine, memory_mb = (
            engine.for_members(),
            member_memory_mb(engine, options.memory_mb, memory_mb),
        )
        own = [*database.cell_ids.values()]
        cells = await require_machines(client, name, memory_mb, own, server.memory_mb)
        if not database.has_members:
            await require_bbs_majority(client, cells)
    elif options.memory_mb:
        memory_mb = await server_memory_mb(
            client, engine, options.memory_mb, database.cell_id, memory_mb
        )
    if engine.data_mb_max and memory_mb < server.memory_mb:
        await _check_data_fits(client, name, memory_mb, engine.data_mb_max(memory_mb))
    validate_repository(engine, options.repository)
    await check_repository(caller, client, options.repository, image.rootfs, database.cell_id)
    if options.size_mb:
        await client.volumes.update(
            database.volume_name, size_mb=options.size_mb, cause="diegod db update"
        )
    if options == DatabaseOptions():
        newest = await engine_image(
            caller, client, database.domain, engine, database.cell_id, fresh=True
        )
        if newest.packages == image.packages:
            caller.note(f"{name} already has the newest packages of {engine.title} {image.version}")
        else:
            caller.note(f"{name} gets the newest packages of {engine.title} {newest.version}")
            image = newest
    if tools_version(server) < TOOLS_VERSION:
        caller.note(f"{name} gets version {TOOLS_VERSION} of diegod's database tools")
    if options.repository:
        database = await store_repository(caller, client, database, options.repository)
        # The server reads its secret at its start, and a changed variable restarts it.
        variables = database.require_lrp().definition.environment_variables
        variables["DATABASE_SECRET_VERSION"] = str(database.secret.version)
    if not database.has_members:
        single_mb = server.memory_mb if has_members else memory_mb  # it can avoid a restart
        database = await start_server(caller, client, database, image, single_mb)
    if not has_members:
        return database
    if DATABASE_MEMBER_TAG not in server.metric_tags:
        image = await engine_image(caller, client, database.domain, engine, database.cell_id)
    return await start_members(caller, client, database, image, memory_mb)


async def _check_data_fits(client: "Client", name: str, memory_mb: int, limit_mb: int) -> None:
    data_mb = ((await show_database(client, name)).data_bytes or 0) >> 20
    if data_mb >= limit_mb:
        why = f"{name} has {data_mb} MB of data, but -m {memory_mb} allows {limit_mb}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why} MB. Delete keys first, or raise -m")
