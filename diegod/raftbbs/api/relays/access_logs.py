"""AccessLogService on the leader: queries every router over the stream that the router holds open.

A router that cannot answer is named in the reply, which still contains the other routers' lines.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import TypeAlias

from diegod.internal.v1.ring_pb2 import AccessLogAnswer, AccessLogQuery
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.auth.permissions import require_domains
from diegod.raftbbs.api.cluster.earlier_routers import EarlierRouters
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.core.formats import FORMAT_4
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1.access_log_pb2 import (
    AccessLogFilter,
    ReadAccessLogsReply,
    ReadAccessLogsRequest,
    RouterAccessLog,
)

#: A router reconnects after an election, and when its stream reaches the maximum age.
_CONNECTS_WITHIN_S = 1.0
_ANSWERS_WITHIN_S = 2.5  # including that time; a client retries after 3 s
_CHECK_LEADERSHIP_S = 0.5
_STATUS_RANGES_MAX = 64
_FILTER_BYTES_MAX = 8 * 1024

#: The queries for one router. It receives the next query when it has answered the previous one.
_Queries: TypeAlias = "asyncio.Queue[tuple[AccessLogQuery, asyncio.Future[RouterAccessLog]]]"


class AccessLogRelay:
    def __init__(self, handle: MemberHandle, earlier_routers: EarlierRouters) -> None:
        self._handle = handle
        self._earlier_routers = earlier_routers
        self._streams: dict[str, _Queries] = {}
        self._ever_connected: set[str] = set()
        self._connected = asyncio.Event()

    def handlers(self) -> Handlers:
        return {
            "diegod.v1.AccessLogService/Read": self.read,
            "diegod.internal.v1.RingService/ServeAccessLog": self.serve,
        }

    async def read(self, request: ReadAccessLogsRequest, caller: Principal) -> ReadAccessLogsReply:
        self._require_leadership()
        wanted = self._permitted(request.filter, caller)
        with self._handle.state() as state:
            current = {each.node_id for each in state.routers()} | self._streams.keys()
            if state.cluster_format() < FORMAT_4:  # routers cannot register yet
                current |= self._ever_connected
        queries = {
            router_id: AccessLogQuery(
                filter=wanted,
                tail_lines=request.tail_lines,
                cursor=request.cursors.get(router_id, ""),
            )
            for router_id in sorted(current)
        }
        logs = await asyncio.gather(*(self._query(*each) for each in queries.items()))
        reply = ReadAccessLogsReply(routers=logs)
        for router_id in sorted(self._earlier_routers.node_ids() - current):
            reply.routers.add(router_id=router_id, problem=RouterAccessLog.OUTDATED)
        return reply

    async def serve(
        self, answers: AsyncIterator[AccessLogAnswer], caller: Principal
    ) -> AsyncIterator[AccessLogQuery]:
        self._require_leadership()
        stream: _Queries = asyncio.Queue(maxsize=1)
        self._streams[caller.id] = stream
        self._ever_connected.add(caller.id)
        self._connected.set()
        self._connected = asyncio.Event()
        number = 0
        try:
            yield AccessLogQuery()  # confirms the stream, and needs no answer
            while self._streams.get(caller.id) is stream:
                self._require_leadership()
                try:
                    async with asyncio.timeout(_CHECK_LEADERSHIP_S):
                        query, result = await stream.get()
                except TimeoutError:
                    continue
                if result.done():  # its reader no longer waits
                    continue
                query.number = number = number + 1
                yield query
                answer = await anext(answers, None)
                if answer is None or answer.number != number:
                    return
                if not result.done():
                    result.set_result(answer.log)
        finally:
            if self._streams.get(caller.id) is stream:
                del self._streams[caller.id]

    async def _query(self, router_id: str, query: AccessLogQuery) -> RouterAccessLog:
        log = RouterAccessLog(problem=RouterAccessLog.UNREACHABLE)
        result: asyncio.Future[RouterAccessLog] = asyncio.get_running_loop().create_future()
        with suppress(TimeoutError):
            async with asyncio.timeout(_ANSWERS_WITHIN_S):
                async with asyncio.timeout(_CONNECTS_WITHIN_S):
                    while router_id not in self._streams:
                        await self._connected.wait()
                await self._streams[router_id].put((query, result))
                log = await result
        log.router_id = router_id
        return log

    def _permitted(self, wanted: AccessLogFilter, caller: Principal) -> AccessLogFilter:
        """The filter, limited to the caller's domains. Raises DomainError."""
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

    def _require_leadership(self) -> None:
        if not self._handle.member.leadership.leads:
            raise self._handle.member.not_leader()
