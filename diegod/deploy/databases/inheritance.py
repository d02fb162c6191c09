"""Decides what a restored database gets from its source, and reports what it lacks."""

from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.database_tools.layout import REPOSITORY_KEY
from diegod.deploy.caller import Caller
from diegod.deploy.databases.configuration import require_member_settings, valid_configuration
from diegod.deploy.databases.creation import DatabaseOptions
from diegod.deploy.databases.member_machines import require_bbs_majority, require_machines
from diegod.deploy.databases.records import StoredDatabase
from diegod.deploy.databases.replication import member_memory_mb, wants_members
from diegod.deploy.databases.server import server_memory_mb
from diegod.models.deploy_errors import DeployError
from diegod.specs.databases.configuration import merged_configuration
from diegod.v1.database_pb2 import DatabaseOperation

if TYPE_CHECKING:
    from diegod.client import Client


async def inherited_options(
    caller: Caller, client: "Client", source: StoredDatabase, options: DatabaseOptions, cell_id: str
) -> DatabaseOptions:
    """Fill in the source's sizes, settings and extensions."""
    record, engine = source.record, source.engine
    configuration = valid_configuration(engine, record, options.settings, options.extensions)
    memory_mb = await _memory_mb(caller, client, source, options.memory_mb, cell_id)
    if memory_mb < record.memory_mb:
        for name in sorted(
            {*configuration.settings} & {*engine.memory_settings} - {*options.settings}
        ):
            value = configuration.settings.pop(name)
            caller.warn(f"the new database has less memory, so it does not get {name}={value}")
    options = options.with_configuration(configuration)
    return replace(options, memory_mb=memory_mb, size_mb=options.size_mb or record.size_mb)


async def _memory_mb(
    caller: Caller, client: "Client", source: StoredDatabase, given_mb: int, cell_id: str
) -> int:
    """Return the new server's memory. The default is the source's, halved until it fits."""
    engine = source.engine
    usual_mb = source.record.memory_mb or engine.memory_mb
    memory_mb = given_mb or usual_mb
    while True:
        try:
            await server_memory_mb(client, engine, memory_mb, cell_id)
            break
        except DeployError:
            if given_mb or memory_mb == engine.memory_mb_min:
                raise
            memory_mb = max(engine.memory_mb_min, memory_mb // 2)
    if not given_mb and memory_mb < usual_mb:
        caller.note(f"the new database gets {memory_mb} MB of memory, because more does not fit")
    return memory_mb


async def prepare_replacement(
    client: "Client",
    source: StoredDatabase,
    new_name: str,
    options: DatabaseOptions,
    operation: DatabaseOperation,
) -> DatabaseOptions:
    """Check that a replacement fits, and add it to the operation. Raises DeployError."""
    operation.is_replacement = True
    if wants_members(source.engine, source, 0, options.repository):
        merged = merged_configuration(source.record, options.settings, ())
        require_member_settings(source.engine, merged.settings)
        memory_mb = member_memory_mb(source.engine, options.memory_mb, source.record.memory_mb)
        try:
            cells = await require_machines(client, new_name, memory_mb, [])
            await require_bbs_majority(client, cells)
        except DeployError as error:
            hint = "For a single server, omit --replacement"
            raise DeployError(error.reason, error.message, [*error.details, hint]) from None
        operation.memory_mb, options = memory_mb, replace(options, memory_mb=memory_mb)
    if REPOSITORY_KEY in source.secret.keys and not options.repository:
        return replace(options, repository_of=source.name)
    return options


def warn_of_lost_protection(
    caller: Caller, source: StoredDatabase, new: StoredDatabase, options: DatabaseOptions
) -> None:
    unlike = f"unlike {source.name}, {new.name}"
    if REPOSITORY_KEY in {*source.secret.keys} - {*new.secret.keys} and not options.repository:
        fix = new.command("db update", "--repository", "ADDRESS")
        caller.warn(f"{unlike} has only a local repository. To change that: {fix}")
    if source.has_members and not new.has_members:
        fix = new.command("db update", "--replicas 3")
        caller.warn(f"{unlike} is a single server. To change that: {fix}")
