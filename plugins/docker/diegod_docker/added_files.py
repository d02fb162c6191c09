"""Compares a root file system with the base that it was cloned from, to find added files.

The functions in this module block.
"""

import os
from pathlib import Path


def added_paths(root: Path, base: Path) -> list[str] | None:
    """Return the relative paths to copy over the base, with parents first.

    Return None if copying is not enough, because a path was deleted or is no longer a directory.
    """
    paths: list[str] = []
    pending = [(".", True)]
    while pending:
        directory, is_in_base = pending.pop()
        new, old = _entries(root / directory), _entries(base / directory) if is_in_base else {}
        if old.keys() - new.keys():
            return None
        for name, entry in new.items():
            path, before = f"{directory}/{name}", old.get(name)
            is_directory = entry.is_dir(follow_symlinks=False)
            if before and before.is_dir(follow_symlinks=False) != is_directory:
                return None
            if before is None or _identity(before) != _identity(entry):
                paths.append(path)
            if is_directory:
                pending.append((path, before is not None))
    return paths


def _entries(directory: Path) -> dict[str, os.DirEntry[str]]:
    with os.scandir(directory) as entries:
        return {entry.name: entry for entry in entries}


def _identity(entry: os.DirEntry[str]) -> tuple[int, ...]:
    """Return the values to compare to detect whether a directory entry differs from the base.

    An unchanged file is a hard link to the base's file, so it has the same inode. An unchanged
    directory is a copy, so it has the same mode, owner and modification time.
    """
    if not entry.is_dir(follow_symlinks=False):
        return (entry.inode(),)
    status = entry.stat(follow_symlinks=False)
    return status.st_mode, status.st_uid, status.st_gid, status.st_mtime_ns
