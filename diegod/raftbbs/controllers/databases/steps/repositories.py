"""Checks a database's own repository, and stores it in the database's secret."""

from collections.abc import Collection
from contextlib import suppress

from diegod.database_tools import layout
from diegod.models.databases.servers import tool_command
from diegod.models.deploy_errors import DeployError
from diegod.raftbbs.controllers.databases.actions import Steps
from diegod.raftbbs.controllers.databases.steps.capacity import fit_task, listed_tasks
from diegod.raftbbs.controllers.databases.steps.programs import run_in_server, running_server
from diegod.raftbbs.controllers.databases.steps.secrets import drop_secret, set_keys
from diegod.raftbbs.controllers.databases.steps.tasks import desire_task, discard_task, run_task
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.specs.databases.definitions import tool_task
from diegod.specs.databases.repositories import (
    LOCAL,
    failure_hints,
    repository_settings,
    repository_warnings,
)
from diegod.v1.task_pb2 import ListTasksRequest


def check_repository(work: DatabaseWork) -> Steps[None]:
    """Raise DeployError unless a container of the domain can write and read it."""
    repository, database = work.stored.repository, work.database
    if repository.address in ("", LOCAL):
        return
    work.announce(f"Checking the repository {repository.address}")
    rootfs = work.stored.image.rootfs or database.record.image.rootfs
    task = tool_task(work.domain, rootfs, 64, tool_command("pgbackrest"))
    task.secrets.add(name=_check_name(work), path=layout.SECRETS)
    if cell_id := database.parts.cell_id or work.change.cell_id:
        task.placement.preferences.add(constraint=f"cell = {cell_id}")

    def start() -> Steps[None]:
        yield from fit_task(task, "the check")
        values = {layout.REPOSITORY_KEY: repository_settings(repository)}
        values[layout.REPOSITORY_CIPHER_KEY] = b"unused"
        yield from set_keys(work, values, name=_check_name(work))
        yield from desire_task(work, task, f"{_check_name(work)}-")

    try:
        yield from run_task(work, "the check", start)
    except DeployError as error:
        details = [*(error.details or [error.message]), *failure_hints(repository)]
        why = f"cannot use the repository {repository.address}. Nothing was changed"
        raise DeployError(error.reason, why, details) from None
    for warning in repository_warnings(repository):
        work.warn(f"warning: {warning}")


def remove_check(work: DatabaseWork) -> Steps[None]:
    """Remove the task and the secret of a check, also those of a cancelled operation."""
    if work.state.secret(work.domain, name := _check_name(work)):
        for task in (yield from listed_tasks(ListTasksRequest(domain=work.domain))):
            if task.task_guid.startswith(f"{name}-"):
                yield from discard_task(work, task.task_guid)
        yield from drop_secret(work, name)


def _check_name(work: DatabaseWork) -> str:
    return f"{work.database.secret_name}_repository_check"


def store_repository(work: DatabaseWork) -> Steps[None]:
    """Store the repository for the server's next start."""
    yield from remove_check(work)
    if not work.stored.repository.address:
        return
    is_first = work.stored.repository.address != LOCAL and not work.database.has_key(
        layout.REPOSITORY_KEY
    )
    if is_first and running_server(work, work.database):
        with suppress(DeployError):  # otherwise the local archive ends up to 30 s earlier
            yield from run_in_server(work, "archive its WAL", tool_command("wal_queue"))
    if is_first:
        note_new_key(work)
    values = repository_values(work, work.database.parts.secret.keys)
    removed = () if values else (layout.REPOSITORY_KEY, layout.DRILL_REPOSITORY_KEY)
    yield from set_keys(work, values, removed)
    work.stored.secret_version = work.database.parts.secret.version


def repository_values(work: DatabaseWork, keys: Collection[str]) -> dict[str, bytes]:
    """Return the new values of a secret with these keys."""
    if (repository := work.stored.repository).address in ("", LOCAL):
        return {}
    return {layout.REPOSITORY_KEY: repository_settings(repository)} | archive_values(work, keys)


def archive_values(work: DatabaseWork, keys: Collection[str]) -> dict[str, bytes]:
    """Return the directory of a new archive, and an encryption key unless the secret has one."""
    values = {}
    if layout.REPOSITORY_CIPHER_KEY not in keys:
        values[layout.REPOSITORY_CIPHER_KEY] = work.password("cipher 1") + work.password("cipher 2")
    if layout.REPOSITORY_KEY not in keys:
        values[layout.REPOSITORY_DIRECTORY_KEY] = f"{work.name}-{work.password('directory')[-12:]}"
    return {key: value.encode() for key, value in values.items()}


def note_new_key(work: DatabaseWork) -> None:
    work.note(
        f"only the secret {work.database.secret_name} has the repository's encryption key. "
        "To include it in the cluster's backups now: diegod backup now"
    )
