"""DatabaseService: lists the records of databases, and stores their operations."""

from collections.abc import Callable, Iterator, Sequence

from diegod.database_tools.layout import MEMBERS
from diegod.internal.v1.command_pb2 import Command, UpdateDatabase
from diegod.models import limits
from diegod.models.databases.names import NAME_RULE, is_valid_name
from diegod.models.errors import Problem
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.status.database_notes import failover_alarms, primary_alarms
from diegod.v1 import database_pb2 as api
from diegod.v1.cluster_pb2 import Alarm

_SERVICE = "diegod.v1.DatabaseService"
#: The end of the year 9999. Later times cannot be formatted.
_MOMENT_S_MAX = 253_402_300_799


class DatabaseService:
    def __init__(self, handle: MemberHandle, wall: Callable[[], float]) -> None:
        self._handle, self._wall = handle, wall
        handle.member.alarm_sources.append(self._alarms)

    def handlers(self) -> Handlers:
        return {f"{_SERVICE}/List": self.list, f"{_SERVICE}/Update": self.update}

    def _alarms(self) -> Sequence[Alarm]:
        if not self._handle.member.leadership.leads:
            return ()
        with self._handle.state() as state:
            now, found = self._wall(), [*state.scan(api.Database)]
            alarms = [alarm for each in found for alarm in missing_primary(state, each, now)]
        return alarms + [alarm for each in found for alarm in failover_alarms(each, now)]

    async def list(
        self, request: api.ListDatabasesRequest, caller: Principal
    ) -> api.ListDatabasesReply:
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            found = [
                each for each in state.scan(api.Database) if request.domain in ("", each.domain)
            ]
            return api.ListDatabasesReply(databases=found, revision=state.counters().revision)

    async def update(
        self, request: api.UpdateDatabaseRequest, caller: Principal
    ) -> api.UpdateDatabaseReply:
        if problems := [*_problems(request)]:
            raise invalid(problems)
        update = UpdateDatabase(
            domain=request.domain or DEFAULT_DOMAIN,
            name=request.name,
            operation=request.operation if request.HasField("operation") else None,
            memory_mb=request.memory_mb,
            replicas=request.replicas,
            size_mb=request.size_mb,
            same_packages=request.same_packages,
            configuration=request.configuration if request.HasField("configuration") else None,
        )
        update.DiscardUnknownFields()
        outcome = await self._handle.write(caller, request, Command(update_database=update))
        return api.UpdateDatabaseReply(revision=outcome.revision)


def missing_primary(state: StateView, record: api.Database, now: float) -> Iterator[Alarm]:
    for alarm in primary_alarms(record, now):
        if (lrp := lrp_in(state, record.domain, record.name)) and not lrp.stopped:
            yield alarm


def _problems(request: api.UpdateDatabaseRequest) -> Iterator[Problem]:
    operation = request.operation
    if operation.kind not in api.DatabaseOperation.Kind.values():
        yield Problem("operation.kind", "is unknown to this version of diegod")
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
