"""Opens and copies files that a container wrote, without following links. Blocking."""

import os
import stat
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from diegod.cellruntime.builds.reserve import BuildReserve
from diegod.cellruntime.images.image import ImageFault
from diegod.cellruntime.images.kept_images import PIECE_BYTES
from diegod.cellruntime.images.manifest import InvalidImageError
from diegod.cellruntime.images.refusals import ImageAttemptError


@dataclass
class WriteBudget:
    """Limits the bytes that are stored for one image, and stops a thread that is cancelled."""

    reserve: BuildReserve
    size_mb_max: int
    cancelled: threading.Event
    _spent: int = 0

    def spend(self, size: int) -> None:
        """Call this before writing. Raises InvalidImageError."""
        self._spent += size
        if self._spent > self.size_mb_max << 20:
            raise InvalidImageError(
                f"the output is larger than {self.size_mb_max} MB: remove files, or raise disk_mb"
            )
        self.check_cancelled()

    def check_disk(self, size: int) -> None:
        if self.reserve.spare_bytes() < size:
            raise ImageAttemptError(ImageFault.NO_ROOM, self.reserve.reason)

    def check_cancelled(self) -> None:
        if self.cancelled.is_set():
            raise InterruptedError("the task was cancelled")


@contextmanager
def open_file(name: str, parent: int) -> Iterator[int]:
    """Open a path that was a regular file. This cannot block, even if the file was replaced."""
    descriptor = os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=parent)
    try:
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            raise InvalidImageError(f"{name!r} is not a regular file")
        yield descriptor
    finally:
        os.close(descriptor)


def read_exactly(descriptor: int, size: int, budget: WriteBudget) -> Iterator[bytes]:
    """Yield exactly `size` bytes. The holes of a sparse file count as data."""
    budget.spend(size)
    while size:
        budget.check_cancelled()
        budget.check_disk(size)  # each time, because others write to the disk too
        piece = os.read(descriptor, min(size, PIECE_BYTES))
        if not piece:
            raise InvalidImageError("a file was truncated while it was read")
        size -= len(piece)
        yield piece
