"""Flushes files and directory entries to disk with fsync.

The store's own commits do not need this module, because LMDB flushes them automatically.
"""

import os
from collections.abc import Sequence
from pathlib import Path


def flush_file(path: Path) -> None:
    """Flush a file that other code has written."""
    _flush(path, os.O_RDONLY)


def flush_directories(directories: Sequence[Path]) -> None:
    """Flush these directories. A new file is durable only after its directory entry is flushed."""
    for directory in directories:
        _flush(directory, os.O_RDONLY | os.O_DIRECTORY)


def _flush(path: Path, flags: int) -> None:
    descriptor = os.open(path, flags | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
