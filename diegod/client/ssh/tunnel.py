"""Forwards a loopback port to a member's API over SSH. TLS still runs from end to end.

The ssh process outlives the command, so that the next commands can use its port. It runs `sleep` on
the server, and exits when that has finished and no connection uses the port.
"""

import asyncio
import os
import socket
import subprocess
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, closing, suppress
from functools import partial
from pathlib import Path
from threading import Thread

from diegod.client.ssh.connection import IDLE_S, SshConnection
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line

_HOST = "127.0.0.1"
_POLL_S = 0.01
_PROBE_S = 3.0
#: The user may have to type a passphrase.
_START_S = 120.0
#: The tunnel is tested after this long without a call, and this soon after a failed call.
_UNUSED_S, _RETEST_S = 30.0, 1.0
#: Faster attempts would keep `ufw limit ssh` closed.
_RECONNECT_S = 7.0
#: Ctrl-C must not close the tunnel: the command needs it to clean up, and others may use it.
_IGNORING_SIGNALS = ("sh", "-c", 'trap "" INT HUP; exec "$@"', "sh") if os.name == "posix" else ()
_CREATION_FLAGS = getattr(subprocess, "CREATE_NEW_PROCESS_GROUP", 0)


class SshTunnel:
    def __init__(self, words: Sequence[str], remote_port: int) -> None:
        """`words` has the user's ssh command, and then the destination."""
        self.destination = words[-1]
        self.remote_port = remote_port
        self._words = words
        self._port = 0  # 0: it is closed
        self._own_port = 0  # the port that this process has opened
        self._problem = ""
        self._is_suspect = False
        self._checking: asyncio.Task[None] | None = None
        self._checked_at = self._used_at = 0.0

    async def address(self) -> str:
        """Return the local address, after connecting if necessary. Raises DomainError."""
        time = asyncio.get_running_loop().time
        if self._checking is None or (self._checking.done() and self._needs_check(time())):
            self._checking = asyncio.create_task(self._check())
        await asyncio.shield(self._checking)  # a call's timeout must not interrupt a prompt
        if not self._port:
            message = f"cannot connect to {self.destination} over SSH ({self._problem})"
            raise DomainError(Reason.UNAVAILABLE, message)
        self._used_at = time()
        return f"{_HOST}:{self._port}"

    def note_failure(self) -> None:
        """Report that a call got no response. The member may also be the cause."""
        self._is_suspect = True

    async def close(self) -> None:
        if self._checking is not None:
            self._checking.cancel()
            await asyncio.wait([self._checking])
            self._checking = None

    def _needs_check(self, now: float) -> bool:
        if not self._port:
            return now >= self._checked_at + _RECONNECT_S
        if self._is_suspect:
            return now >= self._checked_at + _RETEST_S
        return now >= self._used_at + _UNUSED_S

    async def _check(self) -> None:
        try:
            self._port = await self._open(await SshConnection.of(self._words))
        except OSError as error:
            self._port, self._problem = 0, str(error)
        self._is_suspect, self._checked_at = False, asyncio.get_running_loop().time()

    async def _open(self, connection: SshConnection) -> int:
        """Return the port of a working tunnel, which another command may have opened."""
        record = connection.stem.with_suffix(f".{self.remote_port}")
        async with _locked(record):
            text = record.read_text(errors="replace")
            recorded = int(text) if text.isdecimal() else 0
            # After a failure, another program may have taken the port of an earlier command.
            is_trusted = not self._is_suspect or recorded != self._port
            port = recorded if is_trusted else self._own_port
            try:
                if port and await _is_open(port):
                    return port
            except TimeoutError:  # this computer has slept, or changed its network
                await connection.abandon()
            with socket.create_server((_HOST, 0)) as unused:
                port = int(unused.getsockname()[1])
            start = partial(self._start, connection, port)
            if problem := await connection.retrying(start, lambda problem: not problem):
                raise OSError(problem)
            record.write_text(str(port))
            self._own_port = port
            return port

    async def _start(self, connection: SshConnection, port: int) -> str:
        """Start ssh, and return "" or the cause of its failure."""
        ready, log = f"diegod-tunnel-{port}", connection.stem.with_suffix(".log")
        command = connection.command("-L", f"{_HOST}:{port}:{_HOST}:{self.remote_port}")
        with log.open("wb") as output:
            process = subprocess.Popen(  # noqa: ASYNC220 - asyncio would kill it at the exit
                [*_IGNORING_SIGNALS, *command, f"echo {ready}; exec sleep {IDLE_S}"],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                creationflags=_CREATION_FLAGS,
            )
        Thread(target=process.wait, daemon=True).start()
        try:
            async with asyncio.timeout(_START_S):
                while process.returncode is None and ready not in _lines(log):  # noqa: ASYNC110
                    await asyncio.sleep(_POLL_S)
        except TimeoutError:
            return f"no response within {_START_S:g} s"
        finally:
            if ready not in (lines := _lines(log)):
                process.terminate()
        return "" if ready in lines else one_line([f"exit status {process.returncode}", *lines][-1])


def _lines(log: Path) -> list[str]:
    return [line for line in log.read_text(errors="replace").splitlines() if line]


async def _is_open(port: int) -> bool:
    """Send an empty stream, which the server closes even if the member is stopped.

    Raises TimeoutError if ssh accepts the connection, but has lost the server.
    """
    async with asyncio.timeout(_PROBE_S):
        try:
            reader, writer = await asyncio.open_connection(_HOST, port)
        except OSError:
            return False
        with closing(writer), suppress(OSError):
            writer.write_eof()
            await reader.read(1)
    return True


@asynccontextmanager
async def _locked(path: Path) -> AsyncIterator[None]:
    """Let one of several concurrent commands connect. On Windows, each does."""
    with path.open("a") as file:
        if sys.platform != "win32":
            import fcntl

            while True:
                with suppress(BlockingIOError):
                    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
                await asyncio.sleep(_POLL_S)
        yield
