"""Forwards container logs to `[telemetry] container_logs_to`, from a thread of its own.

It reads the log files like any other reader, so a slow target blocks no container, and the files
are its buffer. It stores its positions, so it resumes after a restart of the cell.
"""

import asyncio
import json
import threading
from collections import deque
from collections.abc import Iterator
from contextlib import closing, suppress
from contextvars import copy_context
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

import structlog
from google.protobuf.message import DecodeError

from diegod.cellruntime.logs.lines import LogLines, LogPlace
from diegod.cellruntime.logs.reader import STREAMS, chunks_of
from diegod.models.logs.period import LogPeriod
from diegod.models.logs.splitting import LineSplitter
from diegod.models.timestamps import NS_PER_S, nanoseconds
from diegod.telemetry.container_targets import ContainerLine, send_lines
from diegod.v1.stream_pb2 import LogChunk, LogOwner, RetainedLog
from diegod.world import Clock
from diegod.world.atomic_files import write_atomically

#: Logs that wait for an unavailable syslog or Loki target. The oldest ones are skipped.
WAITING_LOGS_MAX = 10_000
_LINE_BYTES_MAX = 64 * 1024
_BATCH_BYTES = 256 * 1024
_LINE_OVERHEAD_BYTES = 32
_POLL_S = 1.0
_STOP_S = 2.0
#: After each batch, the thread pauses for this multiple of its duration, because it holds the GIL.
_PAUSE_FACTOR = 4

_log = structlog.get_logger(__name__)


class ForwardedFiles(Protocol):
    def log_path(self, handle: str) -> Path | None: ...

    def has_container(self, handle: str) -> bool: ...


@dataclass
class _Cursor:
    owner: LogOwner
    place: LogPlace = field(default_factory=LogPlace)
    sent: LogPlace = field(default_factory=LogPlace)  # `place` without the current batch
    is_read: bool = False  # the container is gone, and no output is left
    splitter: LineSplitter = field(default_factory=lambda: LineSplitter(_LINE_BYTES_MAX))
    last_ns: int = 0

    def line(self, chunk: LogChunk, text: bytes) -> ContainerLine:
        """Build a line to forward.

        Each line gets its own time, because Loki drops a repeated line with the same time.
        """
        at_ns = nanoseconds(chunk.at)
        self.last_ns = self.last_ns + 1 if 0 <= self.last_ns - at_ns < NS_PER_S else at_ns
        return ContainerLine(self.owner, STREAMS[chunk.stream].decode(), self.last_ns, text)


