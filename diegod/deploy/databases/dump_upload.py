"""Opens a dump, checks its first bytes, and sends it to the task of an import."""

import asyncio
import os
import stat
from collections.abc import AsyncIterator, Callable
from concurrent.futures import Future
from contextlib import ExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from threading import Thread
from typing import TYPE_CHECKING, BinaryIO

from diegod.database_tools.dump_packing import DIRECTORY_FIX, HEAD_BYTES
from diegod.database_tools.pipes import frame
from diegod.database_tools.system import DatabaseToolError
from diegod.deploy.events import UploadProgress
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.models.quantities import amount

if TYPE_CHECKING:
    from diegod.client import RemoteProgram

_READ_BYTES = 1 << 20
_BAR_WIDTH = 30


@dataclass(frozen=True)
class DumpUpload:
    file: BinaryIO
    head: bytes
    total_bytes: int  # 0: unknown

    async def send(
        self, report: Callable[[UploadProgress], None], program: "RemoteProgram"
    ) -> None:
        """Send the dump.

        The input stays open afterwards, so the cell still stops the task if the client dies.
        """
        chunk, sent = self.head, 0
        while chunk:
            await program.write_input(frame(chunk))
            sent += len(chunk)
            report(UploadProgress(self._progress_text(sent), sent, self.total_bytes))
            chunk = await _read(self.file)
        await program.write_input(frame(b""))
        text = f"{amount(sent)} sent. Building indexes and statistics"
        report(UploadProgress(text, sent, sent))

    def _progress_text(self, sent: int) -> str:
        if sent > self.total_bytes:
            return f"{amount(sent)} sent"
        bar = "#" * (_BAR_WIDTH * sent // self.total_bytes)
        return f"[{bar:{_BAR_WIDTH}}] {amount(sent)} of {amount(self.total_bytes)}"


@asynccontextmanager
async def open_dump(
    source: Path | BinaryIO, detect: Callable[[bytes], str]
) -> AsyncIterator[DumpUpload]:
    """Open a dump. Raise DeployError if the file is unreadable, or `detect` rejects it."""
    with ExitStack() as stack:
        try:
            file = stack.enter_context(_open(source)) if isinstance(source, Path) else source
            head = b""
            while len(head) < HEAD_BYTES and (chunk := await _read(file)):
                head += chunk
            detect(head[:HEAD_BYTES])
        except DatabaseToolError as error:
            name = one_line(str(source)) if isinstance(source, Path) else "the input"
            raise DeployError(Reason.INVALID_REQUEST, f"cannot import {name}: {error}") from None
        yield DumpUpload(file, head, _size_bytes(file))


def _open(path: Path) -> BinaryIO:
    try:
        if path.is_dir():
            raise DatabaseToolError(f"it is a directory. {DIRECTORY_FIX}")
        return path.open("rb", buffering=0)
    except OSError as error:
        raise DatabaseToolError(error.strerror) from None


def _size_bytes(file: BinaryIO) -> int:
    with suppress(OSError):
        if stat.S_ISREG((status := os.fstat(file.fileno())).st_mode):
            return status.st_size
    return 0


async def _read(file: BinaryIO) -> bytes:
    """Read in a daemon thread, because a stalled pipe must not prevent the client's exit."""
    result: Future[bytes | None] = Future()
    result.set_running_or_notify_cancel()

    def read() -> None:
        try:
            result.set_result(file.read(_READ_BYTES))
        except BaseException as error:
            result.set_exception(error)

    Thread(target=read, daemon=True).start()
    try:
        chunk = await asyncio.wrap_future(result)
    except OSError as error:
        raise DeployError(Reason.FAILED, f"cannot read the dump: {error}") from None
    if chunk is None:
        raise DeployError(Reason.FAILED, "cannot read the dump from non-blocking input. Use a file")
    return chunk
