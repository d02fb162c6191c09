"""Restores a PostgreSQL database to a point in time, as a new database."""

from dataclasses import replace
from datetime import UTC, datetime
from typing import TYPE_CHECKING, NamedTuple

from diegod.database_tools.layout import MEMBERS, REPOSITORY_KEY, RESTORING_KEY
from diegod.deploy.caller import Caller
from diegod.deploy.checks.capacity import fit_task, image_cells
from diegod.deploy.databases.configuration import warn_of_lost_settings
from diegod.deploy.databases.creation import (
    DatabaseOptions,
    check_new_server,
    claim_database,
    create_database,
    with_recorded,
)
from diegod.deploy.databases.images import engine_image
from diegod.deploy.databases.inheritance import (
    inherited_options,
    prepare_replacement,
    warn_of_lost_protection,
)
from diegod.deploy.databases.programs import is_running, run_in_server
from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.deploy.databases.removal import delete_volume, remove_database
from diegod.deploy.databases.repositories import (
    check_repository,
    validate_repository,
)
from diegod.deploy.databases.server import start_server
from diegod.deploy.databases.trials import remove_restores
from diegod.deploy.databases.updates import update_database
from diegod.deploy.events import StepStarted
from diegod.deploy.lookup.workloads import or_none
from diegod.deploy.waiting.task_result import await_task
from diegod.models.databases.servers import tool_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.models.replication.directories import is_replicated
from diegod.specs.databases.restores import restore_guid, restore_task
from diegod.v1.database_pb2 import DatabaseOperation
from diegod.v1.record_pb2 import Task, Volume

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod db restore"
#: A target time within this margin of the present is checked against the cell's clock.
_CLOCK_SKEW_S = 300


class RestoredDatabase(NamedTuple):
    database: StoredDatabase
    moment: datetime  # it has the transactions that were committed until then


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

    A replacement gets the replicas of the source, and a new archive in its repository.
    """
    source = await find_database(client, name)
    _check_request(caller, source, moment)
    validate_repository(source.engine, options.repository)
    operation = DatabaseOperation(kind=DatabaseOperation.RESTORE, source=name)
    if moment:
        operation.moment.FromDatetime(moment)
    if is_replacement:
        options = await prepare_replacement(client, source, new_name, options, operation)
    new, restored = await _restore(caller, client, source, new_name, options, operation)
    await warn_of_lost_settings(caller, client, source, new)
    if is_replacement and source.has_members:
        members = DatabaseOptions(replicas=MEMBERS, memory_mb=operation.memory_mb)
        new = await update_database(caller, client, new_name, members)
    warn_of_lost_protection(caller, source, new, options)
    return RestoredDatabase(new, restored)


async def _restore(
    caller: Caller,
    client: "Client",
    source: StoredDatabase,
    new_name: str,
    options: DatabaseOptions,
    operation: DatabaseOperation,
) -> RestoredDatabase:
    """Restore as a single server."""
    name, moment = source.name, _target(operation)
    task, earlier = None, await or_none(find_database(client, new_name))
    if earlier:
        # A replacement gets its repository only with a new secret.
        is_usable = REPOSITORY_KEY in earlier.secret.keys or not options.repository_of
        recorded = earlier.record.operation
        is_repeated = is_usable and (recorded.source, _target(recorded)) == (name, moment)
        if is_repeated:
            cell_id = options.cell_id or _volume(earlier).cell_id
            options = replace(with_recorded(options, earlier.record), cell_id=cell_id)
        request = _request(name, moment) if moment and is_usable else None
        task = await _earlier_attempt(caller, client, earlier, request, is_repeated=is_repeated)
        if task and RESTORING_KEY not in earlier.secret.keys:
            new = await create_database(caller, client, new_name, replace(options, repository=None))
            return RestoredDatabase(new, _moment(task.result))
    mounts_source = _mounts_source(source, options.cell_id)
    cell_id = source.cell_id if mounts_source else options.cell_id
    await check_new_server(client, new_name, cell_id)
    options = await inherited_options(caller, client, source, options, cell_id)
    engine = source.engine.with_extensions(options.extensions)
    has_image = mounts_source or (source.has_members and not cell_id)
    if source.lrp and has_image and engine == source.engine:
        image = source.record.image
    else:
        image = await engine_image(caller, client, source.domain, engine, cell_id)
    await check_repository(caller, client, options.repository, image.rootfs, cell_id)
    if task is None and (moment := await _archive_until(caller, client, source, moment)):
        operation.moment.FromDatetime(moment)
    new = await claim_database(caller, client, new_name, engine, options, operation)
    if RESTORING_KEY not in new.secret.keys:
        raise _exists(new)
    if task is None:
        work = restore_task(name, _volume(new), image.rootfs, moment, mounts_source=mounts_source)
        work.annotation = _request(name, moment)
        cells = [x for x in await client.cells.list() if cell_id in ("", x.cell.cell_id)]
        await fit_task(client, image_cells(cells), "the restore", work)
        task = (await client.tasks.desire(work, _CAUSE)).task
    when = moment_text(caller, moment) if moment else "the end of its archive"
    caller.report(StepStarted(f"Restoring {name} to {when}"))
    restored = await _await_restore(caller, client, task, new_name)
    await client.secrets.set(
        new.secret.name, {}, domain=new.domain, removed_keys=[RESTORING_KEY], cause=_CAUSE
    )
    wanted = new.wanted(image, options.memory_mb)
    new = await start_server(caller, client, await find_database(client, new_name), wanted)
    return RestoredDatabase(new, restored)


def _request(source: str, moment: datetime | None) -> str:
    """Return the annotation by which a client of any release recognizes a restore's task."""
    return f"restore of {source} to {moment.astimezone(UTC) if moment else 'its newest state'}"


