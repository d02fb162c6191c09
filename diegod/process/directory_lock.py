"""Locks a role's data directory for the lifetime of the process.

LMDB silently lets two processes open one directory, and two voters on one store would break Raft's
guarantees. So the lock is taken before anything in the directory is read.
"""

import errno
import os
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from diegod.process import file_lock
from diegod.process.statuses import FAILED, PERMANENT_FAILURE, StartError

LOCK_FILE = ".lock"
_CLEAN_FILE = ".clean"
_MODE = 0o700
#: These errors stop once disk space is freed, so a restart can help.
_FULL = (errno.ENOSPC, errno.EDQUOT)
_DISK_ERRORS = (errno.EROFS, errno.EIO)


class DirectoryInUse(StartError):  # noqa: N818  # named for the condition
    """Another process has locked the data directory. `pid` is 0 if it is not yet known."""

    def __init__(self, path: Path, pid: int, since_s: float) -> None:
        started = datetime.fromtimestamp(since_s).strftime("%H:%M")
        super().__init__(
            f"data directory {path} is in use by pid {pid or 'unknown'} (started {started}). "
            "Stop that process, or choose another directory."
        )
        self.pid = pid
        self.since_s = since_s


@dataclass(frozen=True)
class LockedDirectory:
    """A locked data directory. The lock is released when the process exits, even if it crashes."""

    path: Path
    descriptor: int

    def release(self) -> None:
        os.close(self.descriptor)


def hold(path: Path) -> LockedDirectory:
    """Create the directory if necessary, and lock it against all other processes."""
    descriptor = -1
    try:
        descriptor = _open_lock(path)
        file_lock.hold(descriptor)
        (path / _CLEAN_FILE).unlink(missing_ok=True)
        # The file retains its block, which a full disk could not allocate again.
        os.ftruncate(descriptor, os.write(descriptor, f"{os.getpid()}\n".encode()))
    except OSError as error:
        start_error = _start_error(path, descriptor, error)
        if descriptor >= 0:
            os.close(descriptor)
        raise start_error from None
    return LockedDirectory(path, descriptor)


def mark_clean(path: Path) -> None:
    """Record that the role left no resources, such as containers, outside its data directory.

    The caller must hold the directory's lock.
    """
    (path / _CLEAN_FILE).touch()


def is_clean(path: Path) -> bool:
    """Return whether no process has locked the directory since `mark_clean`.

    Each holder removes the mark. One of release 0.5 only writes to the lock file, whose time is
    too coarse to order two events within a few milliseconds.
    """
    try:
        return (path / _CLEAN_FILE).stat().st_mtime_ns >= (path / LOCK_FILE).stat().st_mtime_ns
    except FileNotFoundError:
        return False


def _open_lock(path: Path) -> int:
    """Open the lock file. It is outside the store's directory, which must be empty at creation."""
    path.mkdir(mode=_MODE, parents=True, exist_ok=True)
    return os.open(path / LOCK_FILE, os.O_RDWR | os.O_CREAT, 0o600)


def _start_error(path: Path, descriptor: int, error: OSError) -> StartError:
    if isinstance(error, BlockingIOError):
        holder = os.read(descriptor, 64).decode(errors="replace").strip()
        since_s = os.fstat(descriptor).st_mtime
        return DirectoryInUse(path, int(holder) if holder.isdigit() else 0, since_s)
    is_full = error.errno in _FULL
    what_to_do = "Free disk space" if is_full else "Make it writable"
    return StartError(
        f"cannot use data directory {path} ({error.strerror}). {what_to_do}, or choose another.",
        FAILED if is_full or error.errno in _DISK_ERRORS else PERMANENT_FAILURE,
    )
