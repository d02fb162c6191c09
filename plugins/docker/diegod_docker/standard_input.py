"""Forwards a client's input through dockerd to the stdin of a container's main process.

dockerd closes stdin when the client disconnects. If the agent dies partway, the process would
mistake truncated input for complete input. A marker file therefore records that input is in
progress, and the next agent kills any container that has one.
"""

import asyncio
import os
import tty
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.contracts.exec import StandardStreams

from diegod_docker.api_errors import DockerApiError
from diegod_docker.engine import DockerEngine, DockerRawStream
from diegod_docker.streams import Stream, terminal_size

_FILE = "input"
#: The marker's states: no client yet; in progress; complete or no longer read; truncated.
_WAITING, _OPEN, _COMPLETE, _TRUNCATED = "waits", "open", "had", "cut"


def mark_waiting(backend_dir: Path) -> None:
    (backend_dir / _FILE).write_text(_WAITING)


def is_waiting(backend_dir: Path) -> bool:
    return _state(backend_dir) == _WAITING


def is_truncated(backend_dir: Path) -> bool:
    """Return whether the process received only part of its input, and was killed for that."""
    return _state(backend_dir) == _TRUNCATED


def mark_truncated(backend_dir: Path) -> bool:
    """Mark the standard input as truncated if the previous agent died while forwarding it.

    Return True if the input was marked. The caller must then kill the process. The process's exit
    status is meaningless, even if it has already exited.
    """
    if _state(backend_dir) != _OPEN:
        return False
    (backend_dir / _FILE).write_text(_TRUNCATED)
    return True


def _state(backend_dir: Path) -> str:
    try:
        return (backend_dir / _FILE).read_text()
    except OSError:
        return ""


class DockerAttachedInput:
    """Implements `diegod.contracts.exec.ExecProcess` for a container's main process."""

    def __init__(
        self,
        engine: DockerEngine,
        container: str,
        backend_dir: Path,
        connection: DockerRawStream,
        streams: StandardStreams,
        wait_for_container: Callable[[], Awaitable[object]],
    ) -> None:
        self._engine = engine
        self._container = container
        self._backend_dir = backend_dir
        self._connection = connection
        self._wait_for_container = wait_for_container
        (backend_dir / _FILE).write_text(_OPEN)
        self._stdin = Stream(streams.stdin, is_read=True)
        self._terminal = os.dup(streams.stdin) if streams.is_terminal else -1
        if streams.is_terminal:
            tty.setraw(streams.stdin)
        self._exit_task = asyncio.create_task(self._wait_for_exit())

    async def wait(self) -> int:
        return await asyncio.shield(self._exit_task)

    async def signal(self, signal: str) -> None:
        with suppress(DockerApiError):  # the container has exited
            await self._engine.post(f"/containers/{self._container}/kill", {"signal": signal})

    async def resized(self) -> None:
        is_wanted = self._terminal >= 0 and not self._exit_task.done()
        if is_wanted and (size := terminal_size(self._terminal)):
            with suppress(DockerApiError):
                await self._engine.post(f"/containers/{self._container}/resize", size)

    async def kill(self) -> None:
        if _state(self._backend_dir) == _OPEN:
            await self.signal("KILL")
        else:
            self._exit_task.cancel()
        await asyncio.wait([self._exit_task])

    async def _wait_for_exit(self) -> int:
        input_task = asyncio.create_task(self._forward_input())
        try:
            await self._wait_for_container()
            self._mark_complete()
            return 0
        finally:
            input_task.cancel()
            await asyncio.wait([input_task])
            self._connection.close()
            with self._stdin:
                pass
            if self._terminal >= 0:
                os.close(self._terminal)

    async def _forward_input(self) -> None:
        """Forward all input, however slowly the process reads it."""
        with suppress(OSError):  # the process has exited, or closed its input
            while data := await self._stdin.read():
                await self._connection.write(data)
            self._connection.end_input()
        self._mark_complete()

    def _mark_complete(self) -> None:
        """Record that the process has received all input, or has stopped reading."""
        if _state(self._backend_dir) == _OPEN:
            (self._backend_dir / _FILE).write_text(_COMPLETE)


async def attach(
    engine: DockerEngine,
    container: str,
    backend_dir: Path,
    streams: StandardStreams,
    wait_for_container: Callable[[], Awaitable[object]],
) -> DockerAttachedInput:
    if not is_waiting(backend_dir):
        raise BackendError("the container does not accept input, or a client has already attached")
    connection = await engine.open_stream(f"/containers/{container}/attach?stream=1&stdin=1")
    attached = DockerAttachedInput(
        engine, container, backend_dir, connection, streams, wait_for_container
    )
    await attached.resized()
    return attached
