"""Lets the agent read files on a container's drive without exposing anything else.

Links on the drive are created by the container, and could point to the host or to another machine,
so none is followed.
"""

import os
import stat
from pathlib import Path

from diegod_windows_hcs.paths import below_root

_MOUNT_POINT = 0xA0000003  # IO_REPARSE_TAG_MOUNT_POINT: a junction, which is not a symbolic link


def read_beginning(volume: str, path: str, bytes_max: int) -> bytes | None:
    """Return the start of a regular file, or None if there is none. Raise OSError on failure."""
    steps = below_root(path)
    if steps is None:
        return None
    at = Path(volume)
    drive = at.stat().st_dev
    for step in steps:
        at = at / step
        try:
            found = at.lstat()
        except (FileNotFoundError, NotADirectoryError):
            return None
        if stat.S_ISLNK(found.st_mode) or getattr(found, "st_reparse_tag", 0) == _MOUNT_POINT:
            return None
    if not stat.S_ISREG(found.st_mode):
        return None
    with at.open("rb") as file:
        # Check the open file, because a link may have been created since the checks above.
        opened = os.fstat(file.fileno())
        return file.read(bytes_max) if opened.st_dev == drive else None
