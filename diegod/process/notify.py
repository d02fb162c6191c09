"""Reports readiness to the parent process with systemd's sd_notify protocol.

`NOTIFY_SOCKET` names a datagram socket. systemd sets it for units of Type=notify, and diegod's
supervisor sets it for its children.
"""

import asyncio
import os
import socket
from pathlib import Path

VARIABLE = "NOTIFY_SOCKET"
_PATH_BYTES_MAX = 107  # the limit for a Unix socket's path on Linux
_READY = b"READY=1"
#: Marks the sockets of diegod's own supervisor, which waits until a role is fully ready.
_OWN_SUFFIX = ".ready"
_EXTEND_EVERY_S = 10  # a third of the watchdog timeout in the systemd units


def notify_ready() -> None:
    _send(_READY + b"\nSTATUS=ready")


def notify_serving() -> None:
    """Report readiness to systemd early, so that a machine's boot does not wait for the cluster.

    The role may not be able to accept workloads yet, so diegod's own supervisor is not notified.
    """
    if not os.environ.get(VARIABLE, "").endswith(_OWN_SUFFIX):
        _send(_READY + b"\nSTATUS=waits for the cluster")


async def extend_start_timeout() -> None:
    """Extend systemd's start timeout until cancelled, so that a role can wait for its cluster.

    This runs on the event loop, so each message also shows the watchdog that the loop is
    responsive.
    """
    while True:
        _send(b"EXTEND_TIMEOUT_USEC=%d\nWATCHDOG=1" % (6 * _EXTEND_EVERY_S * 1_000_000))
        await asyncio.sleep(_EXTEND_EVERY_S)


def _send(message: bytes) -> None:
    """Send a notification. Do nothing if `NOTIFY_SOCKET` is not set."""
    address = os.environ.get(VARIABLE)
    if not address:
        return
    if address.startswith("@"):
        address = "\0" + address[1:]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.setblocking(False)  # a parent that does not read must not block the role
        try:
            sender.sendto(message, address)
        except OSError:
            return  # the parent has exited, or is not reading


class ReadySocket:
    """The supervisor's socket, which receives the readiness notification of one child."""

    def __init__(self, path: Path) -> None:
        if (size := len(os.fsencode(path))) > _PATH_BYTES_MAX:
            raise OSError(
                f"the socket path {path} has {size} bytes, and the limit is {_PATH_BYTES_MAX}. "
                "Use a shorter directory or name"
            )
        self.path = path
        path.unlink(missing_ok=True)
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.setblocking(False)
        self._socket.bind(str(path))
        path.chmod(0o600)

    async def wait(self) -> None:
        while _READY not in await asyncio.get_running_loop().sock_recv(self._socket, 4096):
            pass

    def close(self) -> None:
        self._socket.close()
        self.path.unlink(missing_ok=True)
