"""Converts a single server to three members, and replaces the members of lost machines."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from diegod.database_tools import layout
from diegod.database_tools.layout import MEMBERS
from diegod.deploy.caller import Caller
from diegod.deploy.databases.inspection import show_database
from diegod.deploy.databases.member_machines import require_machines
from diegod.deploy.databases.programs import run_in_server
from diegod.deploy.databases.records import (
    StoredDatabase,
    find_database,
    record_operation,
    update_record,
)
from diegod.deploy.databases.server import derive_parts, start_server
from diegod.deploy.databases.trials import schedule_trial
from diegod.deploy.events import StepStarted
from diegod.deploy.waiting.task_result import await_task
from diegod.models.databases.names import trial_name
from diegod.models.databases.servers import tool_command
from diegod.models.definitions.volume_locations import intact_directories
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.replication.directories import is_replicated
from diegod.models.validation.admission import problems
from diegod.security.shared_certificate import shared_certificate
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.databases.repositories import LOCAL
from diegod.v1.backup_pb2 import BackupDestination
from diegod.v1.database_pb2 import Database, DatabaseImage, DatabaseOperation, UpdateDatabaseRequest
from diegod.v1.lrp_pb2 import ControlLrpRequest

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod db --replicas"
_PROTECTED_WITHIN_S = 180


def wants_members(
    engine: ManagedEngine,
    found: StoredDatabase | None,
    replicas: int,
    repository: BackupDestination | None,
) -> bool:
    """Return whether the database has three members after a request. Raises DeployError."""
    if replicas not in (0, 1, MEMBERS):
        why = f"--replicas must be 1 or {MEMBERS}: a failover needs a majority of two in three"
        raise DeployError(Reason.INVALID_REQUEST, why)
    if found and found.has_members and replicas == 1:
        fix = f"To copy it to a single server: {found.command('db restore', '--as', 'NEW')}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{found.name} has {MEMBERS} members. {fix}")
    if replicas != MEMBERS and not (found and found.has_members):
        return False
    if not engine.member_packages:
        fix = "Replicate its volume instead, with diegod volume update --replicas"
        raise DeployError(Reason.INVALID_REQUEST, f"{engine.title} has no --replicas. {fix}")
    has_own = found is not None and layout.REPOSITORY_KEY in found.secret.keys
    if not (repository.address != LOCAL if repository else has_own):
        raise DeployError(
            Reason.INVALID_REQUEST,
            "a replicated database needs --repository with an S3 or SFTP address, because every "
            "member must reach its backups",
        )
    if found and found.volume and is_replicated(found.volume.volume):
        fix = f"First copy it to a plain one: {found.command('db restore', '--as', 'NEW')}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{found.name} has a replicated volume. {fix}")
    return True


def member_memory_mb(engine: ManagedEngine, given_mb: int, usual_mb: int) -> int:
    least_mb = 2 * engine.memory_mb_min + layout.MEMBER_OVERHEAD_MB
    if 0 < given_mb < least_mb:
        why = f"a member needs at least {least_mb} MB of memory, with Patroni and etcd. Raise -m"
        raise DeployError(Reason.INVALID_REQUEST, why)
    return given_mb or max(usual_mb, least_mb)


async def start_members(
    caller: Caller, client: "Client", database: StoredDatabase, image: DatabaseImage, memory_mb: int
) -> StoredDatabase:
    """Create, convert or update the servers. An interrupted call can be repeated."""
    wanted = database.wanted(image, memory_mb)
    wanted.replicas = MEMBERS
    if database.lrp and (database.lrp.instances == 1 or not database.has_members):
        database = await _convert(caller, client, database, wanted)
    await _store_certificate(client, database)
    await client.volumes.update(database.volume_name, replicated_by=database.name, cause=_CAUSE)
    wanted.ClearField("operation")
    database = await start_server(caller, client, database, wanted)
    if not database.require_lrp().stopped:
        await await_protection(caller, client, database)
    return database


async def _convert(
    caller: Caller, client: "Client", database: StoredDatabase, wanted: Database
) -> StoredDatabase:
    """Restart the server as the only member. If that fails, the brain rolls it back."""
    operation = DatabaseOperation(kind=DatabaseOperation.CONVERT, memory_mb=wanted.memory_mb)
    wanted.operation.CopyFrom(operation)
    if found := problems((await derive_parts(client, database, wanted)).server):
        why = f"{database.name} cannot be converted with its changes by lrp update"
        raise DeployError(Reason.INVALID_REQUEST, why, [*map(str, found)])
    await update_record(client, database, UpdateDatabaseRequest(operation=operation))
    try:
        if database.has_members:  # it can still be rolled back
            return await start_server(caller, client, database)
        await _prepare_conversion(caller, client, database, wanted)
        caller.report(StepStarted(f"Restarting {database.name} under Patroni"))
        database = await start_server(caller, client, database, wanted)
    except DomainError:  # the BBS retains the operation if the server is a member
        with suppress(DomainError):
            await record_operation(client, database, DatabaseOperation.NONE)
        raise
    caller.report(StepStarted("Copying it to two standbys. It accepts writes meanwhile"))
    return database


async def _prepare_conversion(
    caller: Caller, client: "Client", database: StoredDatabase, wanted: Database
) -> None:
    caller.report(StepStarted(f"Taking a backup of {database.name}"))
    await run_in_server(client, database, "be converted", tool_command("conversion"))
    caller.report(StepStarted("Verifying the backup with a trial restore"))
    # The trial uses the new image, so the restart does not wait for its download.
    await schedule_trial(client, await derive_parts(client, database, wanted))
    trial = trial_name(database.domain, database.name)
    task = (await client.schedules.dispatch(trial, cause=_CAUSE)).task
    await await_task(caller, client, task, "the trial restore")
    await _store_certificate(client, database)
    mark = ["sh", "-ec", 'touch "$0"; sync -f "$0"', layout.CONVERTING_FILE]
    await run_in_server(client, database, "prepare its conversion", mark)


async def _store_certificate(client: "Client", database: StoredDatabase) -> None:
    secret = (await find_database(client, database.name, database.domain)).secret
    if layout.MEMBER_KEY not in secret.keys:
        hosts = (layout.member_host(database.name, each) for each in range(MEMBERS))
        values = {layout.MEMBER_KEY: shared_certificate(hosts)}
        await client.secrets.set(
            secret.name, values, domain=secret.domain, expected_version=secret.version, cause=_CAUSE
        )


async def await_protection(caller: Caller, client: "Client", database: StoredDatabase) -> None:
    """Wait until the running members could fail over. A large database's backup can take longer."""
    deadline = caller.clock.monotonic() + _PROTECTED_WITHIN_S
    while True:
        summary = await show_database(client, database.name, database.domain)
        is_late = caller.clock.monotonic() > deadline
        has_members = all(each.lag_bytes is not None for each in summary.members)
        if summary.can_fail_over and (summary.restorable or summary.alarms or is_late):
            return
        why = f"{database.name} could not fail over now: {summary.failover_obstacle}"
        if has_members and summary.bbs_needs_cell_ids:
            caller.warn(f"warning: {why}")
            return
        if is_late:
            raise DeployError(Reason.FAILED, f"{why}. See: {database.command('logs')}")
        await asyncio.sleep(1)


