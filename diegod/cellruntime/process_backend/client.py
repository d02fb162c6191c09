"""The agent's client for the process supervisor's socket: sends requests and receives replies.

The client connects on demand, and reconnects after the supervisor has exited. `backend` decides
which requests to send for a container.
"""

import asyncio
import json
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from diegod.cellruntime.process_backend.rendezvous import (
    SUPERVISOR_LOG,
    launch_supervisor,
    socket_path,
)
from diegod.cellruntime.process_backend.spawn import ProgramFault
from diegod.contracts.backend import BackendError, ProgramNotExecutable, ProgramNotFound

Answer = Mapping[str, Any]

_ERRORS_BY_FAULT: Mapping[str | None, type[BackendError]] = {
    ProgramFault.NOT_FOUND: ProgramNotFound,
    ProgramFault.NOT_EXECUTABLE: ProgramNotExecutable,
}
_LINE_MAX = 1 << 20
_LAUNCHES_MAX = 5
_ATTEMPTS_MAX = 5


def error_from_reply(answer: Answer, op: str) -> BackendError:
    """Return the exception for a supervisor's error reply.

    The supervisor may be from an earlier release, because it outlives an upgrade of the agent.
    """
    if answer["error"] == f"KeyError: {op!r}":
        return BackendError(
            "this cell's process supervisor is from an earlier release and does not support this "
            "operation; a new one can start only when nothing is running on the cell"
        )
    return _ERRORS_BY_FAULT.get(answer.get("fault"), BackendError)(answer["error"])


class SupervisorGoneError(BackendError):
    """The supervisor exited before it replied, so the request may or may not have been applied."""


class _Connection:
    """One connection to the supervisor, and its pending requests."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer
        self._answers: dict[int, asyncio.Future[Answer]] = {}
        self._last_id = 0
        self._receiver = asyncio.ensure_future(self._receive())

    @property
    def alive(self) -> bool:
        return not self._receiver.done()

    async def request(self, op: str, **fields: Any) -> Answer:
        self._last_id += 1
        number = self._last_id
        answer: asyncio.Future[Answer] = asyncio.get_running_loop().create_future()
        self._answers[number] = answer
        try:
            self._writer.write(json.dumps({"id": number, "op": op, **fields}).encode() + b"\n")
            return await answer
        finally:
            self._answers.pop(number, None)

    async def wait_closed(self, timeout_s: float) -> None:
        """Wait until the supervisor closes the connection, for at most `timeout_s`."""
        await asyncio.wait([self._receiver], timeout=timeout_s)

    async def close(self) -> None:
        self._receiver.cancel()
        with suppress(asyncio.CancelledError):
            await self._receiver

    async def _receive(self) -> None:
        try:
            while line := await self._reader.readline():
                answer = json.loads(line)
                waiting = self._answers.get(answer.pop("id"))
                if waiting is not None and not waiting.done():
                    waiting.set_result(answer)
        except OSError:
            pass  # handled like EOF
        finally:
            self._writer.close()
            for waiting in self._answers.values():
                if not waiting.done():
                    waiting.set_exception(SupervisorGoneError("the process supervisor has exited"))


class SupervisorClient:
    def __init__(self, cell: Path) -> None:
        self._cell = cell
        self._connection: _Connection | None = None
        self._connecting = asyncio.Lock()

    async def connect(self) -> None:
        """Connect to the supervisor, and start one if necessary."""
        await self._get_connection()

    async def request(self, op: str, **fields: Any) -> Answer:
        """Send a request and return the reply.

        Raise SupervisorGoneError if the reply is lost, and BackendError for an error reply.
        """
        answer = await (await self._get_connection()).request(op, **fields)
        if "error" in answer:
            raise error_from_reply(answer, op)
        return answer

    async def open_connection(self) -> socket.socket:
        """Open a dedicated connection to the supervisor.

        When the connection closes, the supervisor kills the process that was started through it.
        """
        await self._get_connection()  # starts a supervisor if necessary
        connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        connection.setblocking(False)
        try:
            path = str(socket_path(self._cell))
            await asyncio.get_running_loop().sock_connect(connection, path)
        except BaseException:
            connection.close()
            raise
        return connection

    async def request_with_retry(
        self, op: str, unless: Callable[[], bool] = lambda: False, **fields: Any
    ) -> Answer:
        """Send an idempotent request, and retry with the next supervisor if this one exits.

        It retries several times, because a supervisor that is being killed briefly still accepts
        connections.
        """
        for _ in range(_ATTEMPTS_MAX - 1):
            try:
                return await self.request(op, **fields)
            except SupervisorGoneError:
                if unless():
                    raise
        return await self.request(op, **fields)

    async def wait_closed(self, timeout_s: float) -> None:
        """Return once the supervisor has closed our connection, or after `timeout_s`."""
        if self._connection is not None:
            await self._connection.wait_closed(timeout_s)

    async def close(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            await connection.close()

    async def _get_connection(self) -> _Connection:
        async with self._connecting:
            if self._connection is None or not self._connection.alive:
                self._connection = await self._dial()
            return self._connection

    async def _dial(self) -> _Connection:
        path = str(socket_path(self._cell))
        for _ in range(_LAUNCHES_MAX):
            try:
                return _Connection(*await asyncio.open_unix_connection(path, limit=_LINE_MAX))
            except OSError:
                await launch_supervisor(self._cell)
                await asyncio.sleep(0.02)  # an exiting supervisor still holds the lock
        log = self._cell / SUPERVISOR_LOG
        raise BackendError(f"the process supervisor is not responding; see {log}")
