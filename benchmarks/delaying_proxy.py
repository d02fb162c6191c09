"""A TCP proxy that adds the latency of a long link, without limiting its bandwidth.

The proxy of the chaos tests sleeps between its reads, so concurrent requests would wait for each
other there. This one continues to read while earlier data is in flight.
"""

import asyncio
import socket
import time
from contextlib import closing, suppress

_READ_BYTES = 1 << 20


class DelayingProxy:
    def __init__(self) -> None:
        self.round_trip_s = 0.0

    async def serve(self, listener: socket.socket) -> asyncio.Server:
        """Forward from a socket in another network namespace to the same address in this one."""
        return await asyncio.start_server(self._connect, sock=listener, limit=_READ_BYTES)

    async def _connect(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Python 3.11 logs an error for a handler that is cancelled when the loop closes.
        with closing(writer), suppress(OSError, asyncio.CancelledError):
            writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await asyncio.sleep(self.round_trip_s)  # the TCP handshake
            replies, server = await asyncio.open_connection(*writer.get_extra_info("sockname"))
            await asyncio.gather(self._forward(reader, server), self._forward(replies, writer))

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        in_flight: asyncio.Queue[tuple[float, bytes] | None] = asyncio.Queue()

        async def receive() -> None:
            with suppress(OSError):
                while data := await reader.read(_READ_BYTES):
                    in_flight.put_nowait((time.monotonic() + self.round_trip_s / 2, data))
            in_flight.put_nowait(None)

        async def deliver() -> None:
            with closing(writer), suppress(OSError):
                while item := await in_flight.get():
                    due_at, data = item
                    await asyncio.sleep(due_at - time.monotonic())
                    writer.write(data)
                    await writer.drain()

        await asyncio.gather(receive(), deliver())
