"""Creates a database: its secret and record, its volume and its server. Steps can be repeated."""

import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from diegod.database_tools.layout import MEMBERS, REPOSITORY_KEY, RESTORING_KEY
from diegod.deploy.caller import Caller
from diegod.deploy.checks.capacity import image_cells
from diegod.deploy.checks.cluster_support import supported_format
from diegod.deploy.databases.configuration import require_member_settings, valid_configuration
from diegod.deploy.databases.images import engine_image
from diegod.deploy.databases.member_machines import require_bbs_majority, require_machines
from diegod.deploy.databases.records import (
    StoredDatabase,
    find_database,
    record_operation,
    update_record,
)
from diegod.deploy.databases.replication import (
    await_protection,
    member_memory_mb,
    start_members,
    wants_members,
)
from diegod.deploy.databases.repositories import (
    archive_values,
    check_repository,
    note_new_key,
    repository_values,
    store_repository,
    validate_repository,
)
from diegod.deploy.databases.server import server_memory_mb, start_server
from diegod.deploy.lookup.workloads import caller_domain, or_none
from diegod.engines.builtin import DEFAULT_ENGINE
from diegod.engines.registry import engine_named, installed_engines, why_missing
from diegod.models.databases.names import NAME_RULE, is_valid_name, secret_name
from diegod.models.definitions.volume_locations import intact_directories
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.specs.databases.definitions import CONSOLE_KEY
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.databases.parts import database_parts
from diegod.specs.databases.repositories import LOCAL
from diegod.status.database_notes import finishing_command
from diegod.v1.backup_pb2 import BackupDestination
from diegod.v1.database_pb2 import (
    Database,
    DatabaseConfiguration,
    DatabaseOperation,
    UpdateDatabaseRequest,
)
from diegod.world import RandomIds

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod db create"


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
    #: For a new database: another one, in whose repository it gets a new archive.
    repository_of: str = ""
    #: They are added to the present ones. An empty value removes a setting.
    settings: Mapping[str, str] = field(default_factory=dict)
    extensions: tuple[str, ...] = ()
    is_preview: bool = False

    def with_configuration(self, configuration: DatabaseConfiguration) -> "DatabaseOptions":
        settings, extensions = dict(configuration.settings), (*configuration.extensions,)
        return replace(self, settings=settings, extensions=extensions)


def new_password() -> str:
    """Return 122 random bits, in a form that needs no quoting in a URL."""
    return RandomIds().new_id()


async def create_database(
    caller: Caller, client: "Client", name: str, options: DatabaseOptions
) -> StoredDatabase:
    """Create a database, finish an interrupted creation, or start a removed one with its data."""
    found = await or_none(find_database(client, name))
    engine = _chosen_engine(options.engine, found)
    validate_repository(engine, options.repository)
    record = found.record if found else Database()
    configuration = valid_configuration(engine, record, options.settings, options.extensions)
    engine = engine.with_extensions(configuration.extensions)
    if not (found and found.lrp):
        options = options.with_configuration(configuration)
    if found and found.lrp is None:
        options = with_recorded(options, found.record)
    has_members = wants_members(engine, found, options.replicas, options.repository)
    if has_members and options.cell_id:
        why = "--cell applies only to a single server. To move a member, use diegod volume move"
        raise DeployError(Reason.INVALID_REQUEST, why)
    if found and RESTORING_KEY in found.secret.keys:
        again = finishing_command(found.record) if found.record.operation.source else ""
        discard = found.command("db rm", "--delete-data")
        fix = f"Run {again or 'diegod db restore again'}, or: {discard}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{name} is an unfinished restore. {fix}")
    if found and found.lrp:
        _check_unchanged(found, options)
        if found.record.operation.kind in (DatabaseOperation.REMOVE, DatabaseOperation.DELETE):
            await record_operation(client, found, DatabaseOperation.NONE)
        if found.lrp.stopped:
            why = f"database {name} already exists, but is stopped"
            raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. Run: {found.command('lrp start')}")
        caller.note(f"database {name} already exists")
        if options.repository:
            fix = found.command("db update", "--repository", options.repository.address)
            why = f"the repository of {name} was not changed. To change it: {fix}"
            if (options.repository.address == LOCAL) == (REPOSITORY_KEY in found.secret.keys):
                raise DeployError(Reason.RESOURCE_CONFLICT, why)
            caller.warn(why)
        found = await start_server(caller, client, found)
        if has_members:
            await await_protection(caller, client, found)
        return found
    if has_members:
        return await _create_members(caller, client, name, engine, found, options)
    cell_id = (found.cell_id if found else "") or options.cell_id
    await check_new_server(client, name, cell_id)
    memory_mb = options.memory_mb or (engine.memory_mb_min if options.is_preview else 0)
    memory_mb = await server_memory_mb(client, engine, memory_mb, cell_id)
    if found and found.volume and found.volume.volume.folders:
        caller.note(f"database {name} starts with its retained data")
    image = await engine_image(caller, client, caller_domain(client), engine, cell_id)
    await check_repository(caller, client, options.repository, image.rootfs, cell_id)
    options = replace(options, memory_mb=memory_mb, replicas=1)
    database = await claim_database(caller, client, name, engine, options)
    wanted = database.wanted(image, memory_mb)
    wanted.replicas, wanted.is_preview = 1, options.is_preview
    return await start_server(caller, client, database, wanted)


