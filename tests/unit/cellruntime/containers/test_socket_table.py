"""Tests of the socket table, which read real sockets from the kernel."""

import asyncio
import os
import socket
from collections.abc import Callable

from diegod.cellruntime.containers.socket_table import KernelSockets
from diegod.cellruntime.core.sockets import SocketTable, TcpConnection, TcpListener
from diegod.contracts.backend import ContainerState, ContainerStatus


async def table_of(pid: int) -> SocketTable | None:
    status = ContainerStatus("c", ContainerState.RUNNING, pid)
    return await KernelSockets(lambda address: True).read(status, with_connections=True)


async def connection_when(port: int, holds: Callable[[TcpConnection], bool]) -> TcpConnection:
    async with asyncio.timeout(30):
        while True:
            table = await table_of(os.getpid())
            assert table is not None
            for each in table.connections:
                if each.local_port == port and holds(each):
                    return each
            await asyncio.sleep(0.01)


async def test_a_request_is_unanswered_until_its_response_is_sent() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        table = await table_of(os.getpid())
        assert table is not None
        assert table.is_host_network
        assert TcpListener(port, is_loopback=True) in table.listeners
        with socket.create_connection(("127.0.0.1", port)) as client, listener.accept()[0] as app:
            assert not (await connection_when(port, lambda each: True)).is_unanswered
            for responses in range(3):
                client.sendall(b"request")
                app.recv(100)
                waiting = await connection_when(port, lambda each: each.received_ago_s > 0.02)
                assert waiting.is_unanswered
                assert waiting.is_from_container
                assert waiting.sent_bytes == responses * len(b"response")
                app.sendall(b"response")
                client.recv(100)
                done = await connection_when(port, lambda each: each.sent_ago_s > 0.02)
                assert not done.is_unanswered


async def test_a_request_right_after_a_response_in_two_segments_is_unanswered() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        with socket.create_connection(("127.0.0.1", port)) as client, listener.accept()[0] as app:
            app.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for _ in range(3):
                client.sendall(b"request")
                app.recv(100)
                for segment in (b"headers", b"body"):
                    app.sendall(segment)
                    client.recv(100)
            client.sendall(b"slow request")
            app.recv(100)
            assert (await connection_when(port, lambda each: True)).is_unanswered


async def test_a_process_that_has_exited_has_no_table() -> None:
    assert await table_of(0) is None
    assert await table_of(2**22 + 1) is None
