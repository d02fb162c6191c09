"""Runs crun. It accepts runc's command line; this module handles the differences."""

import asyncio
import os
import re
import stat
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import ClassVar

from diegod.contracts.backend import BackendError, ProgramNotExecutable, ProgramNotFound
from diegod.contracts.exec import StandardStreams
from diegod.oci.processes import unread_bytes
from diegod.oci.procfs import Process

from diegod_runc.runc import EXITED_EARLY, ContainerPausedError, Runc

_READ_PAUSE_S = 0.002
_NOT_FOUND = re.compile(r"executable file `.*` not found|open (executable|`.*`): Not a directory")
_NOT_EXECUTABLE = re.compile(
    r"open (executable|`.*`): (Permission denied|Operation not permitted)"
    r"|the path `.*` (exists but it is not executable|is not a regular file)"
)
_PAUSED = re.compile(r"the container `.*` is paused")
#: crun 1.8 makes the container's user the owner of its standard streams, even of the host's
#: /dev/null, which conmon passes for unused streams. This script replaces /dev/null with pipes.
_WITHOUT_DEV_NULL = '[ -c /dev/stdout ] && exec >&2; [ -c /dev/stdin ] || exec "$@"; : | "$@"'


@dataclass(frozen=True)
class Crun(Runc):
    name: ClassVar[str] = "crun"
    exec_options: ClassVar[tuple[str, ...]] = ()
    #: crun 1.8 ignores window size changes, and drops the output of a command that exits quickly.
    relays_terminal: ClassVar[bool] = False

    def create_command(self, log: Path, *, user_namespace: bool) -> list[str]:
        command = super().create_command(log, user_namespace=user_namespace)
        if not user_namespace:  # crun switches to the container's own /dev/null first
            return command
        return ["/bin/sh", "-c", _WITHOUT_DEV_NULL, "sh", *command]

    async def start(self, handle: str, process: Process, log: Path) -> None:
        """Start a created container's command by writing to its FIFO, as `crun start` does."""
        fifo = self._fifo(handle)
        if not os.access(fifo, os.F_OK):
            await self.run("start", [handle], log)
            return
        if not await _deliver_byte(fifo, process):
            raise BackendError(EXITED_EARLY)
        with suppress(FileNotFoundError):
            os.unlink(fifo)

    def waits_for_start(self, handle: str, process: Process) -> bool:
        return os.access(self._fifo(handle), os.F_OK) and not process.has_called_exec()

    def error(self, message: str, program: str = "the command") -> BackendError:
        line = " ".join(message.split())
        if _PAUSED.match(line):
            return ContainerPausedError(line)
        if _NOT_FOUND.match(line):
            is_path = "/" in program
            why = "no such file or directory" if is_path else "executable file not found in $PATH"
            return ProgramNotFound(f"cannot run {program}: {why}")
        if _NOT_EXECUTABLE.match(line):
            return ProgramNotExecutable(f"cannot run {program}: permission denied")
        return BackendError(f"crun: {line}")

    def _spawn(
        self, argv: list[str], streams: StandardStreams, directory: Path
    ) -> "subprocess.Popen[bytes]":
        """Spawn crun with an empty pipe as its standard input in place of the host's /dev/null.

        crun 1.8 would make the container's user the owner of /dev/null.
        """
        if not _is_dev_null(streams.stdin):
            return super()._spawn(argv, streams, directory)
        with _empty_pipe() as stdin:
            return super()._spawn(argv, replace(streams, stdin=stdin), directory)


async def _deliver_byte(fifo: str, reader: Process) -> bool:
    """Write a byte, and wait until it is read. Return False if the reader exits first."""
    descriptor = os.open(fifo, os.O_RDWR | os.O_NONBLOCK)
    try:
        os.write(descriptor, b"\0")
        while unread_bytes(descriptor) and reader.alive():  # noqa: ASYNC110 (a read has no event)
            await asyncio.sleep(_READ_PAUSE_S)
        return not unread_bytes(descriptor)
    finally:
        os.close(descriptor)


def _is_dev_null(descriptor: int) -> bool:
    if descriptor == subprocess.DEVNULL:
        return True
    found = os.fstat(descriptor)
    return stat.S_ISCHR(found.st_mode) and found.st_rdev == os.stat(os.devnull).st_rdev


@contextmanager
def _empty_pipe() -> Iterator[int]:
    reading, writing = os.pipe()
    os.close(writing)
    try:
        yield reading
    finally:
        os.close(reading)
