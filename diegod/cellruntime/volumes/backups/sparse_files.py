"""Restores which blocks of a file are allocated, which restic does not record. Blocking."""

import ctypes
import os
import stat
from collections.abc import Iterator
from pathlib import Path

_BLOCK_BYTES, _READ_BYTES = 4096, 1 << 20
_ZEROS = bytes(_BLOCK_BYTES)
_LIST = "sparse"
_PUNCH_HOLE = 3  # with FALLOC_FL_KEEP_SIZE


def is_sparse(found: os.stat_result) -> bool:
    return found.st_blocks * 512 < found.st_size


def list_sparse_files(directory: Path) -> None:
    """Write the names of the files with holes next to the directory, for `restore_allocation`."""
    names = (
        os.path.relpath(path, directory) for path, found in _files(directory) if is_sparse(found)
    )
    directory.with_name(_LIST).write_bytes(b"\0".join(map(os.fsencode, names)))


def restore_allocation(directory: Path) -> None:
    """Give the sparse files their holes, and the others all their blocks.

    A database allocates its log in advance, so that it can write on a full disk. A backup without
    the list treats all files as sparse. No container may have the directory.
    """
    listed = directory.with_name(_LIST)
    names = listed.read_bytes().split(b"\0") if listed.exists() else None
    sparse = None if names is None else {f"{directory}/{os.fsdecode(each)}" for each in names}
    for path, found in _files(directory):
        has_holes = sparse is None or path in sparse
        if has_holes or is_sparse(found):
            with open(path, "r+b", buffering=0) as file:
                _reallocate(file.fileno(), found, has_holes=has_holes)


def _files(directory: Path) -> Iterator[tuple[str, os.stat_result]]:
    for parent, _, names in os.walk(directory):
        for path in (os.path.join(parent, name) for name in names):
            found = os.lstat(path)
            if stat.S_ISREG(found.st_mode) and found.st_size >= _BLOCK_BYTES:
                yield path, found


def _reallocate(file: int, found: os.stat_result, *, has_holes: bool) -> None:
    """A change also updates the file's times, and clears its capabilities."""
    attributes = {name: os.getxattr(file, name) for name in os.listxattr(file)}
    if has_holes:
        _dig(file, found.st_size)
    else:
        os.posix_fallocate(file, 0, found.st_size)
    for name, value in attributes.items():
        os.setxattr(file, name, value)
    os.utime(file, ns=(found.st_atime_ns, found.st_mtime_ns))


def _dig(file: int, size: int) -> None:
    """Replace each block of zeros with a hole."""
    start = end = 0
    for offset in range(0, size, _READ_BYTES):
        data = os.pread(file, _READ_BYTES, offset)
        for at in range(0, len(data) if _ZEROS in data else 0, _BLOCK_BYTES):
            if data.startswith(_ZEROS, at):
                if offset + at != end:
                    _punch(file, start, end)
                    start = offset + at
                end = offset + at + _BLOCK_BYTES
    _punch(file, start, end)


def _punch(file: int, start: int, end: int) -> None:
    """Punch a hole. The result is ignored: a file system without holes retains the zeros."""
    if end > start:
        length = ctypes.c_int64(end - start)
        ctypes.CDLL(None).fallocate64(file, _PUNCH_HOLE, ctypes.c_int64(start), length)
