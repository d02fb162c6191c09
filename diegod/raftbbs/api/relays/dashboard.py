"""DashboardService/Connect: relays a router's connection to the dashboard next to this member.

The member parses none of these bytes, which come from the internet.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress

from diegod.internal.v1.dashboard_pb2 import DashboardData
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.member import Member
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal

_READ_BYTES = 64 * 1024


class DashboardRelay:
    def __init__(self, member: Member) -> None:
        self._member = member
        #: The dashboard's unix socket. Empty while the dashboard is off or does not start.
        self.socket_name = ""
        self.connections = 0
        #: Set by each new connection.
        self.requested = asyncio.Event()

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.DashboardService/Connect": self.connect}

    async def connect(
        self, requests: AsyncIterator[DashboardData], caller: Principal
    ) -> AsyncIterator[DashboardData]:
        """Relay one connection. After an error, the router tries another member."""
        if not self._member.leadership.leader_id:
            raise self._member.no_leader()
        if not self.socket_name:
            raise DomainError(
                Reason.INVALID_STATE_TRANSITION, "this member's dashboard is not running"
            )
        self.requested.set()
        try:
            reader, writer = await asyncio.open_unix_connection(self.socket_name)
        except OSError as error:
            raise DomainError(Reason.UNAVAILABLE, f"cannot reach the dashboard: {error}") from None
        sending = asyncio.create_task(_forward(requests, writer))
        self.connections += 1
        try:
            yield DashboardData()
            with suppress(ConnectionError):
                while data := await reader.read(_READ_BYTES):
                    yield DashboardData(data=data)
        finally:
            self.connections -= 1
            sending.cancel()
            writer.transport.abort()


async def _forward(requests: AsyncIterator[DashboardData], writer: asyncio.StreamWriter) -> None:
    with suppress(ConnectionError, DomainError):
        async for request in requests:
            writer.write(request.data)
            await writer.drain()
    writer.close()
