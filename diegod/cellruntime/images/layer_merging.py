"""Moves the files of a layer without whiteouts into a clone of its base image. Blocking.

The result equals the unpacked layer: directories are merged, and any other entry replaces that of
the base image. No link is followed, and no file of the base image is changed.
"""

import os
import shutil
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def open_directory(name: str | Path, parent: int | None = None) -> Iterator[int]:
    descriptor = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def move_into(output: Path, rootfs: Path) -> None:
    with open_directory(output) as source, open_directory(rootfs) as target:
        _move_children(source, target)


def _move_children(source: int, target: int) -> None:
    existing = set(os.listdir(target))
    for name in os.listdir(source):
        if name in existing:
            if not _is_directory(name, target):
                os.unlink(name, dir_fd=target)
            elif _is_directory(name, source):
                _merge(name, source, target)
                continue
            else:
                shutil.rmtree(name, dir_fd=target)
        os.rename(name, name, src_dir_fd=source, dst_dir_fd=target)


def _merge(name: str, source_parent: int, target_parent: int) -> None:
    with (
        open_directory(name, source_parent) as source,
        open_directory(name, target_parent) as target,
    ):
        status = os.fstat(source)
        _move_children(source, target)
        os.chown(target, status.st_uid, status.st_gid)
        os.chmod(target, stat.S_IMODE(status.st_mode))
        os.utime(target, ns=(status.st_mtime_ns, status.st_mtime_ns))


def _is_directory(name: str, parent: int) -> bool:
    return stat.S_ISDIR(os.lstat(name, dir_fd=parent).st_mode)
