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
from diegod.process.statuses import FAILED, NOT_CURABLE, StartError

LOCK_FILE = ".lock"
_CLEAN_FILE = ".clean"
_MODE = 0o700
#: Gone as soon as somebody makes room, so a restart is worth while.
_FULL = (errno.ENOSPC, errno.EDQUOT)
_DISK_ERRORS = (errno.EROFS, errno.EIO)


class FolderInUse(StartError):  # noqa: N818 - a refusal in the words of the operator
    """Another process holds it: its pid (0 where that doesn't show yet), and since when it does."""

    def __init__(self, path: Path, pid: int, since_s: float) -> None:
        started = datetime.fromtimestamp(since_s).strftime("%H:%M")
        super().__init__(
            f"data directory {path} is in use by pid {pid or 'unknown'} (started {started}). "
            "Stop that process, or choose another directory."
        )
        self.pid = pid
        self.since_s = since_s


@dataclass(frozen=True)
class HeldFolder:
    """Released when the process ends, however it ends."""

    path: Path
    descriptor: int

    def release(self) -> None:
        os.close(self.descriptor)


def hold(path: Path) -> HeldFolder:
    """Make the folder if need be, and keep every other process out of it."""
    descriptor = -1
    try:
        descriptor = _open_lock(path)
        file_lock.hold(descriptor)
        os.ftruncate(descriptor, 0)
        os.write(descriptor, f"{os.getpid()}\n".encode())
    except OSError as error:
        refusal = _refusal(path, descriptor, error)
        if descriptor >= 0:
            os.close(descriptor)
        raise refusal from None
    return HeldFolder(path, descriptor)


def note_clean(path: Path) -> None:
    """By who holds it: outside of the folder nothing is left of the role."""
    (path / _CLEAN_FILE).touch()


def is_clean(path: Path) -> bool:
    """Whether nobody has held it since that was noted: each holder writes into the lock."""
    try:
        return (path / _CLEAN_FILE).stat().st_mtime_ns >= (path / LOCK_FILE).stat().st_mtime_ns
    except FileNotFoundError:
        return False


def _open_lock(path: Path) -> int:
    """Beside the files of the role, never one of them: a store folder has to be empty at birth."""
    path.mkdir(mode=_MODE, parents=True, exist_ok=True)
    return os.open(path / LOCK_FILE, os.O_RDWR | os.O_CREAT, 0o600)


def _refusal(path: Path, descriptor: int, error: OSError) -> StartError:
    if isinstance(error, BlockingIOError):
        holder = os.read(descriptor, 64).decode(errors="replace").strip()
        since_s = os.fstat(descriptor).st_mtime
        return FolderInUse(path, int(holder) if holder.isdigit() else 0, since_s)
    is_full = error.errno in _FULL
    what_to_do = "Free disk space" if is_full else "Make it writable"
    return StartError(
        f"cannot use data directory {path} ({error.strerror}). {what_to_do}, or choose another.",
        FAILED if is_full or error.errno in _DISK_ERRORS else NOT_CURABLE,
    )
