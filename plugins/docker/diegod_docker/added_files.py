"""Finds the files that a root file system adds to the base that it was cloned from. Blocking."""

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
    """Return the values that show whether an entry differs from the base.

    An unchanged file is a hard link, and an unchanged directory is a copy.
    """
    if not entry.is_dir(follow_symlinks=False):
        return (entry.inode(),)
    status = entry.stat(follow_symlinks=False)
    return status.st_mode, status.st_uid, status.st_gid, status.st_mtime_ns
