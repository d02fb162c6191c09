"""Pins the subpaths of a container's mounts: binds them to paths that no container can change.

The Docker Engine accepts only paths, and resolves them when the container starts. Another container
could replace a subpath with a symbolic link by then. So each subpath is opened safely and
bind-mounted into a per-container tmpfs, and the engine gets the path in that tmpfs. An engine that
does not see the tmpfs reports a missing path, instead of mounting an empty directory. The functions
in this module block.
"""

import ctypes
import os
import stat
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from diegod.contracts.backend import BackendError, Mount
from diegod.rootfs import inner_mounts
from diegod.rootfs.subpaths import open_beneath

_MS_BIND = 4096
_MNT_DETACH = 2

_libc = ctypes.CDLL(None, use_errno=True)
_libc.mount.argtypes = (*[ctypes.c_char_p] * 3, ctypes.c_ulong, ctypes.c_char_p)
_libc.umount2.argtypes = (ctypes.c_char_p, ctypes.c_int)


def pin(directory: Path, mounts: Sequence[Mount]) -> list[Mount]:
    """Return the mounts, with each subpath replaced by a source below `directory`."""
    if not any(mount.subpath or mount.is_descriptor for mount in mounts):
        return list(mounts)
    try:
        release(directory)
        directory.mkdir(mode=0o700, parents=True)
        _check(_libc.mount(b"tmpfs", os.fsencode(directory), b"tmpfs", 0, b"mode=700,size=64k"))
        return [_pin(directory / str(number), mount) for number, mount in enumerate(mounts)]
    except OSError as error:
        raise BackendError(f"cannot mount a subpath in {directory}: {error.strerror}") from None


def release(directory: Path) -> None:
    """Unmount the tmpfs at `directory` and the bind mounts in it, if the directory exists.

    No file in a bind mount's source is deleted.
    """
    if not directory.exists():
        return
    while _libc.umount2(os.fsencode(directory), _MNT_DETACH) == 0:
        continue
    with suppress(FileNotFoundError):
        directory.rmdir()


def _pin(target: Path, mount: Mount) -> Mount:
    if mount.source is not None and mount.is_descriptor:
        return _pin_descriptor(target, mount, mount.source)
    if mount.source is None or not mount.subpath:
        return mount
    found = open_beneath(mount.source, mount.subpath, create=mount.create_subpath)
    try:
        if stat.S_ISDIR(os.fstat(found).st_mode):
            target.mkdir()
        else:
            target.touch()
        source = f"/proc/self/fd/{found}".encode()
        _check(_libc.mount(source, os.fsencode(target), None, _MS_BIND, None))
    finally:
        os.close(found)
    return replace(mount, source=target, subpath="")


def _pin_descriptor(target: Path, mount: Mount, source: Path) -> Mount:
    """Bind `source` and the mounts nested in it at `target`, and return the updated mount.

    The tree is assembled at a temporary path and then bound in one step, so the Docker Engine never
    sees a partial tree.
    """
    draft = target.with_suffix(".draft")
    for each in (draft, target):
        if source.is_dir():
            each.mkdir()
        else:
            each.touch()
    inner_mounts.mount(source, draft, inner_mounts.MS_BIND)
    inner_mounts.mount(None, draft, inner_mounts.MS_PRIVATE)
    inner_mounts.attach_inner(draft, mount.inner)
    inner_mounts.mount(draft, target, inner_mounts.MS_BIND | inner_mounts.MS_REC)
    _check(_libc.umount2(os.fsencode(draft), _MNT_DETACH))
    return replace(mount, source=target, is_descriptor=False, inner=())


def _check(result: int) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
