"""Initializes the directories of a volume that the image declares with `VOLUME`. Blocking.

The volume may have other data already, so that it was not filled from this image.
"""

import errno
import hashlib
import os
from collections.abc import Sequence
from pathlib import Path

from diegod.contracts.backend import BackendError, Mount
from diegod.rootfs import within
from diegod.rootfs.subpaths import open_beneath
from diegod.rootfs.volume_content import FinishCopy, fill_empty
from diegod.rootfs.volume_owner import chown_if_empty

#: A container has put a file or a symbolic link there, which is its data.
_OCCUPIED = (errno.EXDEV, errno.ENOTDIR, errno.ELOOP)


def fill_image_volumes(
    root: Path, mounts: Sequence[Mount], user: str, finish: FinishCopy = lambda _: None
) -> None:
    """Apply `Mount.image_volumes`. Call it after `chown_empty_mounts`, and before mounting any."""
    for mount in mounts:
        for inner in sorted(mount.image_volumes):
            try:
                _fill(root, mount, inner, user, finish)
            except OSError as error:
                raise BackendError(
                    f"cannot initialize {inner} in the volume at {mount.path}: {error.strerror}"
                ) from None


def _fill(root: Path, mount: Mount, inner: str, user: str, finish: FinishCopy) -> None:
    assert mount.source is not None
    opened = _open(mount.source, mount, inner)
    if opened is None:
        return
    try:
        directory = Path(f"/proc/self/fd/{opened}")
        if directory.is_dir():
            digest = hashlib.sha256(f"{mount.subpath}/{inner}".encode()).hexdigest()[:16]
            copy = mount.source.with_name(f"{mount.source.name}.fill-{digest}")
            fill_empty(root, f"{mount.path}/{inner}", directory, copy, finish)
            if mount.chown_if_empty:
                chown_if_empty(directory, root, user)
    finally:
        os.close(opened)


def _open(source: Path, mount: Mount, inner: str) -> int | None:
    """Create the directory if necessary. No symbolic link can redirect this out of the mount."""
    mounted = open_beneath(source, mount.subpath, create=mount.create_subpath)
    try:
        return within.find_beneath(Path(f"/proc/self/fd/{mounted}"), inner, create=True)
    except OSError as error:
        if error.errno in _OCCUPIED:
            return None
        raise
    finally:
        os.close(mounted)
