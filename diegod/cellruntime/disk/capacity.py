"""Measures the disk space that a cell can offer, if its settings specify none."""

import shutil
from contextlib import suppress
from pathlib import Path

_FILE = "free-disk-mb"


def usable_disk_mb(data: Path) -> int:
    """Return the most free space that any start has found.

    Otherwise, a cell that starts while its disk is full would have no capacity afterwards.
    """
    usage, earlier_mb = shutil.disk_usage(data), 0
    with suppress(OSError, ValueError):
        earlier_mb = int((data / _FILE).read_text())
    if usage.free >> 20 <= earlier_mb <= usage.total >> 20:
        return earlier_mb
    with suppress(OSError):
        (data / _FILE).write_text(str(usage.free >> 20))
    return usage.free >> 20
