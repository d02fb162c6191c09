"""An exclusive file lock that is released when the process exits."""

import os

try:
    import fcntl
except ImportError:  # Windows cannot read a locked range, so lock a byte far past the content
    import msvcrt

    _LOCK_OFFSET = 1 << 30

    def hold(descriptor: int) -> None:
        os.lseek(descriptor, _LOCK_OFFSET, os.SEEK_SET)
        try:
            msvcrt.locking(descriptor, msvcrt.LK_NBLCK, 1)  # type: ignore[attr-defined]
        except PermissionError as error:
            raise BlockingIOError(*error.args) from None
        finally:
            os.lseek(descriptor, 0, os.SEEK_SET)
else:

    def hold(descriptor: int) -> None:
        """Lock the file. Raise BlockingIOError if another process holds the lock."""
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