def _target(operation: DatabaseOperation) -> datetime | None:
    return operation.moment.ToDatetime(UTC) if operation.HasField("moment") else None


def _check_request(caller: Caller, source: StoredDatabase, moment: datetime | None) -> None:
    if not source.engine.has_archive:
        raise DeployError(
            Reason.INVALID_REQUEST,
            f"{source.engine.title} has no recovery to a point in time. To restore a backup of "
            f"its volume: diegod volume restore {source.volume_name}",
        )
    if moment and moment.timestamp() > caller.clock.wall() + _CLOCK_SKEW_S:
        why = f"{moment_text(caller, moment)} is in the future. Check its time zone"
        raise DeployError(Reason.INVALID_REQUEST, why)
    if RESTORING_KEY in source.secret.keys:
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{source.name} is an unfinished restore")


async def _earlier_attempt(
    caller: Caller,
    client: "Client",
    found: StoredDatabase,
    request: str | None,
    *,
    is_repeated: bool,
) -> Task | None:
    """Return the task of the same request, or else remove the unfinished result.

    A repeated restore retains its secret, which can have a repository.
    """
    name = found.name
    task = await or_none(client.tasks.get(restore_guid(_volume(found))))
    is_unfinished = RESTORING_KEY in found.secret.keys and found.lrp is None
    # A database that has a server can have later writes.
    if task and not task.failed and task.definition.annotation == request and not found.lrp:
        return task
    if not is_unfinished and task and task.result:
        when = moment_text(caller, _moment(task.result))
        raise DeployError(
            Reason.RESOURCE_CONFLICT,
            f"database {name} already exists: it was restored to {when}. "
            f"If that command was interrupted, finish it with: {found.command('db create')}. "
            "For another restore, choose another name",
        )
    if not is_unfinished:
        raise _exists(found)
    if is_repeated:
        await remove_restores(client, found)
        await delete_volume(caller, client, found)
    else:
        caller.note(f"discarding the unfinished restore {name}")
        await remove_database(caller, client, found, delete_data=True)
    return None


def _exists(found: StoredDatabase) -> DeployError:
    return DeployError(
        Reason.RESOURCE_CONFLICT,
        f"database {found.name} already exists, and a restore always creates a new one. "
        f"Choose another name for --as, or see: {found.command('db show')}",
    )


def _mounts_source(source: StoredDatabase, cell_id: str) -> bool:
    """Whether the source's volume can be mounted. If not, the source needs its own repository."""
    volume = _volume(source)
    if source.has_members:
        return False
    if not source.volume or not volume.folders or volume.removing:
        obstacle = "has no data"
    elif is_replicated(volume):
        fix = source.command("db update", "--repository", "ADDRESS")
        obstacle = f"is replicated, so a restore cannot mount it. For later restores, run: {fix}"
    elif source.volume.absent_cells or volume.folders[0].HasField("refill"):
        obstacle = f"is unavailable. If its machine is lost: diegod volume recover {volume.name}"
    elif cell_id not in ("", source.cell_id):
        obstacle = f"is on cell {source.cell_id}. Omit --cell"
    else:
        return True
    if REPOSITORY_KEY in source.secret.keys:
        return False
    why = f"the repository of {source.name} is in its volume, which {obstacle}"
    raise DeployError(Reason.RESOURCE_CONFLICT, why)


async def _archive_until(
    caller: Caller, client: "Client", source: StoredDatabase, moment: datetime | None
) -> datetime | None:
    """Let a running source archive its newest commits. Return the moment to restore."""
    if not await is_running(client, source):
        return moment
    if source.has_members:  # the restore would regard the copy's timeline as a failover
        await run_in_server(client, source, "be restored", tool_command("takeover"))
    try:
        now = await run_in_server(client, source, "archive its WAL", tool_command("wal_queue"))
    except DomainError as error:
        if moment is None:
            hint = f"Add --to with a time that {source.command('db show')} lists"
            raise DeployError(error.reason, str(error), [hint]) from None
        caller.warn(str(error))
        return moment
    if moment and moment > _moment(now):
        why = f"{moment_text(caller, moment)} is in the future: the server's time is"
        raise DeployError(Reason.INVALID_REQUEST, f"{why} {moment_text(caller, _moment(now))}")
    return moment or _moment(now)


async def _await_restore(caller: Caller, client: "Client", task: Task, name: str) -> datetime:
    try:
        result = (await await_task(caller, client, task, "the restore")).result
    except DeployError as error:
        found = await or_none(find_database(client, name))
        if found and restore_guid(_volume(found)) == task.task_guid:
            await remove_database(caller, client, found, delete_data=True)
        why = f"{name} was not created: {error.message}"
        raise DeployError(error.reason, why, error.details) from None
    for line in result.splitlines()[1:]:
        caller.warn(f"warning: {one_line(line)}")
    return _moment(result)


def _volume(database: StoredDatabase) -> Volume:
    return database.volume.volume if database.volume else Volume()


def _moment(output: str) -> datetime:
    """Parse the first line of a tool's output or result, which has seconds since 1970."""
    return datetime.fromtimestamp(float(output.partition("\n")[0]), UTC)
