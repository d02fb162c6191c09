"""Makes a container's user the owner of its empty volumes. The functions in this module block."""

import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import BackendError, Mount
from diegod.rootfs import within
from diegod.rootfs.identity import ProcessUser, identify
from diegod.rootfs.subpaths import open_beneath
from diegod.rootfs.volume_content import is_empty

_BYTES_MAX = 1024 * 1024  # the read limit for /etc/passwd and /etc/group


def chown_empty_mounts(root: Path, mounts: Sequence[Mount], user: str) -> None:
    """Apply `Mount.chown_if_empty`. Call it after `fill_mounts`, and before mounting any."""
    for mount in mounts:
        if mount.source is None or not mount.chown_if_empty:
            continue
        try:
            chown_if_empty(mount.source, root, user)
            if mount.subpath:
                opened = open_beneath(mount.source, mount.subpath, create=mount.create_subpath)
                try:
                    chown_if_empty(Path(f"/proc/self/fd/{opened}"), root, user)
                finally:
                    os.close(opened)
        except OSError as error:
            raise BackendError(
                f"cannot set the owner of the volume at {mount.path}: {error.strerror}"
            ) from None


def resolve_user(root: Path, user: str) -> ProcessUser:
    """Look up a spec's `user` in the root file system `root`."""
    passwd, group = (
        (within.read_beginning(root, path, _BYTES_MAX) or b"").decode(errors="replace")
        for path in ("/etc/passwd", "/etc/group")
    )
    return identify(user, passwd, group)


def chown_if_empty(directory: Path, root: Path, user: str) -> None:
    with suppress(PermissionError):  # a file server can deny this, but allow the user's writes
        if directory.is_dir() and directory.stat().st_uid == 0 and is_empty(directory):
            owner = resolve_user(root, user)
            if owner.uid:
                os.chown(directory, owner.uid, owner.gid)
