"""LogService on a member: lists the logs of all cells, and relays a log from its cell."""

import asyncio
from collections.abc import AsyncIterator

from diegod.models.errors import DomainError, Reason
from diegod.models.logs.owners import log_owner
from diegod.models.timestamps import nanoseconds
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.relays.container_location import locate_container
from diegod.raftbbs.api.relays.reader_logs import ReaderLog
from diegod.raftbbs.core.databases.lookup import stored_database
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.workloads import LogApi
from diegod.security.identity import Principal, Role
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Cell, DesiredLrp
from diegod.v1.stream_pb2 import ListLogsReply, ListLogsRequest, ReadLogsReply, ReadLogsRequest
from diegod.v1.user_pb2 import User

READ = "diegod.v1.LogService/Read"
LIST = "diegod.v1.LogService/List"
_LIST_TIMEOUT_S = 10.0


class LogRelay:
    """Relays logs with backpressure: it reads a chunk only after delivering the last one."""

    def __init__(self, handle: MemberHandle, dialer: Dialer) -> None:
        self._handle = handle
        self._dialer = dialer

    def handlers(self) -> Handlers:
        return {READ: self.read, LIST: self.list_logs}

    async def read(
        self, request: ReadLogsRequest, caller: Principal
    ) -> AsyncIterator[ReadLogsReply]:
        await self._handle.read(stale=False)
        cell = locate_container(self._handle, request, "has no logs")
        if request.instance_guid and request.listed_domain:
            await self._require_listed(cell, request)
        with self._handle.state() as state:
            # A cell truncates long guids, so only the attempt distinguishes two such tasks.
            task = state.task(request.task_guid)
            request.attempt = task.attempt if task is not None else 0
        reader_log = None
        if self._is_reader(caller):
            reader_log = ReaderLog(hides_output=await self._may_be_database(cell, request))
        async for reply in self._dialer.stream(cell.address, LogApi.READ, request, None):
            yield reader_log.shown(reply) if reader_log else reply

    def _is_reader(self, caller: Principal) -> bool:
        with self._handle.state() as state:
            user = state.user(caller.id) if caller.role is Role.USER else None
        return user is not None and user.role == User.READER

    async def _may_be_database(self, cell: Cell, request: ReadLogsRequest) -> bool:
        """Whether the log is a database's, or its owner is unknown.

        The request's own names prove nothing, so the cell identifies a former instance.
        """
        with self._handle.state() as state:
            if request.task_guid:
                stored = state.task_definition(request.task_guid) or b""
                return log_owner(TaskDefinition.FromString(stored)).is_database
            row = state.actual_lrp(request.instance_guid)
            lrp = state.desired_lrp(row.process_guid if row else request.former_process_guid)
        if row and lrp:
            owners = [log_owner(lrp)]
        else:
            domain = request.listed_domain or (row or lrp or DesiredLrp()).domain
            listing = ListLogsRequest(domain=domain, instance_guid=request.instance_guid)
            owners = [log.owner for reply in await self._query(cell, listing) for log in reply.logs]
        with self._handle.state() as state:
            return not owners or any(
                each.is_database or stored_database(state, each.domain, each.name)
                for each in owners
            )

    async def list_logs(
        self, request: ListLogsRequest, caller: Principal
    ) -> AsyncIterator[ListLogsReply]:
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            cells = [*state.scan(Cell)]
        for replies in await asyncio.gather(*(self._list_cell(cell, request) for cell in cells)):
            for reply in replies:
                yield reply

    async def _list_cell(self, cell: Cell, request: ListLogsRequest) -> list[ListLogsReply]:
        coverage = ListLogsReply.UNREACHABLE
        if cell.state == Cell.PRESENT:
            try:
                return await self._query(cell, request)
            except DomainError as error:
                if error.reason is Reason.INVALID_REQUEST:
                    raise
        elif nanoseconds(cell.since) < nanoseconds(request.since):
            coverage = ListLogsReply.COMPLETE  # it received no instances during the period
        return [ListLogsReply(cell_id=cell.cell_id, coverage=coverage)]

    async def _query(self, cell: Cell, request: ListLogsRequest) -> list[ListLogsReply]:
        replies = self._dialer.stream(cell.address, LogApi.LIST, request, _LIST_TIMEOUT_S)
        return [reply async for reply in replies]

    async def _require_listed(self, cell: Cell, request: ReadLogsRequest) -> None:
        """Raise DomainError unless the cell lists the instance's logs in this domain.

        This is a separate call, because a cell ignores `listed_domain`.
        """
        guid, domain = request.instance_guid, request.listed_domain
        replies = await self._query(cell, ListLogsRequest(domain=domain, instance_guid=guid))
        if not any(reply.logs for reply in replies):
            why = f"cell {cell.cell_id} has no logs for instance {guid} in domain {domain}"
            raise DomainError(Reason.RESOURCE_NOT_FOUND, why)
