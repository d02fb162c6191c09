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
from diegod.oci.procfs import readable
from diegod.world import linux

#: The whole environment of a tool. The agent's is not passed on, because it may hold secrets.
TOOL_ENVIRONMENT = {"PATH": DEFAULT_PATH}
TOOL_TIMEOUT_S = 60.0
#: Enough for the listing of a table with thousands of ports.
_OUTPUT_MAX = 4 << 20


@dataclass(frozen=True)
class Finished:
    status: int
    output: str  # stdout and stderr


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
    """Start a tool in its own session, so that Ctrl-C in the agent's terminal does not reach it."""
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


async def wait_for_exit(child: "subprocess.Popen[bytes]") -> int:
    """Wait for a child to exit, and return its status. Several tasks may wait at once."""
    if (status := child.poll()) is not None:
        return status
    descriptor = linux.pidfd_open(child.pid)  # a child's PID is not reused until it is reaped
    try:
        await readable(descriptor)
    finally:
        os.close(descriptor)
    return child.wait()


async def run(argv: Sequence[str], text: str = "") -> Finished:
    """Run a tool with `text` as its input. Use this only for tools with little output."""
    with tempfile.TemporaryFile() as input_file, tempfile.TemporaryFile() as output_file:
        input_file.write(text.encode())
        input_file.seek(0)
        child = spawn(argv, stdin=input_file.fileno(), output=output_file.fileno())
        try:
            async with asyncio.timeout(TOOL_TIMEOUT_S):
                status = await wait_for_exit(child)
        except TimeoutError:
            child.kill()
            await wait_for_exit(child)
            name = " ".join(argv[:2])
            raise BackendError(f"{name} timed out after {TOOL_TIMEOUT_S:g} s") from None
        output_file.seek(0)
        return Finished(status, output_file.read(_OUTPUT_MAX).decode(errors="replace"))
