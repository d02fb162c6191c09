"""DatabaseService: reads the records of databases and of their operations.

Does not belong here: the methods that start an operation (`controllers.databases.service`).
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence

from diegod.database_tools.layout import MEMBERS
from diegod.internal.v1.command_pb2 import Command, StoredDatabaseOperation, UpdateDatabase
from diegod.models import limits
from diegod.models.databases.names import NAME_RULE, is_valid_name
from diegod.models.databases.operations import is_active, operation_noun
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.hints.did_you_mean import closest
from diegod.models.hints.printable import one_line
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.api.auth.redaction import without_quoted_secrets
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.raftbbs.core.databases.lookup import database_key
from diegod.raftbbs.core.databases.operations import operation_key
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.status.database_notes import failover_alarms, primary_alarms, stuck_alarms
from diegod.v1 import database_pb2 as api
from diegod.v1.cluster_pb2 import Alarm

_SERVICE = "diegod.v1.DatabaseService"
#: The end of the year 9999. Later times cannot be formatted.
_MOMENT_S_MAX = 253_402_300_799
#: A client tries another member after 3 s.
_AWAIT_CHECKS, _AWAIT_CHECK_S = 40, 0.05


class DatabaseService:
    def __init__(self, handle: MemberHandle, wall: Callable[[], float]) -> None:
        self._handle, self._wall = handle, wall
        handle.member.alarm_sources.append(self._alarms)

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/List": self.list,
            f"{_SERVICE}/Get": self.get,
            f"{_SERVICE}/Await": self.await_operation,
            f"{_SERVICE}/Update": self.update,
        }

    def _alarms(self) -> Sequence[Alarm]:
        if not self._handle.member.leadership.leads:
            return ()
        with self._handle.state() as state:
            now, found = self._wall(), [*state.scan(api.Database)]
            alarms = [alarm for each in found for alarm in missing_primary(state, each, now)]
        alarms += (alarm for each in found for alarm in stuck_alarms(each))
        return alarms + [alarm for each in found for alarm in failover_alarms(each, now)]

    async def list(
        self, request: api.ListDatabasesRequest, caller: Principal
    ) -> api.ListDatabasesReply:
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            found = [
                each for each in state.scan(api.Database) if request.domain in ("", each.domain)
            ]
            for each in found:
                each.revision = revision_of(each)
            return api.ListDatabasesReply(databases=found, revision=state.counters().revision)

    async def get(self, request: api.GetDatabaseRequest, caller: Principal) -> api.GetDatabaseReply:
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            record = find_database(state, request.domain or DEFAULT_DOMAIN, request.name)
            record.revision = revision_of(record)
            return api.GetDatabaseReply(database=record, revision=state.counters().revision)

    async def await_operation(
        self, request: api.AwaitDatabaseRequest, caller: Principal
    ) -> api.DatabaseOperationReply:
        await self._handle.read(stale=False)
        key = operation_key(
            request.domain or DEFAULT_DOMAIN, request.name, request.operation_id or None
        )
        for _ in range(_AWAIT_CHECKS):
            with self._handle.state() as state:
                found = (
                    [*state.scan(StoredDatabaseOperation, key)]
                    if is_valid_name(request.name)
                    else []
                )
            if not found:
                why = f'database "{one_line(request.name)[:200]}" has no such operation'
                raise DomainError(Reason.RESOURCE_NOT_FOUND, why)
            operation = found[-1].operation
            if operation.revision != request.known_revision or not is_active(operation):
                break
            await asyncio.sleep(_AWAIT_CHECK_S)
        return api.DatabaseOperationReply(operation=operation)

    async def update(
        self, request: api.UpdateDatabaseRequest, caller: Principal
    ) -> api.UpdateDatabaseReply:
        """For 0.6 only: its clients carry out operations, and cannot set the newer fields."""
        if problems := [*_problems(request)]:
            raise invalid(problems)
        old = request.operation
        operation = api.DatabaseOperation(
            kind=old.kind,
            source=old.source,
            moment=old.moment if old.HasField("moment") else None,
            memory_mb=old.memory_mb,
            is_replacement=old.is_replacement,
        )
        update = UpdateDatabase(
            domain=request.domain or DEFAULT_DOMAIN,
            name=request.name,
            operation=operation if request.HasField("operation") else None,
            memory_mb=request.memory_mb,
            replicas=request.replicas,
            size_mb=request.size_mb,
            same_packages=request.same_packages,
            configuration=request.configuration if request.HasField("configuration") else None,
        )
        update.DiscardUnknownFields()
        outcome = await self._handle.write(caller, request, Command(update_database=update))
        return api.UpdateDatabaseReply(revision=outcome.revision)


def revision_of(record: api.Database) -> int:
    """A record of 0.6 has no revision until its next change, but 0 means any revision."""
    return max(1, record.revision)


def find_database(state: StateView, domain: str, name: str) -> api.Database:
    """Return a record. Raises DomainError, with the cause if the database's creation has failed."""
    known = {x.name: x for x in state.scan(api.Database, database_key(domain, ""))}
    if name in known:
        return known[name]
    near = closest(name[:200], known)
    hint = f"Did you mean {near}?" if near else "See diegod db ls"
    for last in [*state.scan(StoredDatabaseOperation, operation_key(domain, name[:64]))][-1:]:
        if last.is_undoing:
            problem = without_quoted_secrets(last.operation.problem)  # readers get this error too
            hint = f"Its {operation_noun(last.operation)} has failed: {problem}"
    why = f'database "{one_line(name)[:200]}" not found in domain {domain}'
    raise DomainError(Reason.RESOURCE_NOT_FOUND, f"{why}. {hint}")


def missing_primary(state: StateView, record: api.Database, now: float) -> Iterator[Alarm]:
    for alarm in primary_alarms(record, now):
        if (lrp := lrp_in(state, record.domain, record.name)) and not lrp.stopped:
            yield alarm


def _problems(request: api.UpdateDatabaseRequest) -> Iterator[Problem]:
    operation = request.operation
    if not api.DatabaseOperation.NONE <= operation.kind <= api.DatabaseOperation.ROTATE:
        yield Problem("operation.kind", "is unknown to this method")
    if operation.source and not is_valid_name(operation.source):
        yield Problem("operation.source", f"is not a database's name: {NAME_RULE}")
    if not (0 <= operation.moment.seconds <= _MOMENT_S_MAX and 0 <= operation.moment.nanos < 10**9):
        yield Problem("operation.moment", "must be a time between the years 1970 and 9999")
    if request.replicas not in (0, 1, MEMBERS):
        yield Problem("replicas", f"must be 1 or {MEMBERS}")
    if request.configuration.ByteSize() > limits.DATABASE_CONFIGURATION_BYTES_MAX:
        why = f"must have at most {limits.DATABASE_CONFIGURATION_BYTES_MAX} bytes"
        yield Problem("configuration", why)
    for field, size_mb, size_mb_max in (
        ("memory_mb", request.memory_mb, limits.MEMORY_MB_MAX),
        ("operation.memory_mb", operation.memory_mb, limits.MEMORY_MB_MAX),
        ("size_mb", request.size_mb, limits.DISK_MB_MAX),
    ):
        if size_mb > size_mb_max:
            yield Problem(field, f"must be at most {size_mb_max}")
