"""Prevents a server from starting on the files of another major version or distribution.

PostgreSQL rejects only the first. With another C library, its text indexes can return wrong rows.
"""

import fcntl
import os
from pathlib import Path

from diegod.database_tools.layout import FORMAT_FILE, IMAGE_FORMAT_FILE, VOLUME
from diegod.database_tools.system import DatabaseToolError, write_file


def image_format() -> str:
    """Return a value such as "postgres-17-debian-13"."""
    return Path(IMAGE_FORMAT_FILE).read_text("utf-8").strip()


def claim_volume() -> None:
    """Mark a new volume, and lock it until the process exits. Raises DatabaseToolError.

    A server's own lock does not work across containers, such as after `lrp scale`.
    """
    try:
        fcntl.flock(os.open(VOLUME, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        raise DatabaseToolError("another instance is using the volume. Run only one") from None
    if not Path(FORMAT_FILE).exists():
        write_file(FORMAT_FILE, image_format())
    if (found := Path(FORMAT_FILE).read_text("utf-8").strip()) != image_format():
        raise DatabaseToolError(
            f"the volume has the files of {found}, but the image is {image_format()}. Nothing was "
            "changed. Move the data to a new database with `diegod db export` and `db import`"
        )
