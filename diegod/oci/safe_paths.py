"""Reads and writes files in an untrusted root file system.

Every path component is opened without following symbolic links, so a link such as `/etc -> /` or
`/etc/passwd -> /etc/shadow` in an image cannot reach the host's files.
"""

import errno
import os
import stat
from pathlib import Path

_SIZE_MAX = 1 << 20
_DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
_FILE = os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC  # non-blocking: it may be a FIFO


def _open(root: Path, path: str, flags: int) -> int:
    """Open a regular file. Raise OSError for any other type, or a symbolic link in the path."""
    *parents, name = path.strip("/").split("/")
    at = os.open(root, _DIRECTORY & ~os.O_NOFOLLOW)
    try:
        for parent in parents:
            deeper = os.open(parent, _DIRECTORY, dir_fd=at)
            os.close(at)
            at = deeper
        return _require_regular_file(os.open(name, flags | _FILE, dir_fd=at), path)
    finally:
        os.close(at)


def _require_regular_file(descriptor: int, path: str) -> int:
    if stat.S_ISREG(os.fstat(descriptor).st_mode):
        return descriptor
    os.close(descriptor)
    raise OSError(errno.EINVAL, "not a regular file", path)


def open_to_read(root: Path, path: str) -> int:
    """Return a descriptor of a regular file. Raise OSError on failure."""
    return _open(root, path, os.O_RDONLY)


def read_text(root: Path, path: str) -> str:
    """Return the first 1 MiB of a regular file, or "" if there is no such file."""
    try:
        descriptor = _open(root, path, os.O_RDONLY)
    except OSError:
        return ""
    try:
        size = min(os.fstat(descriptor).st_size, _SIZE_MAX)
        return os.read(descriptor, size).decode(errors="replace")
    finally:
        os.close(descriptor)


def replace_text(root: Path, path: str, text: str) -> None:
    """Overwrite an existing regular file."""
    with os.fdopen(_open(root, path, os.O_WRONLY), "w") as file:
        file.truncate()
        file.write(text)
