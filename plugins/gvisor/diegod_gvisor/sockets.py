"""Lists and connects to the TCP sockets of gVisor's network stack, which the host cannot see."""

import asyncio
import os
import socket
import subprocess
import sys
from contextlib import closing, suppress
from functools import partial
from io import FileIO
from ipaddress import ip_address
from pathlib import Path

from diegod.backends.oci import RunningContainer, spawn, wait_for_exit

from diegod_gvisor.mounts import BUSYBOX
from diegod_gvisor.runsc import Runsc

_LISTEN = "0A"
_READ_BYTES = 1 << 16
_Protocol = asyncio.StreamReaderProtocol
_NO_LOG = Path(os.devnull)
#: The helpers have their own user, so they do not count toward the process limit of the app's.
_AS_HELPER = ("--user=65533:65533", "--cwd=/")
_ANY_ADDRESS = {"0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104 (it binds nothing)

#: The event loop has only weak references to its tasks.
_relays: set[asyncio.Task[None]] = set()


async def listeners(runsc: Runsc, container: RunningContainer) -> list[tuple[str, int]]:
    script = f"{BUSYBOX} cat /proc/net/tcp /proc/net/tcp6 | {BUSYBOX} grep ' {_LISTEN} '; :"
    command = [*_AS_HELPER, container.handle, BUSYBOX, "sh", "-c", script]
    return parse_listeners(await runsc.run("exec", command, _NO_LOG))


def parse_listeners(table: str) -> list[tuple[str, int]]:
    """Parse rows of /proc/net/tcp. A container can forge them, so invalid ones are skipped."""
    found = []
    for fields in map(str.split, table.splitlines()):
        try:
            text, port = fields[1].split(":")
            words = (int(text[at : at + 8], 16) for at in range(0, len(text), 8))
            address = ip_address(b"".join(word.to_bytes(4, sys.byteorder) for word in words))
            if fields[3] == _LISTEN:
                found.append((str(address), int(port, 16)))
        except (IndexError, ValueError, OverflowError):
            continue
    return found


async def connect(runsc: Runsc, container: RunningContainer, port: int) -> socket.socket:
    """Relay through `nc`, because `runsc port-forward` drops data when a buffer is full."""
    found = [address for address, each in await listeners(runsc, container) if each == port]
    if not found:
        raise ConnectionRefusedError
    command = [BUSYBOX, "nc", _ANY_ADDRESS.get(found[0], found[0]), str(port)]
    argv = [runsc.path, *runsc.options(_NO_LOG), "exec", *_AS_HELPER, container.handle, *command]
    ours, theirs = socket.socketpair()
    _relays.add(relay := asyncio.create_task(_relay(argv, theirs)))
    relay.add_done_callback(_relays.discard)
    ours.setblocking(False)
    return ours


async def _relay(argv: list[str], connection: socket.socket) -> None:
    """Copy through pipes, because gVisor also drops what it writes to a full socket of the host."""
    loop, output = asyncio.get_running_loop(), asyncio.StreamReader()
    (stdin, to_input), (from_output, stdout) = _pipe(), _pipe()
    with connection, to_input, from_output:
        with stdin, stdout:
            errors = subprocess.DEVNULL
            child = spawn(argv, stdin=stdin.fileno(), output=stdout.fileno(), errors=errors)
        reader, writer = await asyncio.open_connection(sock=connection)
        reading, _ = await loop.connect_read_pipe(partial(_Protocol, output), from_output)
        protocol = _Protocol(asyncio.StreamReader())
        writing, _ = await loop.connect_write_pipe(lambda: protocol, to_input)
        input_writer = asyncio.StreamWriter(writing, protocol, None, loop)
        with closing(reading):  # if the client has left, `nc` then fails at its next write
            await asyncio.gather(_copy(reader, input_writer), _copy(output, writer))
    await wait_for_exit(child)


def _pipe() -> tuple[FileIO, FileIO]:
    reading, writing = os.pipe()
    return FileIO(reading, "r"), FileIO(writing, "w")


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        with closing(writer):
            while data := await reader.read(_READ_BYTES):
                writer.write(data)
                await writer.drain()
        await writer.wait_closed()
