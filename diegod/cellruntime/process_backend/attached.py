"""The agent's side of a process's standard input: attaching a client, and recovery on restart.

`stdin_fifo` records the state of the input, and keeps it open if the agent or the supervisor dies.
"""

import asyncio
import fcntl
import os
import struct
import termios
import tty
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

from diegod.cellruntime.container_access.streams import until_ready
from diegod.cellruntime.process_backend.client import SupervisorClient
from diegod.cellruntime.process_backend.records import ContainerFiles
from diegod.cellruntime.process_backend.signals import signal_number
from diegod.cellruntime.process_backend.stdin_fifo import InputState
from diegod.contracts.backend import BackendError, ContainerStatus
from diegod.contracts.exec import StandardStreams

_CHUNK_BYTES = 64 * 1024
_KILLED = 128 + 9


class WaitingInputs:
    """Holds each container's stdin FIFO open until a client attaches, to prevent an early EOF."""

    def __init__(self) -> None:
        self._held: dict[str, int] = {}

    def hold(self, handle: str, files: ContainerFiles) -> None:
        if handle not in self._held and files.stdin_fifo.state is InputState.WAITING:
            self._held[handle] = files.stdin_fifo.hold()

    def release(self, handle: str) -> None:
        held = self._held.pop(handle, None)
        if held is not None:
            os.close(held)

    def close(self) -> None:
        for handle in list(self._held):
            self.release(handle)


async def recover_input(
    handle: str, files: ContainerFiles, supervisor: SupervisorClient, waiting: WaitingInputs
) -> None:
    """Finish any input handling that the previous agent left incomplete.

    A transfer cannot be resumed, so a process that received only part of its input is killed.
    """
    fifo = files.stdin_fifo
    match fifo.state:
        case InputState.WAITING:
            waiting.hold(handle, files)
        case InputState.OPEN if files.exit_status is None:
            fifo.set_state(InputState.TRUNCATED)
            await supervisor.request_with_retry(
                "signal", handle=handle, signal=signal_number("KILL")
            )
        case InputState.TRUNCATED:  # the previous agent may have died before sending the signal
            await supervisor.request_with_retry(
                "signal", handle=handle, signal=signal_number("KILL")
            )
        case InputState.COMPLETE:
            await supervisor.request_with_retry("end input", handle=handle)


class AttachedInput:
    """Implements `ExecProcess` for a container's main process."""

    def __init__(
        self,
        handle: str,
        files: ContainerFiles,
        supervisor: SupervisorClient,
        wait: Callable[[str], Coroutine[Any, Any, ContainerStatus]],
    ) -> None:
        self._handle = handle
        self._fifo = files.stdin_fifo
        self._supervisor = supervisor
        self._wait = wait
        self._stdin = self._writing = -1
        self._is_terminal = False
        self._sender: asyncio.Task[None] | None = None
        self._exit_task: asyncio.Task[int] | None = None

    def start(self, streams: StandardStreams) -> None:
        """Start forwarding input. This method is synchronous, so it cannot be cancelled."""
        self._writing = self._fifo.open_to_write()
        self._fifo.set_state(InputState.OPEN)
        self._stdin, self._is_terminal = os.dup(streams.stdin), streams.is_terminal
        os.set_blocking(self._stdin, False)
        if self._is_terminal:
            tty.setraw(self._stdin)
        self._sender = asyncio.create_task(self._send_input())
        self._exit_task = asyncio.create_task(self._wait_for_exit())

    async def wait(self) -> int:
        assert self._exit_task is not None
        return await asyncio.shield(self._exit_task)

    async def signal(self, signal: str) -> None:
        await self._request("signal", signal=signal_number(signal))

    async def resized(self) -> None:
        if self._is_terminal and self._exit_task is not None and not self._exit_task.done():
            size = fcntl.ioctl(self._stdin, termios.TIOCGWINSZ, b"\0" * 8)
            rows, columns, _, _ = struct.unpack("HHHH", size)
            if rows and columns:
                await self._request("resize", rows=rows, columns=columns)

    async def kill(self) -> None:
        assert self._sender is not None
        assert self._exit_task is not None
        if self._fifo.state is InputState.OPEN and not self._exit_task.done():
            # Cancel first: the source may close now, which must not be treated as the end of input.
            self._sender.cancel()
            await self._request("signal", signal=signal_number("KILL"))
        else:
            self._exit_task.cancel()
        await asyncio.wait([self._exit_task])

    async def _request(self, op: str, **fields: Any) -> None:
        await self._supervisor.request_with_retry(op, handle=self._handle, **fields)

    async def _wait_for_exit(self) -> int:
        assert self._sender is not None
        try:
            status = await self._wait(self._handle)
            return _KILLED if status.exit is None else status.exit.status
        finally:
            # Otherwise the sender is about to report the end of input.
            if self._fifo.state is not InputState.COMPLETE:
                self._sender.cancel()
            await asyncio.wait([self._sender])
            os.close(self._stdin)
            self._stop_writing()

    async def _send_input(self) -> None:
        """Forward all input, however slowly the process reads it."""
        with suppress(BackendError):  # a failed resize must not stop the input
            await self.resized()
        with suppress(BrokenPipeError):  # the process has closed its input
            while data := await self._read():
                await self._write(data)
        if self._is_terminal:  # a closed terminal does not mean that the input is complete
            return
        self._fifo.set_state(InputState.COMPLETE)
        with suppress(BackendError):  # the next agent retries, unless the process has exited
            await self._request("end input")
        self._stop_writing()

    async def _read(self) -> bytes:
        # Let a pending `kill` run first: the streams also close when a client disconnects.
        await asyncio.sleep(0)
        loop = asyncio.get_running_loop()
        while True:
            try:
                return os.read(self._stdin, _CHUNK_BYTES)
            except BlockingIOError:
                await until_ready(loop.add_reader, loop.remove_reader, self._stdin)
            except OSError:
                if not self._is_terminal:
                    raise
                return b""

    async def _write(self, data: bytes) -> None:
        loop, left = asyncio.get_running_loop(), memoryview(data)
        while left:
            try:
                left = left[os.write(self._writing, left) :]
            except BlockingIOError:
                await until_ready(loop.add_writer, loop.remove_writer, self._writing)

    def _stop_writing(self) -> None:
        if self._writing >= 0:
            os.close(self._writing)
            self._writing = -1
