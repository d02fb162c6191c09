"""Runs a command and waits for it on the event loop.

It avoids asyncio's subprocesses, which start one thread per process in Python 3.11. A pidfd in the
loop does the same with one system call, and does not need the loop's child watcher.
"""

import asyncio
import fcntl
import os
import subprocess
import sys
import tempfile
import termios
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from diegod.contracts.backend import DEFAULT_PATH, BackendError
from diegod.world import linux

from diegod_runc.procfs import readable

#: Tools get this and nothing of the agent's environment, which may hold secrets.
TOOL_ENVIRONMENT = {"PATH": DEFAULT_PATH}
TOOL_TIMEOUT_S = 60.0
#: Room for the list of a table with thousands of ports.
_OUTPUT_MAX = 4 << 20


@dataclass(frozen=True)
class Finished:
    status: int
    output: str  # both streams


def spawn(
    argv: Sequence[str],
    *,
    stdin: int = subprocess.DEVNULL,
    output: int = subprocess.DEVNULL,
    errors: int = subprocess.STDOUT,
    environment: Mapping[str, str] = TOOL_ENVIRONMENT,
    directory: Path = Path("/"),
    pass_fds: Sequence[int] = (),
) -> "subprocess.Popen[bytes]":
    """Start a tool in a session of its own, so that nobody's Ctrl-C reaches it."""
    try:
        return subprocess.Popen(
            argv,
            stdin=stdin,
            stdout=output,
            stderr=errors,
            env=dict(environment),
            cwd=directory,
            pass_fds=pass_fds,
            start_new_session=True,
        )
    except OSError as error:
        raise BackendError(f"cannot run {argv[0]}: {error.strerror}") from None


def unread_bytes(fifo: int) -> int:
    return int.from_bytes(fcntl.ioctl(fifo, termios.FIONREAD, bytes(4)), sys.byteorder)


async def ended(child: "subprocess.Popen[bytes]") -> int:
    """The exit status of a child, once it has ended. Any number may wait."""
    if (status := child.poll()) is not None:
        return status
    descriptor = linux.pidfd_open(child.pid)  # a child keeps its number until it was waited for
    try:
        await readable(descriptor)
    finally:
        os.close(descriptor)
    return child.wait()


async def run(argv: Sequence[str], text: str = "") -> Finished:
    """Run a tool with `text` as its input. Only for tools that say little."""
    with tempfile.TemporaryFile() as given, tempfile.TemporaryFile() as said:
        given.write(text.encode())
        given.seek(0)
        child = spawn(argv, stdin=given.fileno(), output=said.fileno())
        try:
            async with asyncio.timeout(TOOL_TIMEOUT_S):
                status = await ended(child)
        except TimeoutError:
            child.kill()
            await ended(child)
            name = " ".join(argv[:2])
            raise BackendError(f"{name} timed out after {TOOL_TIMEOUT_S:g} s") from None
        said.seek(0)
        return Finished(status, said.read(_OUTPUT_MAX).decode(errors="replace"))
