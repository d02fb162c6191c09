"""Reserves disk space, so that workloads can be stopped and removed after the disk has filled."""

import ctypes
import os
import shutil
import sys
from contextlib import suppress
from pathlib import Path

_RESERVE_MB_MAX = 32
_FALLOC_FL_KEEP_SIZE = 1
_START_FILE = "disk-reserve"
_FULL_BYTES = 16 << 20


def reserve_growth(file: Path, min_free_mb: int) -> None:
    """Allocate space after the end of a file, which no other writer can use. Blocking.

    Nothing is reserved while the disk is nearly full, or if its file system does not support it.
    """
    size = min(_RESERVE_MB_MAX, min_free_mb // 16) << 20
    if sys.platform != "linux" or not size:
        return
    libc = ctypes.CDLL(None)
    fallocate = getattr(libc, "fallocate64", None) or libc.fallocate  # musl has only the latter
    with suppress(OSError), file.open("r+b") as opened:
        found = os.fstat(opened.fileno())
        is_reserved = found.st_blocks * 512 >= found.st_size + size // 2
        if not is_reserved and shutil.disk_usage(file).free > 2 * size:
            span = ctypes.c_int64(found.st_size), ctypes.c_int64(size)
            fallocate(opened.fileno(), _FALLOC_FL_KEEP_SIZE, *span)


def reserve_for_start(data: Path, min_free_mb: int) -> None:
    """Create the reserve of a role that writes new files when it starts. Blocking."""
    with suppress(OSError):
        if not (data / _START_FILE).exists():
            (data / _START_FILE).touch()
    reserve_growth(data / _START_FILE, min_free_mb)


def release_if_full(data: Path) -> None:
    """Call this only at a start: the process that has filled the disk may use the space too."""
    with suppress(OSError):
        if shutil.disk_usage(data).free < _FULL_BYTES:
            (data / _START_FILE).unlink()
