"""Writes a container's output to its log file (`diegod.contracts.log_format`).

A chunk that does not end in a newline is written immediately as a partial record, so a prompt is
visible while the process waits. The cell reads the log and decides when to rotate it.
"""

import os
from collections.abc import Callable
from pathlib import Path

from diegod.contracts.log_format import encode, timestamp


class CriLog:
    """The only writer of one container's log."""

    def __init__(self, path: Path, wall: Callable[[], float]) -> None:
        self._path = path
        self._fd = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o640)
        self._wall = wall

    def write(self, stream: str, data: bytes) -> None:
        """Append all of the chunk's records, or none: half a record would corrupt the next one."""
        records = encode(timestamp(self._wall()), stream, data)
        size = os.fstat(self._fd).st_size
        try:
            written = 0
            while written < len(records):
                written += os.write(self._fd, records[written:])
        except OSError:
            os.ftruncate(self._fd, size)
            raise

    def reopen(self) -> None:
        """Rotate the log: continue in a new file of the same name.

        Do nothing unless the cell has already saved the current file with a second hard link.
        """
        if os.fstat(self._fd).st_nlink < 2:
            return
        temporary = self._path.with_suffix(".new")
        new = os.open(temporary, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_TRUNC, 0o640)
        temporary.replace(self._path)
        os.close(self._fd)
        self._fd = new

    def close(self) -> None:
        os.close(self._fd)
