"""Forwarded connections to a real container of the process backend, in the host's network."""

import asyncio
import os
import socket
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from diegod.cellruntime.container_access.running import ReachableContainer
from diegod.cellruntime.core.keys import TaskKey
from diegod.cellruntime.process_backend.backend import ExecBackend
from diegod.client.forwarded_connection import ForwardedConnection
from diegod.contracts.backend import PortSpec
from diegod.testing.backend_bench import Bench, free_port
from diegod.v1.container_pb2 import ExecBeginning, PortForward
from diegod.world import RandomIds
from tests.unit.cellruntime.container_access.plain_programs import Cell

#: The first byte that a client sends selects the behaviour.
SERVER = """
import os, socket, struct, sys, threading
def serve(c):
    mode = c.recv(1)
    if mode == b"e":  # echo everything, but only after the client's half-close
        c.sendall(c.makefile("rb").read())
    elif mode == b"h":  # half-close first, and then receive
        c.shutdown(socket.SHUT_WR)
        print("received", len(c.makefile("rb").read()), flush=True)
    elif mode == b"f":  # send without a limit, and receive concurrently
        threading.Thread(target=lambda: [c.sendall(bytes(65536)) for _ in iter(int, 1)]).start()
        print("received", len(c.makefile("rb").read()), flush=True)
        return
    elif mode == b"r":
        c.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    c.close()
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
print("listening", flush=True)
while True:
    threading.Thread(target=serve, args=(server.accept()[0],)).start()
"""


class ServerCell(Cell):
    """A cell whose container declares port 8080 and listens on the assigned host port."""

    def __init__(self, backend: ExecBackend, bench: Bench) -> None:
        super().__init__(backend)
        self.bench, self.port = bench, free_port()
        self.spec = bench.spec(sys.executable, "-c", SERVER, str(self.port))

    def running(self) -> dict[str, ReachableContainer]:
        handle, ports = self.spec.handle, (PortSpec("http", 8080, self.port),)
        key = TaskKey("job", 1)
        return {handle: ReachableContainer(handle, key, 64, "exec", self.backend, ports=ports)}

    def connection(self, port: int = 8080) -> ForwardedConnection:
        begin = ExecBeginning(
            conversation_id=RandomIds().new_id(), task_guid="job", forward=PortForward(port=port)
        )
        return ForwardedConnection(self, begin, 20.0)


@pytest.fixture
async def cell(tmp_path: Path) -> AsyncIterator[ServerCell]:
    def backend(owner):
        return ExecBackend(owner, tmp_path / "state", {})

    bench = Bench(backend, tmp_path / "containers", "preloaded:busybox", 30.0)
    try:
        made = ServerCell(await bench.agent(), bench)
        await bench.start(made.backend, made.spec)
        await bench.wait_for_output(made.spec, b"listening")
        yield made
        await made.service.close()
    finally:
        await bench.end()


async def exchange(connection: ForwardedConnection, data: bytes) -> bytes:
    async def send() -> None:
        await connection.write_input(data)
        await connection.end_input()

    sending = asyncio.create_task(send())
    received = b"".join([each async for each in connection.received()])
    await sending
    return received


@pytest.mark.integration
async def test_data_survives_half_closes_and_broken_streams(cell: ServerCell) -> None:
    data = [os.urandom(1_500_000) for _ in range(3)]
    cell.breaks = [2, 5, 9, 3, 4]
    connections = [cell.connection(), cell.connection(), cell.connection(cell.port)]
    echoes = map(exchange, connections, (b"e" + each for each in data))
    assert await asyncio.gather(*echoes) == data
    assert [each.end.exit_status for each in connections] == [0, 0, 0]

    connection = cell.connection()
    await connection.write_input(b"h")
    async for received in connection.received():
        assert received == b""
        await connection.write_input(b"after")
        await connection.end_input()
    await cell.bench.wait_for_output(cell.spec, b"received 5")


async def test_a_client_that_does_not_read_can_still_send(cell: ServerCell) -> None:
    async with cell.connection() as connection:
        await connection.write_input(b"f")
        received = connection.received()
        await anext(received)
        await connection.write_input(bytes(2_000_000))
        await connection.end_input()
        await cell.bench.wait_for_output(cell.spec, b"received 2000000")
        assert connection._side.last_processed == 0  # so the cell has stopped reading at its window
        await received.aclose()


async def test_a_reset_is_not_reported_as_the_end_of_the_data(cell: ServerCell) -> None:
    connection = cell.connection()
    await connection.write_input(b"r")
    assert [each async for each in connection.received()] == []
    assert connection.end.exit_status == 1


async def test_another_listener_of_the_host_is_not_reached(cell: ServerCell) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        connection = cell.connection(other.getsockname()[1])
        assert await exchange(connection, b"e") == b""
        assert connection.end.failure.startswith("nothing in the container listens on port")
        other.setblocking(False)
        with pytest.raises(BlockingIOError):
            other.accept()
