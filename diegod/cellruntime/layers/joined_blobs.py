"""Reads the blobs of a file layer as one archive, without their headers. Blocking."""

import bisect
import io
import itertools
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any


class JoinedBlobs(io.RawIOBase):
    """Only one blob is open at a time."""

    def __init__(self, blobs: Sequence[Path], header_bytes: int) -> None:
        self._file: io.FileIO | None = None
        self._open_number = -1
        self._blobs = blobs
        self._header_bytes = header_bytes
        sizes = (blob.stat().st_size - header_bytes for blob in blobs)
        self._starts = [0, *itertools.accumulate(sizes)]
        self._position = 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        position = offset + (0, self._position, self._starts[-1])[whence]
        if position < 0:
            raise ValueError("negative offset")
        self._position = position
        return position

    def readinto(self, buffer: Any) -> int:
        number = bisect.bisect(self._starts, self._position) - 1
        if number == len(self._blobs):
            return 0
        if self._file is None or number != self._open_number:
            self._close_blob()
            self._file, self._open_number = io.FileIO(self._blobs[number]), number
        self._file.seek(self._header_bytes + self._position - self._starts[number])
        count = self._file.readinto(buffer) or 0
        self._position += count
        return count

    def close(self) -> None:
        self._close_blob()
        super().close()

    def _close_blob(self) -> None:
        if self._file is not None:
            self._file.close()
