"""Wraps the mount and namespace system calls that Python 3.11 lacks."""

import ctypes
import errno
import os
import re
import struct
from pathlib import Path

_CLONE_NEWNET = 0x40000000
_MS_RDONLY = 1
_MS_NOSUID = 2
_MS_NODEV = 4
_MS_NOEXEC = 8
_MS_REMOUNT = 32
_MS_BIND = 4096
_MS_REC = 16384
_MS_PRIVATE = 1 << 18
_MNT_DETACH = 2
_UMOUNT_NOFOLLOW = 8
#: Many C libraries lack these calls. Their numbers are the same on every architecture.
_OPEN_TREE, _MOVE_MOUNT, _MOUNT_SETATTR = 428, 429, 442
_OPEN_TREE_CLONE = 1
_MOVE_MOUNT_FLAGS = 0x04 | 0x10  # the source is a descriptor; follow a link at the target
_MOUNT_ATTR_RDONLY = 1
_MOUNT_ATTR_IDMAP = 0x00100000
_AT_FDCWD = -100
_AT_EMPTY_PATH = 0x1000

_libc = ctypes.CDLL(None, use_errno=True)
_libc.mount.argtypes = (
    ctypes.c_char_p,
    ctypes.c_char_p,
    ctypes.c_char_p,
    ctypes.c_ulong,
    ctypes.c_char_p,
)
_libc.umount2.argtypes = (ctypes.c_char_p, ctypes.c_int)
_libc.unshare.argtypes = (ctypes.c_int,)
_libc.setns.argtypes = (ctypes.c_int, ctypes.c_int)


def _check(result: int, what: str) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), what)


def mount_points() -> list[Path]:
    r"""Return this process's mount points, decoding the kernel's octal escapes such as \040."""
    lines = Path("/proc/self/mountinfo").read_bytes().splitlines()
    escaped = (line.split()[4] for line in lines)
    return [
        Path(os.fsdecode(re.sub(rb"\\([0-7]{3})", lambda m: bytes([int(m[1], 8)]), path)))
        for path in escaped
    ]


def mount_overlay(target: Path, options: str) -> None:
    path = os.fsencode(target)
    _check(_libc.mount(b"overlay", path, b"overlay", 0, os.fsencode(options)), str(target))


def bind(source: Path, target: Path) -> None:
    result = _libc.mount(os.fsencode(source), os.fsencode(target), None, _MS_BIND, None)
    _check(result, str(target))


def bind_tree(source: Path, target: Path) -> None:
    """Bind `source` with its submounts. Later mounts do not propagate in either direction."""
    path = os.fsencode(target)
    flags = _MS_BIND | _MS_REC
    _check(_libc.mount(os.fsencode(source), path, None, flags, None), str(target))
    _check(_libc.mount(None, path, None, _MS_PRIVATE | _MS_REC, None), str(target))


def bind_id_mapped(source: Path, target: Path, user_namespace: int, *, read_only: bool) -> None:
    """Bind `source` so that the IDs on disk appear as the same IDs inside the user namespace."""
    path, clone = os.fsencode(source), _OPEN_TREE_CLONE | os.O_CLOEXEC
    mount = _libc.syscall(_OPEN_TREE, _AT_FDCWD, path, clone)
    _check(min(mount, 0), str(source))
    try:
        wanted = _MOUNT_ATTR_IDMAP | (_MOUNT_ATTR_RDONLY if read_only else 0)
        attributes = struct.pack("=QQQQ", wanted, 0, 0, user_namespace)
        size = ctypes.c_size_t(len(attributes))
        _check(
            _libc.syscall(_MOUNT_SETATTR, mount, b"", _AT_EMPTY_PATH, attributes, size),
            str(source),
        )
        place = os.fsencode(target)
        _check(
            _libc.syscall(_MOVE_MOUNT, mount, b"", _AT_FDCWD, place, _MOVE_MOUNT_FLAGS),
            str(target),
        )
    finally:
        os.close(mount)


def make_read_only(target: Path) -> None:
    """Make only the mount at `target` read-only, and retain its nosuid, nodev and noexec flags."""
    kept = os.statvfs(target).f_flag & (_MS_NOSUID | _MS_NODEV | _MS_NOEXEC)
    flags = _MS_REMOUNT | _MS_BIND | _MS_RDONLY | kept
    _check(_libc.mount(None, os.fsencode(target), None, flags, None), str(target))


def make_private(target: Path) -> None:
    """Stop later mounts below `target` from propagating to the mount that it was bound from."""
    _check(_libc.mount(None, os.fsencode(target), None, _MS_PRIVATE, None), str(target))


def mount_tmpfs(target: Path, options: str, *, executable: bool, read_only: bool = False) -> None:
    flags = _MS_NOSUID | _MS_NODEV | (0 if executable else _MS_NOEXEC)
    flags |= _MS_RDONLY if read_only else 0
    path = os.fsencode(target)
    _check(_libc.mount(b"tmpfs", path, b"tmpfs", flags, os.fsencode(options)), str(target))


def unmount(target: Path) -> None:
    """Detach every mount at `target` immediately, even if busy. Do nothing if there is none."""
    while _libc.umount2(os.fsencode(target), _MNT_DETACH | _UMOUNT_NOFOLLOW) == 0:
        continue
    number = ctypes.get_errno()
    if number not in (errno.EINVAL, errno.ENOENT):  # not a mount point; does not exist
        raise OSError(number, os.strerror(number), str(target))


def unshare_network() -> None:
    """Move only the calling thread into a new network namespace, permanently."""
    _check(_libc.unshare(_CLONE_NEWNET), "unshare(CLONE_NEWNET)")


def enter_network(namespace: int) -> None:
    """Move only the calling thread into an existing network namespace."""
    _check(_libc.setns(namespace, _CLONE_NEWNET), "setns(CLONE_NEWNET)")
