"""Replaces files atomically, and syncs directories so that new names survive a power failure."""

import os
from contextlib import suppress
from pathlib import Path


def sync_file(path: Path) -> None:
    """Sync a file that other code has written."""
    with path.open("rb") as file:
        os.fsync(file.fileno())


def sync_directory(folder: Path) -> None:
    """Sync a directory so that its new entries are durable. Windows neither can nor needs to."""
    if not hasattr(os, "O_DIRECTORY"):
        return
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def write_atomically(
    path: Path,
    content: bytes | str,
    *,
    mode: int | None = None,
    owner: tuple[int, int] | None = None,
    sync: bool = False,
    is_shared: bool = False,
) -> None:
    """Write a file so that readers see either the old or the complete new one. Raises OSError.

    With `sync`, this also holds after a power failure. To make the new file durable, also call
    `sync_directory`. Set `is_shared` if other processes may write the file at the same time.
    """
    temporary = path.with_name(f".{path.name}.{os.getpid() if is_shared else 'new'}")
    flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | getattr(os, "O_BINARY", 0)
    try:
        with open(os.open(temporary, flags, 0o666 if mode is None else mode), "wb") as file:
            if mode is not None and hasattr(os, "fchmod"):
                os.fchmod(file.fileno(), mode)  # regardless of the umask
            if owner is not None:
                os.fchown(file.fileno(), *owner)
            file.write(content.encode() if isinstance(content, str) else content)
            if sync:
                file.flush()
                os.fsync(file.fileno())
        temporary.replace(path)
    except BaseException:
        with suppress(OSError):
            temporary.unlink()
        raise
