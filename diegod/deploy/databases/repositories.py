"""Checks a database's own repository, and stores it in the database's secret."""

from collections.abc import Collection
from contextlib import suppress
from typing import TYPE_CHECKING

from diegod.database_tools import layout
from diegod.deploy.caller import Caller
from diegod.deploy.checks.capacity import fit_task, image_cells
from diegod.deploy.databases.programs import discard_task, run_in_server
from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.deploy.events import StepStarted
from diegod.deploy.lookup.workloads import caller_domain
from diegod.deploy.waiting.task_result import await_task
from diegod.models.databases.servers import tool_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.specs.databases.definitions import tool_task
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.databases.repositories import (
    LOCAL,
    failure_hints,
    repository_problems,
    repository_settings,
    repository_warnings,
)
from diegod.v1.backup_pb2 import BackupDestination
from diegod.world import RandomIds

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod db --repository"
_CHECK_PREFIX = "db-repository-check-"


def validate_repository(engine: ManagedEngine, repository: BackupDestination | None) -> None:
    if repository is None:
        return
    if not engine.has_archive:
        why = f"{engine.title} has no repository. Volume backups protect it: diegod backup setup"
        raise DeployError(Reason.INVALID_REQUEST, why)
    if repository.address != LOCAL and (problems := [*repository_problems(repository)]):
        raise DeployError(Reason.INVALID_REQUEST, "nothing was changed", problems)


async def check_repository(
    caller: Caller,
    client: "Client",
    repository: BackupDestination | None,
    rootfs: str,
    cell_id: str,
) -> None:
    """Raise DeployError unless a container of the caller's domain can write and read it."""
    if repository is None or repository.address == LOCAL:
        return
    caller.report(StepStarted(f"Checking the repository {repository.address}"))
    domain, name = caller_domain(client), _CHECK_PREFIX + client.tasks.new_guid()[-8:]
    for left in await client.secrets.list(domain=domain):  # left by a killed client
        if left.name.startswith(_CHECK_PREFIX) and left.since.seconds < caller.clock.wall() - 3600:
            await _remove_check(client, domain, left.name)
    task = tool_task(domain, rootfs, 64, tool_command("pgbackrest"))
    task.task_guid = name
    task.secrets.add(name=name, path=layout.SECRETS)
    if cell_id:
        task.placement.preferences.add(constraint=f"cell = {cell_id}")
    await fit_task(client, image_cells(await client.cells.list()), "the check", task)
    values = {
        layout.REPOSITORY_KEY: repository_settings(repository),
        layout.REPOSITORY_CIPHER_KEY: b"unused",
    }
    await client.secrets.set(name, values, domain=domain, cause=_CAUSE)
    try:
        started = (await client.tasks.desire(task, _CAUSE)).task
        await await_task(caller, client, started, "the check", continues=False)
    except DeployError as error:
        details = [*(error.details or [error.message]), *failure_hints(repository)]
        why = f"cannot use the repository {repository.address}. Nothing was changed"
        raise DeployError(error.reason, why, details) from None
    finally:
        await _remove_check(client, domain, name)
    for warning in repository_warnings(repository):
        caller.warn(f"warning: {warning}")


async def _remove_check(client: "Client", domain: str, name: str) -> None:
    await discard_task(client, name)
    await client.secrets.remove(name, domain=domain, cause=_CAUSE)


async def store_repository(
    caller: Caller, client: "Client", database: StoredDatabase, repository: BackupDestination | None
) -> StoredDatabase:
    """Store the repository for the server's next start."""
    if repository is None:
        return database
    secret = (await find_database(client, database.name, database.domain)).secret
    has_own = layout.REPOSITORY_KEY in secret.keys
    values = repository_values(database.name, secret.keys, repository)
    if values and not has_own:
        with suppress(DomainError):  # otherwise the local archive ends up to 30 s earlier
            await run_in_server(client, database, "archive its WAL", tool_command("wal_queue"))
        note_new_key(caller, secret.name)
    if values or has_own:
        await client.secrets.set(
            secret.name,
            values,
            domain=secret.domain,
            removed_keys=() if values else [layout.REPOSITORY_KEY],
            expected_version=secret.version,
            cause=_CAUSE,
        )
    return await find_database(client, database.name, database.domain)


def repository_values(
    name: str, keys: Collection[str], repository: BackupDestination | None
) -> dict[str, bytes]:
    """Return the new values of a secret with these keys."""
    if repository is None or repository.address == LOCAL:
        return {}
    return {layout.REPOSITORY_KEY: repository_settings(repository)} | archive_values(name, keys)


def archive_values(name: str, keys: Collection[str]) -> dict[str, bytes]:
    """Return the directory of a new archive, and an encryption key unless the secret has one."""
    values = {}
    if layout.REPOSITORY_CIPHER_KEY not in keys:
        key = RandomIds().new_id() + RandomIds().new_id()
        values[layout.REPOSITORY_CIPHER_KEY] = key.encode()
    if layout.REPOSITORY_KEY not in keys:
        values[layout.REPOSITORY_DIRECTORY_KEY] = f"{name}-{RandomIds().new_id()[-12:]}".encode()
    return values


def note_new_key(caller: Caller, secret: str) -> None:
    caller.note(
        f"only the secret {secret} has the repository's encryption key. "
        "To include it in the cluster's backups now: diegod backup now"
    )
