"""The client side of an exec, attach or file transfer session with a container.

If the connection breaks, the session resumes on a new one, possibly through another member. A
command is never run twice: if it is unknown whether it started, the client reports an error instead
of starting it again.
"""

import asyncio
from collections.abc import AsyncIterator
from types import TracebackType
from typing import Self

from diegod.client.interfaces import Cluster
from diegod.models.errors import DomainError, Reason
from diegod.rpc.resumable_stream import StreamEnd
from diegod.v1.container_pb2 import ExecBeginning, ExecEnd, ExecReply, ExecRequest, TerminalSize

_METHOD = "diegod.v1.ContainerService/Exec"
_RETRYABLE = (Reason.UNAVAILABLE, Reason.UNKNOWN_OUTCOME, Reason.NOT_LEADER)
#: The cell kills the process after 15 s without a connected client.
_GOES_ON_WITHIN_S = 14.0
_PAUSE_S = 0.2
#: The maximum amount of input that the process has not consumed yet. A cell accepts 512 KiB.
_INPUT_BYTES_MAX = 448 * 1024
_PIECE_BYTES = 128 * 1024
#: How long to wait for the cell to acknowledge that the session is over.
_FAREWELL_S = 1.0


class RemoteProgram:
    """A process in a container. Use it as an async context manager, and iterate over its output.

    When the iteration finishes, `end` holds the exit status or the reason for the failure.
    """

    def __init__(self, cluster: Cluster, begin: ExecBeginning, timeout_s: float) -> None:
        """Prepare a session. `timeout_s` limits how long the process may take to start."""
        self._cluster = cluster
        self._begin = begin
        self._timeout_s = timeout_s
        self._side: StreamEnd[ExecRequest] = StreamEnd(ExecRequest, _INPUT_BYTES_MAX)
        self._is_left = False
        self.end: ExecEnd | None = None

    @property
    def id(self) -> str:
        """The identifier of the session, by which a detached command can be followed."""
        return self._begin.conversation_id

    async def write_input(self, data: bytes) -> None:
        """Send data to the process's stdin. Wait while the input buffer is full."""
        for at in range(0, len(data), _PIECE_BYTES):
            await self._side.tell(ExecRequest(input=data[at : at + _PIECE_BYTES]))

    async def end_input(self) -> None:
        """Close the process's stdin."""
        await self._side.tell(ExecRequest(input_ends=True))

    async def resize(self, columns: int, rows: int) -> None:
        """Change the size of the process's terminal."""
        await self._side.tell(ExecRequest(resize=TerminalSize(columns=columns, rows=rows)))

    async def signal(self, name: str) -> None:
        """Send a signal to the process, by a name such as "INT" or "TERM"."""
        await self._side.tell(ExecRequest(signal=name))

    async def kill(self) -> None:
        """Kill the process and its descendants. No exit status is reported."""
        self._is_left = True
        await self._side.tell(ExecRequest(leave=True))

    async def __aiter__(self) -> AsyncIterator[ExecReply]:
        """Start the process and yield replies with `output` (stdout) or `errors` (stderr).

        A reply is acknowledged only after the caller has handled it, so a slow reader slows down
        this process and nothing else. Raise DomainError if the request is rejected or the session
        cannot be resumed.
        """
        loop = asyncio.get_running_loop()
        lost_at: float | None = None
        patience_s = self._timeout_s
        while self.end is None:
            try:
                async for reply in self._connection():
                    self._begin.goes_on, patience_s = True, _GOES_ON_WITHIN_S
                    if self._side.hears(reply):
                        if reply.HasField("end"):
                            self.end = reply.end
                            self._side.close()
                        else:
                            yield reply
                        self._acknowledge(reply)
                    lost_at = None
                if self._is_left:
                    return
            except DomainError as error:
                if self.end is not None or self._is_left:
                    return
                if error.reason is Reason.UNKNOWN_OUTCOME and not self._begin.goes_on:
                    self._begin.goes_on = True  # it may have started, so never start it again
                lost_at = loop.time() if lost_at is None else lost_at
                if error.reason not in _RETRYABLE or loop.time() > lost_at + patience_s:
                    raise
                await asyncio.sleep(_PAUSE_S)

    def _acknowledge(self, reply: ExecReply) -> None:
        self._side.has_dealt_with(reply.number)

    async def _connection(self) -> AsyncIterator[ExecReply]:
        """Yield the replies of one connection.

        A new command's input is sent only after the cell's first reply. If a request is being sent
        when a member rejects the call, gRPC replaces the reason with an internal error. It would
        then be unknown whether the command has started.
        """
        may_send = asyncio.Event()
        if self._begin.goes_on or self._begin.HasField("forward"):
            may_send.set()

        async def requests() -> AsyncIterator[ExecRequest]:
            yield ExecRequest(begin=self._begin, received=self._side.last_processed)
            await may_send.wait()
            async for request in self._side.over_connection(lambda: self.end is not None):
                yield request

        async for reply in self._cluster.duplex(_METHOD, requests()):
            may_send.set()
            yield reply

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Kill the process if it is still running."""
        if self.end is None and self._begin.goes_on:
            try:
                async with asyncio.timeout(_FAREWELL_S):
                    await self.kill()
                    async for _ in self:
                        pass
            except (TimeoutError, DomainError):
                pass  # the cell kills it after its own timeout
