"""Reads the properties of btrfs that btrfs-progs prints only as text, or not at all. Blocking."""

import os
import struct
from pathlib import Path
from typing import NamedTuple

# From <linux/btrfs.h>. A request contains the size of its structure.
_FS_INFO, _GET_SUBVOL_INFO = 0x8400941F, 0x81F8943C
_FS_ID = struct.Struct("=16x4s2s2s2s6s")
_SUBVOL_INFO = struct.Struct("=Q272xQ64xQ")  # treeid, generation and otransid
_SUBVOLUME_INODE = 256


class SubvolumeInfo(NamedTuple):
    subvolume_id: int
    #: The last committed transaction that changed it. `ctransid` is not suitable: it ignores the
    #: writes that btrfs recovers from its log after a power cut.
    changed_in: int
    created_in: int


def file_system_id(directory: Path) -> str:
    return "-".join(part.hex() for part in _FS_ID.unpack_from(_query(directory, _FS_INFO)))


def subvolume_info(subvolume: Path) -> SubvolumeInfo:
    return SubvolumeInfo(*_SUBVOL_INFO.unpack_from(_query(subvolume, _GET_SUBVOL_INFO)))


def is_subvolume(path: Path) -> bool:
    return os.path.lexists(path) and path.lstat().st_ino == _SUBVOLUME_INODE


def _query(directory: Path, request: int) -> bytes:
    import fcntl

    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        return fcntl.ioctl(descriptor, request, bytes(request >> 16 & 0x3FFF))
    finally:
        os.close(descriptor)
