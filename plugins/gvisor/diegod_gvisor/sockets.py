"""Lists and connects to the TCP sockets of gVisor's network stack, which the host cannot see."""

import os
import socket
import sys
from ipaddress import ip_address
from pathlib import Path
from secrets import token_hex

from diegod.backends.oci import RunningContainer
from diegod.contracts.backend import BackendError

from diegod_gvisor.mounts import BUSYBOX
from diegod_gvisor.runsc import Runsc

_LISTEN = "0A"
_NO_LOG = Path(os.devnull)


async def listeners(runsc: Runsc, container: RunningContainer) -> list[tuple[str, int]]:
    script = f"{BUSYBOX} cat /proc/net/tcp /proc/net/tcp6 | {BUSYBOX} grep ' {_LISTEN} '; :"
    command = ["--cwd=/", "--cap=CAP_SYS_RESOURCE", container.handle, BUSYBOX, "sh", "-c", script]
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
    """runsc connects to a Unix socket, and passes that connection to the container's kernel."""
    directory = os.open(container.bundle, os.O_PATH | os.O_CLOEXEC)
    # A socket's path has at most 107 bytes.
    path = Path(f"/proc/{os.getpid()}/fd/{directory}/port-{token_hex(8)}")
    try:
        with socket.socket(socket.AF_UNIX) as server:
            server.bind(str(path))
            server.listen()
            server.setblocking(False)
            arguments = [f"--stream={path}", container.handle, str(port)]
            try:
                await runsc.run("port-forward", arguments, _NO_LOG)
            except BackendError:
                if all(number != port for _, number in await listeners(runsc, container)):
                    raise ConnectionRefusedError from None
                raise
            connection, _ = server.accept()
    finally:
        path.unlink(missing_ok=True)
        os.close(directory)
    connection.setblocking(False)
    return connection
