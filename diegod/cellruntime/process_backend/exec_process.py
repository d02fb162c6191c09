"""An exec process in a container of the process backend, with streams that the cell has opened.

The supervisor is the process's parent and receives the streams as file descriptors, so no data
passes through the supervisor. The agent opens one connection to the supervisor per exec process. If
the agent dies, the connection closes and the supervisor kills the process.
"""

import asyncio
import json
import socket
from collections.abc import Mapping, Sequence
from typing import Any

from diegod.cellruntime.process_backend.client import SupervisorGoneError, error_from_reply
from diegod.cellruntime.process_backend.signals import signal_number
from diegod.contracts.exec import StandardStreams

_LINE_BYTES = 65536
_OP = "beside"


class PlainExecProcess:
    """Implements `ExecProcess`."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._received = b""
        self._exit_task: asyncio.Task[int] | None = None

    async def start(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], streams: StandardStreams
    ) -> None:
        request = {
            "id": 0,
            "op": _OP,
            "handle": handle,
            "argv": list(argv),
            "env": dict(env),
            "is_terminal": streams.is_terminal,
        }
        line = json.dumps(request).encode() + b"\n"
        descriptors = [streams.stdin, streams.stdout, streams.stderr]
        sent = socket.send_fds(self._connection, [line], descriptors)
        await asyncio.get_running_loop().sock_sendall(self._connection, line[sent:])
        await self._read_reply()
        self._exit_task = asyncio.create_task(self._read_exit_status())

    async def wait(self) -> int:
        assert self._exit_task is not None
        return await asyncio.shield(self._exit_task)

    async def signal(self, signal: str) -> None:
        await self._request("signal beside", signal=signal_number(signal))

    async def resized(self) -> None:
        """Do nothing: the process owns the terminal, so the kernel has already notified it."""

    async def kill(self) -> None:
        if self._exit_task is not None and not self._exit_task.done():
            await self._request("end beside")
            await asyncio.wait([self._exit_task])
        self._connection.close()

    async def _request(self, op: str, **fields: object) -> None:
        if self._exit_task is not None and not self._exit_task.done():
            line = json.dumps({"id": 1, "op": op, **fields}).encode() + b"\n"
            try:
                await asyncio.get_running_loop().sock_sendall(self._connection, line)
            except OSError:  # the supervisor has exited, which `_read_exit_status` reports
                return

    async def _read_exit_status(self) -> int:
        while True:
            answer = await self._read_reply()
            if answer["id"] == 0:
                return int(answer["status"])

    async def _read_reply(self) -> Mapping[str, Any]:
        loop = asyncio.get_running_loop()
        while b"\n" not in self._received:
            try:
                part = await loop.sock_recv(self._connection, _LINE_BYTES)
            except OSError:
                part = b""
            if not part:
                raise SupervisorGoneError("the process supervisor has exited")
            self._received += part
        line, _, self._received = self._received.partition(b"\n")
        answer: Mapping[str, Any] = json.loads(line)
        if "error" in answer:
            raise error_from_reply(answer, _OP)
        return answer
