"""Holds one connection to Valkey, which reserves none for its administrator.

At the limit, that connection still measures the others, and raises the limit briefly for a console.
"""

import os
import socket
from io import BufferedRWPair
from pathlib import Path
from threading import Lock

from diegod.database_tools import system
from diegod.database_tools.layout import ADMISSION_PIPE, CONSOLE_ROLE

_ADDRESS = ("127.0.0.1", 6379)
#: Apps that retry can get some of them.
_EXTRA_CONNECTIONS = 16
_ADMISSION_S = 2


class HeldConnection:
    def __init__(self) -> None:
        self._lock = Lock()
        self._stream: BufferedRWPair | None = None

    def measure(self) -> dict[str, int]:
        """Return an `ActivityReport`. Raises DatabaseToolError."""
        info = dict(line.partition(":")[::2] for line in self._call("INFO clients").splitlines())
        used, limit = int(info["connected_clients"]), int(info["maxclients"])
        return {"connections": used - 1, "connections_max": limit - 1}

    def keep_admitting(self) -> None:
        """Serve the consoles that have been rejected, and have therefore written to the pipe."""
        Path(ADMISSION_PIPE).unlink(missing_ok=True)
        os.mkfifo(ADMISSION_PIPE)
        Path(ADMISSION_PIPE).chmod(0o622)
        pipe = os.open(ADMISSION_PIPE, os.O_RDWR)
        while os.read(pipe, 4096):
            try:
                self._admit()
            except system.DatabaseToolError as error:
                system.log(f"cannot raise maxclients for a console: {error}")

    def _admit(self) -> None:
        before = self.measure()
        raised_max = max(before.values()) + _EXTRA_CONNECTIONS
        self._call(f"CONFIG SET maxclients {raised_max + 1}")
        system.sleep(_ADMISSION_S)
        if self.measure()["connections_max"] == raised_max:  # the console can have changed it
            self._call(f"CONFIG SET maxclients {before['connections_max'] + 1}")

    def _call(self, command: str) -> str:
        with self._lock:
            for _ in range(2):  # the server can have closed an idle connection
                try:
                    self._stream = self._stream or _connect()
                    return _exchange(self._stream, command)
                except OSError as error:
                    self._stream, why = None, str(error)
        raise system.DatabaseToolError(why)


def _connect() -> BufferedRWPair:
    with socket.create_connection(_ADDRESS, timeout=10) as connection:
        stream = connection.makefile("rwb")  # it keeps the socket open
    _exchange(stream, f"AUTH {CONSOLE_ROLE} {os.environ['REDISCLI_AUTH']}")
    return stream


def _exchange(stream: BufferedRWPair, command: str) -> str:
    """Send a command whose reply is a status or a string. Raises OSError."""
    stream.write(f"{command}\r\n".encode())
    stream.flush()
    line = stream.readline().decode(errors="replace").strip()
    if line.startswith("$"):
        return stream.read(int(line[1:]) + 2).decode(errors="replace")
    if not line.startswith("+"):
        raise ConnectionError(line or "the server has closed the connection")
    return line[1:]
