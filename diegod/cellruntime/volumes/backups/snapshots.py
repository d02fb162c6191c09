"""Stores a private copy of a volume's directory as a restic snapshot, and restores it."""

import asyncio
import os
import stat
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from diegod.cellruntime.layers.seeding import sync_file_system
from diegod.cellruntime.volumes.backups.sparse_files import list_sparse_files, restore_allocation
from diegod.models.backups.volumes import SHORT_ID_DIGITS, ExcludedVolumeError, VolumeBackupError
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.restic.runner import Restic, ResticSnapshot
from diegod.v1.volume_pb2 import VolumeBackup

#: The directory of a snapshot that has the files, with the owner and the mode of the volume's root.
TOP = "volume"


class IncompleteBackupError(VolumeBackupError):
    """restic stores a snapshot even if its files are deleted while it reads them."""


class NoSpaceError(VolumeBackupError):
    """The cell lacks the disk space for a backup or a restore."""


def require_linux() -> None:
    if sys.platform != "linux":
        raise ExcludedVolumeError("only cells on Linux have automatic backups")


async def store_snapshot(restic: Restic, host: str, copy: Path, backup: VolumeBackup) -> None:
    """Back up `copy`/TOP, and complete `backup` with its sizes and the start of its id."""
    await asyncio.to_thread(list_sparse_files, copy / TOP)
    sizes = await asyncio.to_thread(_measure, copy / TOP)
    backup.entries, backup.file_bytes, backup.hole_bytes = sizes
    tags = {
        "cluster": backup.cluster_id,
        "generation": backup.generation,
        "consistent": "yes" if backup.consistent else "no",
        **dict(zip(("entries", "bytes", "holes"), sizes, strict=True)),
    }
    backup.id = await restic.back_up(copy, [f"{k}={v}" for k, v in tags.items()], f"--host={host}")


async def restore_snapshot(
    restic: Restic, backup: VolumeBackup, scratch: Path, reserve_bytes: int
) -> Path:
    """Restore a backup below `scratch`, and return the path of its files."""
    is_sparse = bool(backup.hole_bytes) and await restic.version() >= (0, 15)
    needed_bytes = backup.file_bytes - (backup.hole_bytes if is_sparse else 0)
    target = await asyncio.to_thread(_create_target, scratch, needed_bytes + reserve_bytes)
    # Without a lock, so that a lost machine's lock causes no delay. --verify detects damage.
    options = ["--no-lock", "--verify", f"--target={target}", *["--sparse"] * is_sparse]
    await replace(restic, cache=None).run("restore", backup.id, *options)
    files = target / TOP
    if (await asyncio.to_thread(_measure, files))[:2] != (backup.entries, backup.file_bytes):
        raise IncompleteBackupError(f"backup {backup.id[:SHORT_ID_DIGITS]} is incomplete")
    if backup.hole_bytes:
        await asyncio.to_thread(restore_allocation, files)
    await asyncio.to_thread(sync_file_system, files)
    return files


def backup_of(snapshot: ResticSnapshot) -> VolumeBackup:
    def number(name: str) -> int:
        text = snapshot.value(name)
        return int(text) if text.isdecimal() and len(text) < 20 else 0

    return VolumeBackup(
        id=snapshot.id,
        taken_at=stamp(int(snapshot.taken_at_s * NS_PER_S)),
        cluster_id=snapshot.value("cluster"),
        generation=snapshot.value("generation"),
        consistent=snapshot.value("consistent") == "yes",
        entries=number("entries"),
        file_bytes=number("bytes"),
        hole_bytes=min(number("holes"), number("bytes")),
    )


def _create_target(scratch: Path, needed_bytes: int) -> Path:
    """Create the directory to restore into.

    The name is unique, because the restic of a killed agent may still be writing.
    """
    scratch.mkdir(mode=0o700, parents=True, exist_ok=True)
    space = os.statvfs(scratch)
    if space.f_bavail * space.f_frsize < needed_bytes:
        raise NoSpaceError(f"the cell needs {needed_bytes >> 20} MB of free disk space for it")
    return Path(tempfile.mkdtemp(dir=scratch))


def _measure(directory: Path) -> tuple[int, int, int]:
    """Return the number of entries (-1 without a directory), and the size of files and holes."""
    if directory.is_symlink() or not directory.is_dir():
        return -1, 0, 0
    entries = file_bytes = hole_bytes = 0
    for parent, directories, files in os.walk(directory):
        entries += len(directories) + len(files)
        for found in (os.lstat(f"{parent}/{name}") for name in files):
            if stat.S_ISREG(found.st_mode):
                file_bytes += found.st_size
                hole_bytes += max(0, found.st_size - found.st_blocks * 512)
    return entries, file_bytes, hole_bytes
