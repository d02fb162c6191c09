"""Sends the request of each operation, and waits until the cluster has carried it out."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import TYPE_CHECKING, NamedTuple

from diegod.deploy.caller import Caller
from diegod.deploy.databases.bound_apps import bound_names
from diegod.deploy.databases.records import StoredDatabase, find_database, missing_engine
from diegod.deploy.databases.watching import carry_out, require_controller
from diegod.deploy.lookup.workloads import caller_domain, or_none
from diegod.deploy.volumes.undeletion import report_way_back
from diegod.engines.registry import engine_named, engine_of, installed_engines, why_missing
from diegod.models.databases.names import volume_name
from diegod.models.definitions.deleted_data import newest
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.databases.configuration import valid_configuration
from diegod.specs.databases.descriptions import description_of
from diegod.specs.databases.engine import unknown_engine
from diegod.v1 import database_pb2 as api
from diegod.v1.backup_pb2 import BackupDestination

if TYPE_CHECKING:
    from diegod.client import Client

#: A target time within this margin of the present is checked against the server's clock.
_CLOCK_SKEW_S = 300


@dataclass(frozen=True, kw_only=True)
class DatabaseOptions:
    """A database's options. An empty value means the default, or no change."""

    engine: str = ""
    memory_mb: int = 0
    size_mb: int = 0
    cell_id: str = ""
    replicas: int = 0
    #: S3, SFTP, or the address "local".
    repository: BackupDestination | None = field(default=None, repr=False)
    #: They are added to the present ones. An empty value removes a setting.
    settings: Mapping[str, str] = field(default_factory=dict)
    extensions: tuple[str, ...] = ()
    expected_revision: int = 0
    cause: str = ""  # for the audit log. Empty: the `db` command
    declared_by: str = ""  # for a new database: the app whose manifest declares it

    def definition(self, client: "Client", name: str) -> api.DatabaseDefinition:
        return api.DatabaseDefinition(
            name=name,
            domain=caller_domain(client),
            engine=self.engine,
            memory_mb=self.memory_mb,
            size_mb=self.size_mb,
            cell_id=self.cell_id,
            replicas=self.replicas,
            settings=self.settings,
            extensions=self.extensions,
        )


class RestoredDatabase(NamedTuple):
    database: StoredDatabase
    moment: datetime  # it has the transactions that were committed until then


async def create_database(
    caller: Caller, client: "Client", name: str, options: DatabaseOptions
) -> StoredDatabase:
    """Create a database unless it exists, or start a removed one with its data."""
    request = api.CreateDatabaseRequest(
        cause=options.cause or "diegod db create", declared_by=options.declared_by
    )
    return await _define(caller, client, name, options, request)


async def update_database(
    caller: Caller, client: "Client", name: str, options: DatabaseOptions
) -> StoredDatabase:
    """Without options, install the newest packages. The server restarts only if it changes."""
    request = api.ChangeDatabaseRequest(cause=options.cause or "diegod db update")
    return await _define(caller, client, name, options, request)


async def _define(
    caller: Caller,
    client: "Client",
    name: str,
    options: DatabaseOptions,
    request: api.CreateDatabaseRequest | api.ChangeDatabaseRequest,
) -> StoredDatabase:
    await require_controller(client)
    request.definition.CopyFrom(options.definition(client, name))
    request.expected_revision = options.expected_revision
    if options.repository:
        request.repository.CopyFrom(options.repository)
    if plugin := await _plugin(client, name, options):
        request.plugin.CopyFrom(plugin)
        named = engine_named(options.engine) if options.engine else None
        request.definition.engine = named.name if named else ""
    await carry_out(caller, client, name, request)
    return await find_database(client, name)


async def _plugin(
    client: "Client", name: str, options: DatabaseOptions, *, is_copied: bool = False
) -> api.DatabaseEngineDescription | None:
    """Describe an engine that is not built in. Only its plugin can check its settings."""
    engine = engine_named(options.engine) if options.engine else None
    if options.engine and engine is None:
        raise unknown_engine(
            installed_engines(), options.engine, why_missing(options.engine.lower())
        )
    record = await or_none(client.databases.get(name, domain=caller_domain(client)))
    if record and (engine is None or engine.name == record.engine):
        engine = engine_of(record)
        if engine is None:
            raise missing_engine(record)
    if engine is None or not engine.tools:
        return None
    valid_configuration(engine, record or api.Database(), options.settings, options.extensions)
    copied_mb = record.memory_mb if record and is_copied else 0
    return description_of(engine, options.memory_mb or copied_mb)


