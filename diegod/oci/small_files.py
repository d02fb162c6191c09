"""Reads and writes small files in three system calls.

Starting a container touches dozens of files. `open` needs eight system calls for each, and at every
one another thread can take the GIL.
"""

import os
from pathlib import Path

_PIECE_BYTES = 1 << 16


def read(path: str | Path) -> bytes:
    """Read a regular file, or a /proc or /sys file that is shorter than a page."""
    file = os.open(path, os.O_RDONLY)
    try:
        pieces = [os.read(file, _PIECE_BYTES)]
        while len(pieces[-1]) == _PIECE_BYTES:
            pieces.append(os.read(file, _PIECE_BYTES))
        return b"".join(pieces)
    finally:
        os.close(file)


def write_kernel_file(path: str, value: object) -> None:
    """Write a value to a file in /proc or /sys."""
    file = os.open(path, os.O_WRONLY)
    try:
        os.write(file, str(value).encode())
    finally:
        os.close(file)


def overwrite_json(path: str | Path, data: bytes) -> None:
    """Overwrite a JSON file in one write, and pad the data with spaces to the old length.

    The file is not truncated, because that would make ext4 flush it to disk.
    """
    file = os.open(path, os.O_WRONLY | os.O_CREAT, 0o600)
    try:
        write_all(file, data.ljust(os.lseek(file, 0, os.SEEK_END)))
    finally:
        os.close(file)


def write_all(file: int, data: bytes) -> None:
    """Write all of `data`, starting at offset 0."""
    written = 0
    while written < len(data):
        written += os.pwrite(file, data[written:], written)
