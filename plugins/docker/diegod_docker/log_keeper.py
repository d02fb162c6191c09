"""Copies one container's output into its log without loss, even if the agent or dockerd dies.

The agent attaches to the container and receives its output immediately (live output), including a
prompt without a newline. An agent that attaches before the container starts misses nothing. After
an agent crash or a dockerd restart, the agent reads Docker's own log from where our log ends. It
switches back to live output once `live_output` has found the same position in both.
"""

import asyncio
import fcntl
import os
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from diegod.contracts.backend import BackendError
from diegod.contracts.log_format import LOG_FILE, timestamp
from diegod.world.clock import SystemClock

from diegod_docker.docker_log import (
    ALL,
    MATCH_BYTES,
    STREAMS,
    DockerLogPass,
    DockerLogPosition,
    Message,
    parse_message,
    parse_terminal_messages,
    since,
)
from diegod_docker.engine import DockerEngine, DockerNoResponseError, DockerRawStream
from diegod_docker.frames import Frames
from diegod_docker.live_output import PAUSE_S, SILENCE_S, LiveOutputBuffer
from diegod_docker.log_file import LogFile
from diegod_docker.watch import Watch

#: The name of the state file that records the log's progress.
LOG_STATE = "log.json"
_CLOCK = SystemClock()
_CHUNK_BYTES = 256 * 1024
#: Checkpoint the position in Docker's own log after this much output, before it is rotated away.
_CHECKPOINT_EVERY_BYTES = 1024 * 1024
_CHECKPOINT_EVERY_S = 1.0
_LAST_LINES = "400"
#: Reading a long log is expensive for the engine, so pause for this multiple of the time it took.
_PAUSE_FACTOR = 4.0
_BUSY_PAUSE_S = 0.02
#: How long a start waits for another agent of this cell to release the log's lock.
_BUSY_S = 1.0
_ENDED = ("exited", "dead")


@dataclass(frozen=True)
class LogSource:
    """The container whose output is logged."""

    handle: str
    container: str  # Docker's id
    is_terminal: bool


