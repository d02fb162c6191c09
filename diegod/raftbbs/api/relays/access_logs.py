"""AccessLogService on the leader: queries every router over the stream that the router holds open.

A router that cannot answer is named in the reply, which still contains the other routers' lines.
"""

import asyncio

from diegod.internal.v1.ring_pb2 import AccessLogQuery
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.auth.permissions import require_domains
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.relays.router_streams import RouterStreams
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1.access_log_pb2 import (
    AccessLogFilter,
    ReadAccessLogsReply,
    ReadAccessLogsRequest,
    RouterAccessLog,
)

_STATUS_RANGES_MAX = 64
_FILTER_BYTES_MAX = 8 * 1024


class AccessLogRelay:
    def __init__(self, handle: MemberHandle, routers: RouterStreams) -> None:
        self._handle = handle
        self._routers = routers

    def handlers(self) -> Handlers:
        return {"diegod.v1.AccessLogService/Read": self.read}

    async def read(self, request: ReadAccessLogsRequest, caller: Principal) -> ReadAccessLogsReply:
        self._routers.require_leadership()
        wanted = self._permitted(request.filter, caller)
        queries = {
            router_id: AccessLogQuery(
                filter=wanted,
                tail_lines=request.tail_lines,
                cursor=request.cursors.get(router_id, ""),
            )
            for router_id in self._routers.router_ids()
        }
        logs = await asyncio.gather(*(self._query(*each) for each in queries.items()))
        return ReadAccessLogsReply(routers=logs)

    async def _query(self, router_id: str, query: AccessLogQuery) -> RouterAccessLog:
        answer = await self._routers.query(router_id, query)
        log = answer.log if answer else RouterAccessLog(problem=RouterAccessLog.UNREACHABLE)
        log.router_id = router_id
        return log

    def _permitted(self, wanted: AccessLogFilter, caller: Principal) -> AccessLogFilter:
        """Return the filter, limited to the caller's domains. Raises DomainError."""
        if len(wanted.statuses) > _STATUS_RANGES_MAX:
            message = f"filter.statuses: has more than {_STATUS_RANGES_MAX} entries"
            raise DomainError(Reason.INVALID_REQUEST, message)
        if wanted.ByteSize() > _FILTER_BYTES_MAX:
            message = f"filter: is larger than {_FILTER_BYTES_MAX} bytes"
            raise DomainError(Reason.INVALID_REQUEST, message)
        if "" in wanted.domains:
            raise DomainError(Reason.INVALID_REQUEST, "filter.domains: a name is empty")
        with self._handle.state() as state:
            user = state.user(caller.id)
        if user is None or not user.domains:
            return wanted
        if wanted.unrouted:
            raise DomainError(
                Reason.PERMISSION_DENIED,
                "only a user with access to all domains can read requests that matched no route",
            )
        require_domains(user, wanted.domains)
        if not wanted.domains:
            wanted.domains.extend(user.domains)
        return wanted
