"""Restores the holes of sparse files, which restic writes as zeros. Blocking."""

import ctypes
import os
import stat
from pathlib import Path

_BLOCK_BYTES, _READ_BYTES = 4096, 1 << 20
_ZEROS = bytes(_BLOCK_BYTES)
_PUNCH_HOLE = 3  # with FALLOC_FL_KEEP_SIZE


def dig_holes(directory: Path) -> None:
    """Replace each block of zeros with a hole. No container may have the directory."""
    for parent, _, names in os.walk(directory):
        for path in (os.path.join(parent, name) for name in names):
            found = os.lstat(path)
            if stat.S_ISREG(found.st_mode) and found.st_size >= _BLOCK_BYTES:
                with open(path, "r+b", buffering=0) as file:
                    _dig(file.fileno(), found)


def _dig(file: int, found: os.stat_result) -> None:
    """Replace one file's zero blocks with holes.

    A change also updates the file's times, and clears its capabilities.
    """
    attributes = {name: os.getxattr(file, name) for name in os.listxattr(file)}
    start = end = 0
    for offset in range(0, found.st_size, _READ_BYTES):
        data = os.pread(file, _READ_BYTES, offset)
        for at in range(0, len(data) if _ZEROS in data else 0, _BLOCK_BYTES):
            if data.startswith(_ZEROS, at):
                if offset + at != end:
                    _punch(file, start, end)
                    start = offset + at
                end = offset + at + _BLOCK_BYTES
    _punch(file, start, end)
    for name, value in attributes.items() if end else ():
        os.setxattr(file, name, value)
    os.utime(file, ns=(found.st_atime_ns, found.st_mtime_ns))


def _punch(file: int, start: int, end: int) -> None:
    """Punch a hole. The result is ignored: a file system without holes retains the zeros."""
    if end > start:
        length = ctypes.c_int64(end - start)
        ctypes.CDLL(None).fallocate64(file, _PUNCH_HOLE, ctypes.c_int64(start), length)
