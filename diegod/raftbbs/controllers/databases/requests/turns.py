"""What all requests have in common: their database, their turn, and their command."""

from typing import Any

from diegod.internal.v1.command_pb2 import StartDatabaseOperation
from diegod.models.databases.names import NAME_RULE, is_valid_name
from diegod.models.databases.operations import (
    cancels,
    is_active,
    operation_noun,
    remains_unfinished,
)
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.models.validation import field_rules
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.api.member_handle import invalid
from diegod.raftbbs.api.resources.databases import find_database, revision_of
from diegod.raftbbs.controllers.databases.work import DatabaseWork, ManagedDatabase
from diegod.raftbbs.core.databases.operations import stored_operation
from diegod.status.database_notes import cancel_hint
from diegod.v1.database_pb2 import DatabaseOperation


def subject_of(request: Any) -> tuple[str, str]:
    """Return the domain and the name of the request's database. Raises DomainError."""
    named = getattr(request, "definition", request)
    if problems := [*field_rules.domain("domain", named.domain)]:
        raise invalid(problems)
    require_name(named.name)
    return named.domain or DEFAULT_DOMAIN, named.name


def require_name(name: str) -> None:
    if not is_valid_name(name):
        why = f'"{one_line(name)[:200]}" is not a valid name for a database: {NAME_RULE}'
        raise DeployError(Reason.INVALID_REQUEST, why)


def existing(work: DatabaseWork, name: str = "") -> ManagedDatabase:
    """Return the request's database, or another one. Raises DomainError if there is none."""
    find_database(work.state, work.domain, name or work.name)
    return work.other(name or work.name)


def take_turn(work: DatabaseWork, expected_revision: int = 0) -> StartDatabaseOperation:
    """Raise DeployError unless the operation can start now.

    The result's revisions reject it if the database changes during the remaining checks.
    """
    database, new = work.database, work.operation
    record, old = database.record, database.record.operation
    if expected_revision not in (0, revision := revision_of(record) if database.exists else 0):
        why = f"database {work.name} is at revision {revision}, not {expected_revision}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. Read it again")
    what = f"the {operation_noun(old)} that {old.by} started"
    if is_active(old) and not cancels(new, old, has_members=database.parts.has_members):
        if old.state == DatabaseOperation.RUNNING:
            raise DeployError(Reason.LOCK_COLLISION, f"database {work.name} is busy with {what}")
        why = f"database {work.name} is unchanged, because {what} is stuck: {old.problem}"
        raise DeployError(
            Reason.RESOURCE_CONFLICT, f"{why.rstrip('.')}. To cancel it: {cancel_hint(record)}"
        )
    candidates = [old]
    if is_active(old):
        work.note(f"{what} is cancelled")
        stored = stored_operation(work.state, work.domain, work.name, old.id)
        candidates += [stored.suspended] if stored else []
    for each in (x for x in candidates if remains_unfinished(x, new)):
        work.stored.suspended.CopyFrom(each)
    return StartDatabaseOperation(record_revision=record.revision, replaced_revision=old.revision)


def started(work: DatabaseWork, command: StartDatabaseOperation) -> StartDatabaseOperation:
    command.stored.CopyFrom(work.stored)
    command.DiscardUnknownFields()
    return command