def with_recorded(options: DatabaseOptions, record: Database) -> DatabaseOptions:
    """Fill in the omitted options of a removed or unfinished database."""
    return replace(
        options,
        memory_mb=options.memory_mb or record.memory_mb,
        size_mb=options.size_mb or record.size_mb,
        replicas=options.replicas or record.replicas,
    )


async def _create_members(
    caller: Caller,
    client: "Client",
    name: str,
    engine: ManagedEngine,
    found: StoredDatabase | None,
    options: DatabaseOptions,
) -> StoredDatabase:
    require_member_settings(engine, options.settings)
    await check_new_server(client, name, "")
    if found and found.cell_ids and not found.has_members:
        fix = f"Run {found.command('db create')}, then {found.command('db update', '--replicas 3')}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{name} has a single server's data. {fix}")
    own = [x.cell_id for x in intact_directories(found.volume)] if found and found.volume else []
    memory_mb = member_memory_mb(engine, options.memory_mb, engine.memory_mb)
    cells = await require_machines(client, name, memory_mb, own)
    await require_bbs_majority(client, cells)
    domain, cell_id = caller_domain(client), cells[0].cell_id
    image = await engine_image(caller, client, domain, engine.for_members(), cell_id)
    await check_repository(caller, client, options.repository, image.rootfs, cell_id)
    options = replace(options, memory_mb=memory_mb, replicas=MEMBERS)
    database = await claim_database(caller, client, name, engine, options)
    return await start_members(caller, client, database, image, memory_mb)


async def check_new_server(client: "Client", name: str, cell_id: str) -> None:
    """Raise DeployError if the caller's domain cannot get a server with this name."""
    if not is_valid_name(name):
        why = f'"{one_line(name)}" is not a valid name for a database: {NAME_RULE}'
        raise DeployError(Reason.INVALID_REQUEST, why)
    await supported_format(client)
    domain = caller_domain(client)
    if other := await or_none(client.lrps.get(name, in_domain=domain)):
        fix = "Wait until it is removed" if other.desired_lrp.removing else "Choose another name"
        why = f"domain {domain} already has an app or LRP named {name}. {fix}"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    cells = [each.cell.cell_id for each in image_cells(await client.cells.list())]
    if not cells or cell_id not in ("", *cells):
        raise DeployError(
            Reason.NOT_PLACED,
            f"no cell {cell_id and f'named {one_line(cell_id)} '}can run a database. That needs "
            "the runc or docker backend, and no placement tags. See diegod cell ls",
        )