class LogKeeper:
    def __init__(
        self,
        engine: DockerEngine,
        watch: Watch,
        source: LogSource,
        directory: Path,
        backend_dir: Path,
    ) -> None:
        """Start copying. `backend_dir` is the container's directory for backend files."""
        self._engine = engine
        self._watch = watch
        self._source = source
        self.container = source.container
        self._log = directory / LOG_FILE
        self._backend_dir = backend_dir
        self._file: LogFile | None = None
        #: The streams that are written directly from live output.
        self._live: set[str] = set()
        #: The live output since the last attach.
        self._live_output = LiveOutputBuffer()
        #: The end of Docker's own log for each stream, and its last message overall.
        self._logged = dict.fromkeys(STREAMS, b"")
        self._last_logged: Message | None = None
        self._checkpoint_bytes = 0
        self._next_checkpoint_at = 0.0
        self._sync_needed = asyncio.Event()
        self._ready = asyncio.Event()
        self._task = asyncio.create_task(self._run())

    async def ready(self) -> None:
        """Wait until no further output of the container can be missed."""
        waiting = asyncio.create_task(self._ready.wait())
        await asyncio.wait([waiting, self._task], return_when=asyncio.FIRST_COMPLETED)
        waiting.cancel()

    async def complete(self) -> None:
        """Wait until the container has exited and all of its output is written."""
        await asyncio.wait([self._task])

    async def close(self) -> None:
        self._task.cancel()
        await asyncio.wait([self._task])

    def reopen(self) -> None:
        """Switch to a new file. Do nothing if the log is complete or another agent writes it."""
        if self._file is not None:
            self._file.reopen()

    async def _run(self) -> None:
        with suppress(FileNotFoundError):  # the container was destroyed, and its directory is gone
            lock = await self._acquire_lock()
            try:
                state_file = self._backend_dir / LOG_STATE
                self._file = await asyncio.to_thread(LogFile, self._log, state_file)
                if not self._file.is_complete:
                    await self._follow(self._file)
            finally:
                if self._file is not None:
                    self._file.save()
                    self._file.close()
                    self._file = None
                os.close(lock)

    async def _acquire_lock(self) -> int:
        """Acquire the single-writer lock. The kernel releases it if the agent dies."""
        lock = os.open(self._backend_dir / "log.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        give_up = _CLOCK.monotonic() + _BUSY_S
        try:
            while True:
                try:
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    return lock
                except BlockingIOError:
                    if _CLOCK.monotonic() > give_up:
                        self._ready.set()
                    await asyncio.sleep(_BUSY_PAUSE_S)
        except BaseException:
            os.close(lock)
            raise

    async def _follow(self, file: LogFile) -> None:
        """Copy output until the container exits, across any outages of dockerd."""
        while True:
            disconnects = self._watch.disconnects
            try:
                state = await self._state()
                self._live = {*STREAMS} if state and state["Status"] == "created" else set()
                if state and state["Status"] not in _ENDED:
                    await self._listen(file)
                    state = await self._wait_for_exit(disconnects)
                if state is None:
                    return
                if state["Status"] in _ENDED:
                    is_unbroken = disconnects == self._watch.disconnects
                    await self._copy_from_docker_log(
                        file, {*STREAMS} - self._live if is_unbroken else {*STREAMS}
                    )
                    file.is_complete = True
                    return
            except (BackendError, OSError, TimeoutError):  # dockerd is down, or the disk is full
                await asyncio.sleep(SILENCE_S)

    async def _state(self) -> Any:
        """Return the container's state, or None if it was removed."""
        found = await self._engine.find(f"/containers/{self._source.container}/json")
        return found and found["State"]

    async def _wait_for_exit(self, disconnects: int) -> Any:
        """Wait until the container exits or dockerd disconnects, and return the state.

        The container's output has closed, which usually means that it is about to exit.
        """
        while True:
            changed = self._watch.next_change(self._source.handle)
            state = await self._state()
            is_over = state is None or state["Status"] in _ENDED
            if is_over or disconnects != self._watch.disconnects:
                return state
            with suppress(TimeoutError):
                await asyncio.wait_for(changed.wait(), 1.0)

    async def _listen(self, file: LogFile) -> None:
        """Attach and copy output until it closes or dockerd disconnects."""
        path = f"/containers/{self._source.container}/attach?stream=1&stdout=1&stderr=1"
        connection = await self._engine.open_stream(path)
        self._live_output = LiveOutputBuffer()
        reader = asyncio.create_task(self._read_live_output(file, connection))
        removal = asyncio.create_task(self._cancel_on_removal(reader))
        try:
            if not self._live:
                await self._catch_up(file)
            self._ready.set()
            while not reader.done():
                took_s = await self._sync_with_docker_log(file)
                await self._wait_until_sync_due(reader, took_s * _PAUSE_FACTOR)
        finally:
            for task in (reader, removal):
                task.cancel()
            await asyncio.wait([reader, removal])
            connection.close()
        if not reader.cancelled():
            reader.result()  # re-raises the task's exception

    async def _sync_with_docker_log(self, file: LogFile) -> float:
        """Catch up with Docker's log or write a checkpoint, if due. Return the seconds taken."""
        started_at = _CLOCK.monotonic()
        self._sync_needed.clear()
        if self._is_behind():
            await self._catch_up(file)
        elif self._is_checkpoint_due(file):
            self._next_checkpoint_at = started_at + _CHECKPOINT_EVERY_S
            await self._checkpoint(file)
        return _CLOCK.monotonic() - started_at

    async def _cancel_on_removal(self, reader: "asyncio.Task[None]") -> None:
        """Cancel the reader when the container is removed.

        The engine does not close the stream of a container that was never started.
        """
        while True:
            changed = self._watch.next_change(self._source.handle)
            with suppress(BackendError, DockerNoResponseError, TimeoutError):
                if await self._state() is None:
                    reader.cancel()
                    return
            await changed.wait()

    async def _wait_until_sync_due(self, reader: "asyncio.Task[None]", pause_s: float) -> None:
        """Wait until Docker's log must be read again, and then wait at least `pause_s` more.

        A stream that is not yet copied from the live output also ends the first wait, if it pauses
        at the end of a line.
        """
        unmatched = self._live_output.streams - self._live
        waits = any(self._live_output.is_at_line_end(stream) for stream in unmatched)
        changed = asyncio.create_task(self._sync_needed.wait())
        await asyncio.wait(
            [reader, changed],
            timeout=SILENCE_S if waits else None,
            return_when=asyncio.FIRST_COMPLETED,
        )
        changed.cancel()
        await asyncio.wait([reader], timeout=max(pause_s, PAUSE_S + 0.01))

    async def _read_live_output(self, file: LogFile, connection: DockerRawStream) -> None:
        frames = Frames(is_terminal=self._source.is_terminal)
        while data := await connection.read(_CHUNK_BYTES):
            now = _CLOCK.wall()
            at = timestamp(now)
            for stream, chunk in frames.feed(data):
                self._live_output.add(stream, chunk, is_unmatched=stream not in self._live)
                if stream in self._live:
                    file.write(stream, chunk, at)
            self._live_output.record_time(now)
            if self._is_behind() or self._is_checkpoint_due(file):
                self._sync_needed.set()

    def _is_behind(self) -> bool:
        return not self._live_output.streams <= self._live

    def _is_checkpoint_due(self, file: LogFile) -> bool:
        written = sum(file.written.values())
        is_due = _CLOCK.monotonic() >= self._next_checkpoint_at
        return is_due and written - self._checkpoint_bytes > _CHECKPOINT_EVERY_BYTES

    async def _catch_up(self, file: LogFile) -> None:
        """Copy output from Docker's own log for the streams that are not yet copied live.

        Once the end of that log is found in a stream's live output, the stream switches to live
        output.
        """
        requested_at, received_bytes = _CLOCK.wall(), self._live_output.bytes_received
        await self._copy_from_docker_log(file, {*STREAMS} - self._live)
        for stream in self._live_output.streams - self._live:
            more = self._live_output.after_logged(
                stream, self._logged[stream], received_bytes[stream]
            )
            if more is not None:
                file.write(stream, more, timestamp(_CLOCK.wall()))
                self._live.add(stream)
        if self._live_output.is_logged(self._last_logged, requested_at):
            self._mark_caught_up(file)

    async def _checkpoint(self, file: LogFile) -> None:
        """Record the current position in Docker's own log, before the engine drops old entries."""
        requested_at, received_bytes = _CLOCK.wall(), self._live_output.bytes_received
        last: dict[str, Message] = {}
        self._logged = dict.fromkeys(STREAMS, b"")
        async for stream, message in self._read_docker_log({"tail": _LAST_LINES}, {*STREAMS}):
            last[stream] = self._last_logged = message
            self._logged[stream] = (self._logged[stream] + message.text)[-MATCH_BYTES:]
        for stream, message in last.items():
            more = self._live_output.after_logged(
                stream, self._logged[stream], received_bytes[stream]
            )
            if more is not None and message.text.endswith(b"\n"):
                written = file.written[stream] - len(more)
                file.positions[stream] = DockerLogPosition(message.at, ALL, written)
                self._checkpoint_bytes = sum(file.written.values())
        if self._live_output.is_logged(self._last_logged, requested_at):
            self._mark_caught_up(file)
        file.save()

    def _mark_caught_up(self, file: LogFile) -> None:
        """Advance the positions to the end of Docker's own log, which now has all live output.

        A stream that ends with a complete line is copied from the live output from now on. A stream
        that has produced no live output is still copied from Docker's log.
        """
        assert self._last_logged is not None
        last_at = self._last_logged.at
        for name, position in file.positions.items():
            if self._live_output.is_at_line_end(name):
                file.positions[name] = DockerLogPosition(last_at, ALL, file.written[name])
                self._live.add(name)
            elif name not in self._live_output.streams and position.is_at_line_end:
                file.positions[name] = position._replace(at=last_at, messages=ALL)
        self._checkpoint_bytes = sum(file.written.values())
        file.save()

    async def _copy_from_docker_log(self, file: LogFile, streams: set[str]) -> None:
        """Copy the missing output from Docker's own log, and advance the positions."""
        if not streams:
            return
        reading = DockerLogPass(dict(file.positions), dict(file.written))
        params = {"since": since(file.positions[name] for name in streams)}
        async for stream, message in self._read_docker_log(params, streams):
            self._last_logged = message
            new = reading.take(stream, message)
            if new is not None:
                self._logged[stream] = (self._logged[stream] + message.text)[-MATCH_BYTES:]
            if new:
                file.write(stream, new, f"{message.at.removesuffix('Z')}+00:00")
        file.positions |= {name: reading.positions[name] for name in streams}

    async def _read_docker_log(
        self, params: dict[str, str], streams: set[str]
    ) -> AsyncIterator[tuple[str, Message]]:
        path = f"/containers/{self._source.container}/logs"
        wanted = {name: "1" if name in streams else "0" for name in STREAMS}
        frames = Frames()
        async with self._engine.request(
            "GET", path, {"timestamps": "1", **wanted, **params}, timeout_s=None
        ) as response:
            if self._source.is_terminal:
                for message in parse_terminal_messages(await response.read()):
                    yield STREAMS[0], message
                return
            async for data in response.content.iter_any():
                for stream, chunk in frames.feed(data):
                    yield stream, parse_message(chunk)