def moment_text(caller: Caller, moment: datetime) -> str:
    """Format a time in the user's time zone, in a form that `--to` accepts."""
    return moment.astimezone(caller.time_zone).isoformat(" ")


async def restore_database(
    caller: Caller,
    client: "Client",
    name: str,
    new_name: str,
    moment: datetime | None,
    options: DatabaseOptions,
    *,
    is_replacement: bool = False,
) -> RestoredDatabase:
    """Restore to a point in time, by default the latest. A failed restore leaves no new database.

    An engine without an archive uses the newest earlier backup, and by default a new one. A
    replacement gets the replicas of the source, and a new archive in its repository.
    """
    if moment and moment.timestamp() > caller.clock.wall() + _CLOCK_SKEW_S:
        why = f"{moment_text(caller, moment)} is in the future. Check its time zone"
        raise DeployError(Reason.INVALID_REQUEST, why)
    await require_controller(client)
    request = api.RestoreDatabaseRequest(
        cause="diegod db restore",
        plugin=await _plugin(client, name, options, is_copied=True),
        definition=options.definition(client, new_name),
        repository=options.repository,
        source=name,
        is_replacement=is_replacement,
    )
    if moment:
        request.moment.FromDatetime(moment)
    restored = (await carry_out(caller, client, new_name, request)).restored_at.ToDatetime(UTC)
    return RestoredDatabase(await find_database(client, new_name), restored)


async def rotate_passwords(
    caller: Caller, client: "Client", name: str, only: str = "", *, expected_revision: int = 0
) -> None:
    """Replace all passwords, or only those of one app or other workload."""
    await require_controller(client)
    request = api.RotateDatabaseRequest(
        cause="diegod db rotate",
        expected_revision=expected_revision,
        plugin=await _plugin(client, name, DatabaseOptions()),
        domain=caller_domain(client),
        name=name,
        workload=only.removeprefix("lrp:").removeprefix("task:"),
    )
    await carry_out(caller, client, name, request)


async def check_unbound(client: "Client", database: StoredDatabase) -> None:
    """Raise DeployError with the names of the bound workloads, before a user must confirm."""
    if apps := await bound_names(client, database):
        raise DeployError(
            Reason.RESOURCE_CONFLICT,
            f"database {database.name} is bound to {', '.join(apps)}. Unbind each "
            f"first: {database.command('db unbind', apps[0])}",
        )


async def remove_database(
    caller: Caller, client: "Client", name: str, *, delete_data: bool, expected_revision: int = 0
) -> None:
    """Without `delete_data`, the volume and the secret remain, for `create_database`."""
    await require_controller(client)
    request = api.RemoveDatabaseRequest(
        cause="diegod db rm",
        domain=caller_domain(client),
        name=name,
        delete_data=delete_data,
        expected_revision=expected_revision,
    )
    operation = await carry_out(caller, client, name, request)
    if delete_data:
        await report_way_back(caller, client, volume_name(request.domain, name), operation.id)


async def undelete_database(
    caller: Caller, client: "Client", name: str, *, new_name: str = "", deleted_id: int = 0
) -> StoredDatabase:
    """Bring back a deleted database, by default the newest with this name, and start it."""
    await require_controller(client)
    domain, new_name = caller_domain(client), new_name or name
    candidates = (
        each
        for each in await client.volumes.deleted()
        if (each.database.domain, each.database.name) == (domain, name)
    )
    deleted = newest(candidates, f"database {name}", deleted_id)
    if (engine := engine_of(deleted.database)) is None:
        raise missing_engine(deleted.database)
    request = api.UndeleteDatabaseRequest(
        cause="diegod db undelete",
        plugin=description_of(engine, deleted.database.memory_mb) if engine.tools else None,
        domain=domain,
        name=new_name,
        deleted_name=name,
        id=deleted.id,
    )
    await carry_out(caller, client, new_name, request)
    return await find_database(client, new_name)
