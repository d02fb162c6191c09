"""Summarizes the metadata of a directory, to detect changes without reading its files. Blocking."""

import os
from hashlib import blake2b
from pathlib import Path
from typing import NamedTuple

from diegod.cellruntime.volumes.backups.mirror import DEPTH_MAX, version_of
from diegod.database_tools.layout import REPORT_NAME


class Fingerprint(NamedTuple):
    digest: bytes  # empty if a file can still change without a new timestamp
    size_bytes: int
    entries: int


def fingerprint(directory: Path, settled_ns: int) -> Fingerprint:
    """Follow no symbolic link. A database rewrites its report all the time, so it is ignored."""
    root = directory.stat()
    digest = blake2b(repr((root.st_ino, root.st_mode, root.st_uid, root.st_gid)).encode())
    size_bytes = entries = changed_ns = 0
    for parent, directories, files, descriptor in os.fwalk(directory):
        depth = len(Path(parent).parts) - len(directory.parts)
        directories.sort()
        for name in (*directories, *sorted(files)):
            if not depth and name == REPORT_NAME:
                continue
            try:
                found = os.stat(name, dir_fd=descriptor, follow_symlinks=False)
            except FileNotFoundError:
                changed_ns = settled_ns
                continue
            digest.update(repr((depth, name, version_of(found))).encode())
            size_bytes += found.st_blocks * 512
            entries += 1
            changed_ns = max(changed_ns, found.st_ctime_ns)
        if depth > DEPTH_MAX:  # the copy reports that
            directories.clear()
    return Fingerprint(digest.digest() if changed_ns < settled_ns else b"", size_bytes, entries)
