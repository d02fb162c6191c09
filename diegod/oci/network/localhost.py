"""Serves host ports on IPv6 addresses, such as ::1, to which `localhost` often resolves first.

The kernel cannot translate IPv6 connections to a container's IPv4 address, so the agent proxies
them. The proxy is enough for a user on this machine, but it is unavailable while the agent
restarts.
"""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from functools import partial

_PIECE_BYTES = 1 << 16
_CONNECT_S = 5.0


class Localhost:
    def __init__(self) -> None:
        self._servers: dict[tuple[str, int], asyncio.Server] = {}
        self._relays: set[asyncio.Task[None]] = set()

    async def open(self, ports: Iterable[int]) -> None:
        """Listen on `ports` of ::1, and relay each connection to the same port of 127.0.0.1.

        Skip the ports that are in use. Do nothing on a host without IPv6.
        """
        for port in ports:
            with suppress(OSError):
                await self.listen("::1", port, ("127.0.0.1", port))

    async def listen(self, host_ip: str, port: int, target: tuple[str, int]) -> None:
        """Relay the connections to this port to `target`. Raise OSError on failure."""
        if (host_ip, port) not in self._servers:
            relay = partial(self._relay, target)
            self._servers[host_ip, port] = await asyncio.start_server(relay, host_ip, port)

    def close(self, ports: Iterable[int], host_ip: str = "::1") -> None:
        for port in ports:
            if server := self._servers.pop((host_ip, port), None):
                server.close()

    async def close_all(self) -> None:
        for host_ip, port in list(self._servers):
            self.close([port], host_ip)
        relays = list(self._relays)
        for relay in relays:
            relay.cancel()
        await asyncio.gather(*relays, return_exceptions=True)

    async def _relay(
        self, target: tuple[str, int], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._relays.add(task)
        try:
            async with asyncio.timeout(_CONNECT_S):
                inner_reader, inner_writer = await asyncio.open_connection(*target)
            await asyncio.gather(_copy(reader, inner_writer), _copy(inner_reader, writer))
            inner_writer.close()
        except (OSError, TimeoutError):
            pass  # the target does not accept connections
        finally:
            writer.close()
            self._relays.discard(task)


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Copy one direction until EOF. The other direction stays open."""
    while piece := await reader.read(_PIECE_BYTES):
        writer.write(piece)
        await writer.drain()
    if writer.can_write_eof():
        writer.write_eof()
