"""Sends the leader's queries to routers. A router opens no port, so it holds a stream open."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import TypeAlias

from diegod.internal.v1.ring_pb2 import AccessLogAnswer, AccessLogQuery
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal

#: A router reconnects after an election, and when its stream reaches the maximum age.
_CONNECTS_WITHIN_S = 1.0
ANSWERS_WITHIN_S = 2.5  # including that time; a client retries after 3 s
_CHECK_LEADERSHIP_S = 0.5

#: The queries for one router. It receives the next query when it has answered the previous one.
_Queries: TypeAlias = "asyncio.Queue[tuple[AccessLogQuery, asyncio.Future[AccessLogAnswer]]]"


class RouterStreams:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle
        self._streams: dict[str, _Queries] = {}
        self._connected = asyncio.Event()

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.RingService/ServeAccessLog": self.serve}

    def connected_ids(self) -> list[str]:
        return sorted(self._streams)

    def router_ids(self) -> list[str]:
        """Return the routers that should have a stream."""
        with self._handle.state() as state:
            return sorted({each.node_id for each in state.routers()} | self._streams.keys())

    async def serve(
        self, answers: AsyncIterator[AccessLogAnswer], caller: Principal
    ) -> AsyncIterator[AccessLogQuery]:
        self.require_leadership()
        stream: _Queries = asyncio.Queue(maxsize=1)
        self._streams[caller.id] = stream
        self._connected.set()
        self._connected = asyncio.Event()
        number = 0
        try:
            yield AccessLogQuery()  # confirms the stream, and needs no answer
            while self._streams.get(caller.id) is stream:
                self.require_leadership()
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
                    result.set_result(answer)
        finally:
            if self._streams.get(caller.id) is stream:
                del self._streams[caller.id]

    async def query(self, router_id: str, query: AccessLogQuery) -> AccessLogAnswer | None:
        """Query a router. Return None if it does not respond in time."""
        result: asyncio.Future[AccessLogAnswer] = asyncio.get_running_loop().create_future()
        with suppress(TimeoutError):
            async with asyncio.timeout(ANSWERS_WITHIN_S):
                async with asyncio.timeout(_CONNECTS_WITHIN_S):
                    while router_id not in self._streams:
                        await self._connected.wait()
                await self._streams[router_id].put((query, result))
                return await result
        return None

    def require_leadership(self) -> None:
        if not self._handle.member.leadership.leads:
            raise self._handle.member.not_leader()