class ContainerLogForwarder:
    def __init__(self, cell_id: str, files: ForwardedFiles, positions: Path, clock: Clock) -> None:
        self._cell_id, self._files, self._positions, self._clock = cell_id, files, positions, clock
        self._stop = threading.Event()
        self._target = ""
        self._since: float | None = None  # when forwarding was enabled
        self._added: deque[tuple[str, RetainedLog]] = deque()
        self._cursors: dict[str, _Cursor] = {}  # the next one to read is the first
        self._batch: list[ContainerLine] = []
        self._stored = ""
        self._problem = ""
        self._load()

    def set_target(self, target: str) -> None:
        """Set the target. An empty one disables forwarding, and that period is never sent."""
        self._since = (self._since or self._clock.wall()) if target else None
        self._target = target

    def add(self, handle: str, log: RetainedLog) -> None:
        self._added.append((handle, log))

    async def keep_forwarding(self) -> None:
        """Run the forwarding thread until cancelled.

        The thread is a daemon, so a target that hangs cannot prevent the cell's exit.
        """
        thread = threading.Thread(target=copy_context().run, args=(self._run,), daemon=True)
        thread.start()
        try:
            await asyncio.Event().wait()
        finally:
            self._stop.set()
            await asyncio.to_thread(thread.join, _STOP_S)

    def _run(self) -> None:
        pause_s = 0.0
        while not self._stop.wait(pause_s):
            started_s, pause_s = self._clock.monotonic(), _POLL_S
            if self.forward():
                pause_s = min(_POLL_S, (self._clock.monotonic() - started_s) * _PAUSE_FACTOR)

    def forward(self) -> bool:
        """Send one batch. Return whether more lines are waiting. Blocking."""
        target, since, has_more = self._target, self._since, False
        try:
            self._register(WAITING_LOGS_MAX if target else 0)
            if not target or since is None:
                self._batch = []
            elif not self._batch:
                has_more = self._fill_batch(LogPeriod.between(since, None))
            problem = (
                send_lines(target, self._cell_id, self._batch, self._stop.wait)
                if self._batch
                else ""
            )
            if not problem:
                self._finish_batch()
            self._store(since)
        except OSError as error:
            problem = str(error)
        if problem and not self._problem:
            _log.warning("container_logs.send_failed", why=problem)
        self._problem = problem
        return has_more and not problem

    def _register(self, count_max: int) -> None:
        if not self._added:
            return
        while self._added:
            handle, log = self._added.popleft()
            if log.HasField("first_at") or self._files.has_container(handle):
                self._cursors.setdefault(handle, _Cursor(log.owner))
        for handle in [*self._cursors]:
            if len(self._cursors) > count_max and not self._files.has_container(handle):
                del self._cursors[handle]
                if count_max:
                    _log.warning("container_logs.skipped", handle=handle)

    def _fill_batch(self, period: LogPeriod) -> bool:
        """Read one block of each log in turn, so a busy container does not delay a quiet one."""
        size_bytes, unread = 0, deque(self._cursors)
        while unread and size_bytes < _BATCH_BYTES:
            handle = unread.popleft()
            cursor = self._cursors[handle] = self._cursors.pop(handle)
            before = cursor.place
            for line in self._read_block(handle, cursor, period):
                self._batch.append(line)
                size_bytes += len(line.text) + _LINE_OVERHEAD_BYTES
            if cursor.place != before:
                unread.append(handle)
        return bool(unread)

    def _read_block(
        self, handle: str, cursor: _Cursor, period: LogPeriod
    ) -> Iterator[ContainerLine]:
        is_gone, streams = not self._files.has_container(handle), STREAMS.values()
        lines = LogLines(
            lambda: self._files.log_path(handle),
            0,
            streams,
            cursor.place,
            period=period,
            follow=False,
        )
        with closing(lines):
            records = lines.next()
            cursor.place, cursor.is_read = lines.place, is_gone and not records
        if lines.has_gap:
            _log.warning("container_logs.skipped", handle=handle)
        for chunk in chunks_of(records, period):
            yield from (cursor.line(chunk, text) for text in cursor.splitter.feed(chunk))
        if cursor.is_read:
            yield from (cursor.line(*each) for each in cursor.splitter.finish())

    def _finish_batch(self) -> None:
        self._batch = []
        self._cursors = {handle: each for handle, each in self._cursors.items() if not each.is_read}
        for cursor in self._cursors.values():
            cursor.sent = cursor.place

    def _store(self, since: float | None) -> None:
        cursors = self._cursors.items() if since else ()
        logs = {
            handle: (each.owner.SerializeToString().hex(), *each.sent) for handle, each in cursors
        }
        text = json.dumps({"since": since, "logs": logs}, sort_keys=True) if since else ""
        if text != self._stored:
            write_atomically(self._positions, text)
            self._stored = text

    def _load(self) -> None:
        """Load the stored positions.

        Without a readable file, forwarding starts at the current time.
        """
        with suppress(OSError, ValueError, DecodeError):
            self._stored = self._positions.read_text()
            stored = json.loads(self._stored)
            for handle, (owner, part, offset) in stored["logs"].items():
                place = LogPlace(part, offset)
                self._cursors[handle] = _Cursor(
                    LogOwner.FromString(bytes.fromhex(owner)), place, place
                )
            self._since = stored["since"]
