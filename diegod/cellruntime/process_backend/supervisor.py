"""Starts the process supervisor, the parent of all plain processes of one cell.

    python -m diegod.cellruntime.process_backend.supervisor --socket PATH --directory CELL_DIRECTORY

The command returns once a supervisor is serving. The supervisor keeps running in the background, in
its own session, even if the agent exits. It exits after a period without containers and clients,
and after a sweep. Its handlers are in `supervision`. It imports no third-party package, so that it
starts fast and stays small.
"""

import argparse
import ctypes
import fcntl
import os
import socket
import sys
from collections.abc import Sequence
from pathlib import Path

from diegod.cellruntime.process_backend.supervision import ContainerSupervisor
from diegod.world.clock import SystemClock

IDLE_S = 30.0
_PR_SET_CHILD_SUBREAPER = 36


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="diegod exec supervisor")
    parser.add_argument("--socket", type=Path, required=True)
    parser.add_argument("--directory", type=Path, required=True)
    parser.add_argument("--idle-s", type=float, default=IDLE_S)
    options = parser.parse_args(arguments)
    lock = _lock(options.directory / "supervisor.lock")
    if lock is None:
        return 0  # another supervisor is running or starting
    listener = _listen(options.socket)
    if os.fork() > 0:
        return 0
    _detach(options.directory)
    _adopt_orphans()
    os.pwrite(lock, f"{os.getpid()}\n".encode(), 0)  # for operators
    try:
        ContainerSupervisor(options.directory, listener, SystemClock(), options.idle_s).serve()
    finally:
        options.socket.unlink(missing_ok=True)
    return 0


def _lock(path: Path) -> int | None:
    """Take the lock that allows one supervisor per cell, and return its file descriptor.

    The lock is held until this process exits. Return None if another supervisor holds it.
    """
    lock = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(lock)
        return None
    return lock


def _listen(path: Path) -> socket.socket:
    path.unlink(missing_ok=True)  # the lock is held, so any existing socket is stale
    listener = socket.socket(socket.AF_UNIX)
    before = os.umask(0o177)
    try:
        listener.bind(str(path))
    finally:
        os.umask(before)
    listener.listen(64)
    return listener


def _detach(directory: Path) -> None:
    """Detach from the terminal, and redirect output (only internal errors) to a log file."""
    os.setsid()
    os.chdir(directory)
    null = os.open(os.devnull, os.O_RDONLY)
    log = os.open("supervisor.log", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
    for source, target in ((null, 0), (log, 1), (log, 2)):
        os.dup2(source, target)


def _adopt_orphans() -> None:
    """Become a subreaper, so that orphaned container processes can be found and reaped."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
