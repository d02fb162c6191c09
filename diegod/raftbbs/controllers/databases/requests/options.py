"""Checks the options that creations, updates and restores share."""

from collections.abc import Mapping
from typing import Any

from diegod.database_tools import layout
from diegod.database_tools.layout import MEMBERS
from diegod.internal.v1.command_pb2 import StartDatabaseOperation
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.models.replication.directories import is_replicated
from diegod.models.validation.database_options import bound_problems
from diegod.raftbbs.api.member_handle import invalid
from diegod.raftbbs.controllers.databases.actions import Steps
from diegod.raftbbs.controllers.databases.steps.capacity import database_cells
from diegod.raftbbs.controllers.databases.steps.repositories import note_new_key, repository_values
from diegod.raftbbs.controllers.databases.work import DatabaseWork, ManagedDatabase
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.specs.databases.configuration import merged_configuration
from diegod.specs.databases.definitions import CONSOLE_KEY
from diegod.specs.databases.descriptions import description_of, description_problems
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.databases.repositories import LOCAL, repository_problems
from diegod.v1.database_pb2 import DatabaseEngineDescription


def accept_options(work: DatabaseWork, request: Any) -> None:
    """Copy a request's options to its operation. Raises DomainError if one is out of range."""
    if problems := [*bound_problems(request.definition)]:
        raise invalid(problems)
    work.change.CopyFrom(request.definition)
    work.change.domain = work.domain
    work.stored.repository.CopyFrom(request.repository)


def accept_plugin(work: DatabaseWork, plugin: DatabaseEngineDescription) -> None:
    if plugin.ByteSize():
        if problems := [*description_problems(plugin)]:
            raise invalid(problems)
        work.stored.plugin.CopyFrom(plugin)


def retain_engine(work: DatabaseWork, engine: ManagedEngine) -> None:
    """Store a plugin that the leader has, because the next leader can lack it."""
    if engine.tools and not work.stored.plugin.name:
        work.stored.plugin.CopyFrom(description_of(engine, work.change.memory_mb))


def validate_repository(work: DatabaseWork, engine: ManagedEngine) -> None:
    if not (repository := work.stored.repository).address:
        return
    if not engine.has_archive:
        why = f"{engine.title} has no repository. For off-site backups: diegod backup setup"
        raise DeployError(Reason.INVALID_REQUEST, why)
    if repository.address != LOCAL and (problems := [*repository_problems(repository)]):
        raise DeployError(Reason.INVALID_REQUEST, "nothing was changed", problems)


def wants_members(
    work: DatabaseWork, engine: ManagedEngine, found: ManagedDatabase, replicas: int
) -> bool:
    """Return whether the database has three members after a request. Raises DeployError."""
    if replicas not in (0, 1, MEMBERS):
        why = f"--replicas must be 1 or {MEMBERS}: a failover needs a majority of two in three"
        raise DeployError(Reason.INVALID_REQUEST, why)
    if found.parts.has_members and replicas == 1:
        fix = f"To copy it to a single server: {found.command('db restore', '--as', 'NEW')}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{found.name} has {MEMBERS} members. {fix}")
    if replicas != MEMBERS and not found.parts.has_members:
        return False
    if not engine.member_packages:
        fix = "Replicate its volume instead, with diegod volume update --replicas"
        raise DeployError(Reason.INVALID_REQUEST, f"{engine.title} has no --replicas. {fix}")
    address = work.stored.repository.address
    if not (address != LOCAL if address else found.has_key(layout.REPOSITORY_KEY)):
        raise DeployError(
            Reason.INVALID_REQUEST,
            "a replicated database needs --repository with an S3 or SFTP address, because every "
            "member must reach its backups",
        )
    if is_replicated(found.volume.volume):
        fix = f"First copy it to a plain one: {found.command('db restore', '--as', 'NEW')}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{found.name} has a replicated volume. {fix}")
    return True


def member_memory_mb(engine: ManagedEngine, given_mb: int, usual_mb: int) -> int:
    least_mb = 2 * engine.memory_mb_min + layout.MEMBER_OVERHEAD_MB
    if 0 < given_mb < least_mb:
        why = f"a member needs at least {least_mb} MB of memory, with Patroni and etcd. Raise -m"
        raise DeployError(Reason.INVALID_REQUEST, why)
    return given_mb or max(usual_mb, least_mb)


def check_new_server(work: DatabaseWork, cell_id: str) -> Steps[None]:
    """Raise DeployError if the domain cannot get a server with this name."""
    if other := lrp_in(work.state, work.domain, work.name):
        fix = "Wait until it is removed" if other.removing else "Choose another name"
        why = f"domain {work.domain} already has an app or LRP named {work.name}. {fix}"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    if not work.database.exists and work.state.secret(work.domain, work.database.secret_name):
        why = f"the secret {work.database.secret_name} belongs to something else"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. Choose another name")
    if not (yield from database_cells(cell_id)):
        raise DeployError(
            Reason.NOT_PLACED,
            f"no cell {cell_id and f'named {one_line(cell_id)} '}can run a database. That needs "
            "the runc or docker backend, and no placement tags. See diegod cell ls",
        )


def add_secret(
    work: DatabaseWork,
    command: StartDatabaseOperation,
    engine: ManagedEngine,
    others: Mapping[str, bytes],
) -> None:
    """Let the command create the database's secret, or replace that of an unfinished restore."""
    values = {engine.data_format: b"1", CONSOLE_KEY: work.password(CONSOLE_KEY).encode()}
    values |= repository_values(work, ()) | {**others}
    secret, present = command.secret, work.database.parts.secret
    secret.domain, secret.name = work.domain, work.database.secret_name
    secret.expected_version, work.stored.is_new = present.version, True
    secret.values.update(values)
    secret.removed_keys.extend(each for each in present.keys if each not in values)
    if layout.REPOSITORY_KEY in values:
        note_new_key(work)


def add_options(work: DatabaseWork, command: StartDatabaseOperation, replicas: int) -> None:
    """Let the record of a database without data show the options that it will have."""
    change, options = work.change, command.options
    merged = merged_configuration(work.database.record, change.settings, change.extensions)
    options.settings.update(merged.settings)
    options.extensions.extend(merged.extensions)
    options.memory_mb, options.size_mb = change.memory_mb, change.size_mb
    options.replicas, options.is_preview = replicas, work.stored.is_preview
