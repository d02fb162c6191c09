"""Compares a copied directory with another one, and merges it into a volume. Blocking.

A container can change the other directory meanwhile, so no symbolic link in it is followed.
"""

import filecmp
import os
import shutil
import stat
from collections.abc import Generator, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from diegod.rootfs import within
from diegod.rootfs.volume_content import copy_directory, is_empty


def has_changes(copy: Path, root: Path | None, path: str) -> bool:
    """Whether the copy has an entry that `path` of this root file system lacks."""
    found = within.find(root, path) if root and stat.S_ISDIR(within.mode(root, path) or 0) else None
    if found is None:
        return not is_empty(copy)
    with _opened(found) as original, closing(_differences(copy, original)) as differences:
        return next(differences, None) is not None


def merge_into_volume(copy: Path, volume: Path) -> bool:
    """Move the copy's entries into the volume, which need not exist yet.

    Return False and change nothing if a file differs: a mix of two databases would be corrupt.
    """
    if volume.exists() and not all(target for _, target in _differences(copy, volume)):
        return False
    volume.parent.mkdir(parents=True, exist_ok=True)
    staged = volume.with_name(f"{volume.name}.saved")
    shutil.rmtree(staged, ignore_errors=True)
    if copy.stat().st_dev == volume.parent.stat().st_dev:
        staged = copy
    else:
        copy_directory(copy.parent, f"/{copy.name}", staged)
    if not volume.exists():
        staged.rename(volume)
        return True
    if is_empty(volume):
        os.chown(volume, staged.stat().st_uid, staged.stat().st_gid)
        volume.chmod(stat.S_IMODE(staged.stat().st_mode))
    is_complete = True
    for entry, target in _differences(staged, volume):
        is_complete &= target is not None  # a running instance has just written that file
        if target is not None:
            entry.rename(target)
    if staged != copy:
        shutil.rmtree(staged)
    return is_complete


def _differences(source: Path, other: Path) -> Generator[tuple[Path, Path | None], None, None]:
    """Yield each entry that `other` lacks with its place there, or with None if it differs.

    A place is valid only until the next entry.
    """
    for entry in sorted(source.iterdir()):
        place = other / entry.name
        try:
            found = os.open(place, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC)
        except FileNotFoundError:
            yield entry, place
            continue
        with _opened(found) as pinned:
            mode = os.fstat(found).st_mode
            if stat.S_IFMT(mode) != stat.S_IFMT(entry.lstat().st_mode):
                yield entry, None
            elif stat.S_ISDIR(mode):
                yield from _differences(entry, pinned)
            elif not _has_same_content(entry, place if stat.S_ISLNK(mode) else pinned):
                yield entry, None


def _has_same_content(first: Path, second: Path) -> bool:
    if first.is_symlink():
        return first.readlink() == second.readlink()
    filecmp.clear_cache()  # its key is the path, and descriptors are reused
    return not first.is_file() or filecmp.cmp(first, second, shallow=False)


@contextmanager
def _opened(descriptor: int) -> Iterator[Path]:
    try:
        yield Path(f"/proc/self/fd/{descriptor}")
    finally:
        os.close(descriptor)