async def claim_database(
    caller: Caller,
    client: "Client",
    name: str,
    engine: ManagedEngine,
    options: DatabaseOptions,
    restore: DatabaseOperation | None = None,
) -> StoredDatabase:
    """Create the secret, the record and the volume, unless they exist.

    They have all options, so that any client can finish the creation or the `restore`.
    """
    is_new = await _create_secret(caller, client, name, engine, options, restore)
    found = await or_none(find_database(client, name))
    if found is None or found.record.data_format != engine.data_format:
        why = f"the secret {secret_name(name)} belongs to something else. Choose another name"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    if restore and RESTORING_KEY not in found.secret.keys:
        return found
    if not is_new:
        await store_repository(caller, client, found, options.repository)
    configuration = DatabaseConfiguration(settings=options.settings, extensions=options.extensions)
    if restore or not found.parts.has_data:
        intent = UpdateDatabaseRequest(
            operation=restore or DatabaseOperation(kind=DatabaseOperation.CREATE),
            memory_mb=options.memory_mb,
            size_mb=options.size_mb,
            replicas=options.replicas,
            configuration=configuration,
        )
        await update_record(client, found, intent)
    if not found.parts.has_volume:
        found.record.size_mb = options.size_mb
        volume = database_parts(found.record, engine).volume
        await client.volumes.create(
            volume.name, volume.size_mb, cell_id=options.cell_id, domain=volume.domain, cause=_CAUSE
        )
    return (await find_database(client, name)).configured(configuration)


async def _create_secret(
    caller: Caller,
    client: "Client",
    name: str,
    engine: ManagedEngine,
    options: DatabaseOptions,
    restore: DatabaseOperation | None,
) -> bool:
    """Return False if the secret already exists."""
    domain, secret = caller_domain(client), secret_name(name)
    values = {engine.data_format: b"1", CONSOLE_KEY: new_password().encode()}
    values |= repository_values(name, (), options.repository)
    values |= {RESTORING_KEY: b"1"} if restore else {}
    source = options.repository_of and secret_name(options.repository_of)
    values |= archive_values(name, ()) if source else {}
    try:
        await client.secrets.set(
            secret,
            values,
            domain=domain,
            expected_version=0,
            copied_from=source,
            copied_keys=[REPOSITORY_KEY] if source else (),
            cause=_CAUSE,
        )
    except DomainError as error:
        if error.reason is not Reason.RESOURCE_CONFLICT:
            raise
        return False
    if source or REPOSITORY_KEY in values:
        note_new_key(caller, secret)
    return True


def _chosen_engine(text: str, found: StoredDatabase | None) -> ManagedEngine:
    if not text:
        return found.engine if found else DEFAULT_ENGINE
    if (engine := engine_named(text)) is None:
        names = ", ".join(dict.fromkeys(each.name for each in installed_engines()))
        raise DeployError(
            Reason.INVALID_REQUEST,
            f'unknown engine "{one_line(text)}": use one of {names}. Run another engine or '
            "version from its image, with diegod lrp run",
            [why_missing(text.lower())],
        )
    if found and found.engine.name != engine.name:
        why = f"{found.name} is a {found.engine.title} database. Choose another name"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    return found.engine if found else engine


def _check_unchanged(found: StoredDatabase, options: DatabaseOptions) -> None:
    size_mb = found.volume.volume.size_mb if found.volume else 0
    for flag, given, present in (
        ("-m", options.memory_mb, found.require_lrp().definition.memory_mb),
        ("--size", options.size_mb, size_mb),
        ("--replicas", options.replicas, found.require_lrp().instances),
        ("--cell", options.cell_id, found.cell_id),
    ):
        if given and given != present:
            move = f"diegod volume move {found.volume_name} {given}"
            fix = move if flag == "--cell" else found.command("db update", flag, str(given))
            why = f"database {found.name} already exists, with {flag} {present}"
            raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. To change that: {fix}")
    record = found.record
    flags = [f"--extension={each}" for each in options.extensions if each not in record.extensions]
    flags += [
        f"--set={k}={v}" for k, v in options.settings.items() if record.settings.get(k.lower()) != v
    ]
    if flags:
        why = f"database {found.name} already exists, with other settings or extensions"
        fix = found.command("db update", shlex.join(flags))
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. To change that: {fix}")
