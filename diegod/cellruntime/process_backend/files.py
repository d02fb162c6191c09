"""Reads a file that a process has written, with no more permissions than that process has.

A plain process uses the host's file system, so its paths are host paths. A final symbolic link is
not followed. If the process runs as a different user than the agent, only files owned by that user
are read; otherwise a link in the path, or a hard link, would expose files that only the agent may
read.
"""

import os
import stat
from pathlib import Path

from diegod.cellruntime.process_backend.records import UserIds

_OPEN = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC


def read_beginning(path: Path, bytes_max: int, user: UserIds | None) -> bytes | None:
    """Return the start of a file, or None unless it is a regular file that `user` may read.

    Raise OSError if reading fails.
    """
    try:
        if not _may_read(path.lstat(), user):  # check first: opening a device has side effects
            return None
        descriptor = os.open(path, _OPEN)
    except (FileNotFoundError, NotADirectoryError):
        return None
    with os.fdopen(descriptor, "rb") as file:
        # the file may have been replaced since
        if not _may_read(os.fstat(file.fileno()), user):
            return None
        return file.read(bytes_max)


def _may_read(found: os.stat_result, user: UserIds | None) -> bool:
    return stat.S_ISREG(found.st_mode) and (user is None or found.st_uid == user.uid)