async def recover_database(
    caller: Caller, client: "Client", name: str, is_confirmed: Callable[[str], bool]
) -> bool:
    """Give each lost member a new directory. Return False if the user declines."""
    database = await find_database(client, name)
    status, server = database.volume, database.require_lrp().definition
    if status is None or not status.volume.replicated_by:
        fix = f"If its machine is lost: diegod volume recover {database.volume_name}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{name} is a single server. {fix}")
    intact = intact_directories(status)
    lost = [each for each in status.volume.folders if each not in intact]
    cells = " and ".join(each.cell_id for each in lost)
    if lost:
        await _require_survivors(client, database, len(intact), cells)
        own = [each.cell_id for each in intact]
        await require_machines(client, name, server.memory_mb, own, server)
        source = "the primary" if intact else "the repository, without the unarchived commits"
        if not is_confirmed(f"Give up the data of {name} on {cells}, and copy it from {source}?"):
            return False
        await _require_survivors(client, database, len(intact), cells)
    else:
        caller.note(f"no machine of {name} is missing")
    guid = database.require_lrp().process_guid
    if not intact:  # after an interruption, a new and empty directory would count as a survivor
        await record_operation(client, database, DatabaseOperation.RECOVER)
        await client.lrps.control(guid, ControlLrpRequest.STOP, cause=_CAUSE)
    for each in lost:
        await client.volumes.abandon_directory(status.volume.name, each.index, cause=_CAUSE)
    await client.lrps.control(guid, ControlLrpRequest.START, cause=_CAUSE)
    if database.record.operation.kind == DatabaseOperation.RECOVER:  # it may not have stopped
        await record_operation(client, database, DatabaseOperation.NONE)
    await _await_directories(client, database)
    database = await find_database(client, name)
    await await_protection(caller, client, await start_server(caller, client, database))
    return True


async def _require_survivors(
    client: "Client", database: StoredDatabase, count: int, lost_cells: str
) -> None:
    """Require a primary for a new member to copy, and a majority in etcd to admit it."""
    if count == 1 or (count and not (await show_database(client, database.name)).primary_cell_id):
        raise DeployError(
            Reason.RESOURCE_CONFLICT,
            f"{database.name} lacks a primary or a standby, so its last commits can be only on "
            f"{lost_cells}. Wait for the failover, or start a lost machine. To restore the "
            f"archived commits instead: {database.command('db restore', '--as', 'NEW')}",
        )


async def _await_directories(client: "Client", database: StoredDatabase) -> None:
    """Wait until every member has a directory.

    Until then, the instances have the placement errors of their lost directories.
    """
    for _ in range(30):
        if len((await find_database(client, database.name)).cell_ids) == MEMBERS:
            return
        await asyncio.sleep(1)
