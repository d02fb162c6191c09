"""Maintains a private copy of a directory that containers are writing to. Blocking.

Containers control every name in the source, so it is read only through descriptors, and no symbolic
link is followed. rsync and restic open files by path, and could be redirected to the host's files.
"""

import errno
import os
import shutil
import stat
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from diegod.cellruntime.volumes.backups.sparse_files import is_sparse

_FICLONE = 0x40049409
_BLOCK_BYTES = 256 * 1024
DEPTH_MAX = 200

_FileVersion = tuple[int, int, int, int]


class DirectoryMirror:
    """`reserve_bytes` of the target's file system stay free."""

    def __init__(self, source: Path, target: Path, reserve_bytes: int = 0) -> None:
        self.source = source
        self.target = target
        #: The relative path of a directory that the volume's workload can rebuild, or "".
        self.optional = ""
        self._omitted = ""
        self._reserve_bytes = reserve_bytes
        self._copied: dict[str, _FileVersion] = {}
        self._first_links: dict[int, str] = {}
        self._changes = 0
        self._settled_ns = 0
        self._check: Callable[[], None] = lambda: None

    def update(self, settled_ns: int, check: Callable[[], None] = lambda: None) -> int:
        """Copy the entries that may have changed since the last pass, and return their number.

        A file that changed after `settled_ns` can change again without a new timestamp, so the next
        pass compares it too. `check` is called often, and can raise an exception to stop the pass.
        """
        self._settled_ns, self._check = settled_ns, check
        self._changes = 0
        self._first_links.clear()
        with _opened(str(self.source), os.O_PATH | os.O_DIRECTORY) as root:
            self._copy(root, str(self.target), 0)
        return self._changes

    def omit_optional(self) -> None:
        """Omit the optional directory from the copy, starting with the next pass."""
        if self.optional:
            self._omitted, self.optional = f"{self.target}/{self.optional}", ""

    def _copy(self, source: int, target: str, depth: int) -> None:
        found = os.fstat(source)
        is_changed = self._copied.pop(target, None) != version_of(found)
        self._changes += is_changed
        if is_changed:
            self._remove_unless_reusable(target, found)
        if stat.S_ISDIR(found.st_mode):
            self._copy_directory(source, target, depth)
        elif stat.S_ISREG(found.st_mode):
            self._copy_file(source, target, found, is_changed)
        elif is_changed and stat.S_ISLNK(found.st_mode):
            os.symlink(os.readlink("", dir_fd=source), target)
        elif is_changed:
            os.mknod(target, found.st_mode, found.st_rdev)
        if is_changed or stat.S_ISDIR(found.st_mode):
            _copy_attributes(source, target, found)
        if found.st_ctime_ns < self._settled_ns:
            self._copied[target] = version_of(found)

    def _copy_directory(self, source: int, target: str, depth: int) -> None:
        if depth > DEPTH_MAX:
            raise OSError(errno.ELOOP, f"directories are nested more than {DEPTH_MAX} deep")
        with suppress(FileExistsError):
            os.mkdir(target, 0o700)
        surplus = set(os.listdir(target))
        for name in sorted(os.listdir(_path_of(source))):
            self._check()
            if self._copy_entry(source, name, f"{target}/{name}", depth + 1):
                surplus.discard(name)
        for name in surplus:
            self._changes += 1
            self._remove(f"{target}/{name}")

    def _copy_entry(self, directory: int, name: str, target: str, depth: int) -> bool:
        """Return False if the entry was deleted meanwhile, is omitted, or is a socket."""
        if target == self._omitted:
            return False
        try:
            found = os.stat(name, dir_fd=directory, follow_symlinks=False)
            if stat.S_ISSOCK(found.st_mode):
                return False
            is_plain = stat.S_ISREG(found.st_mode) and found.st_nlink == 1
            if is_plain and self._copied.get(target) == version_of(found):
                return True
            entry = os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=directory)
        except FileNotFoundError:
            self._changes += 1
            return False
        try:
            self._copy(entry, target, depth)
        finally:
            os.close(entry)
        return True

    def _copy_file(self, source: int, target: str, found: os.stat_result, is_changed: bool) -> None:
        first = self._first_links.setdefault(found.st_ino, target) if found.st_nlink > 1 else target
        if first != target:
            with suppress(FileNotFoundError):
                os.unlink(target)
            os.link(first, target)
            return
        if not is_changed:
            return
        with (
            _opened(_path_of(source), os.O_RDONLY | os.O_NONBLOCK) as reading,
            _opened(target, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW) as writing,
        ):
            self._require_space(writing)
            os.ftruncate(writing, found.st_size)
            if not _share_blocks(reading, writing):
                self._copy_blocks(reading, writing, found.st_size)
            if not is_sparse(found) and is_sparse(copied := os.fstat(writing)):
                self._require_space(writing, found.st_size - copied.st_blocks * 512)
                os.posix_fallocate(writing, 0, found.st_size)

    def _copy_blocks(self, source: int, target: int, size: int) -> None:
        """Write only the blocks that differ, so that holes stay holes."""
        offset = 0
        while (offset := min(_next_data(each, offset, size) for each in (source, target))) < size:
            self._check()
            end = min(offset + _BLOCK_BYTES, size, _end_of_data(source, offset, size))
            block = os.pread(source, end - offset, offset)
            if not block:  # it was truncated, which the next pass detects
                return
            if block == os.pread(target, len(block), offset):
                offset += len(block)
                continue
            self._require_space(target)
            offset += os.pwrite(target, block, offset)

    def _require_space(self, file: int, needed_bytes: int = 0) -> None:
        space = os.fstatvfs(file)
        if space.f_bavail * space.f_frsize < self._reserve_bytes + needed_bytes:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def _remove_unless_reusable(self, target: str, wanted: os.stat_result) -> None:
        try:
            old = os.lstat(target)
        except FileNotFoundError:
            return
        is_reusable = stat.S_ISDIR(old.st_mode) or (stat.S_ISREG(old.st_mode) and old.st_nlink == 1)
        if not is_reusable or stat.S_IFMT(old.st_mode) != stat.S_IFMT(wanted.st_mode):
            self._remove(target)

    def _remove(self, target: str) -> None:
        self._copied.pop(target, None)
        if not stat.S_ISDIR(os.lstat(target).st_mode):
            os.unlink(target)
            return
        for name in os.listdir(target):
            self._remove(f"{target}/{name}")
        os.rmdir(target)


def _copy_attributes(source: int, target: str, found: os.stat_result) -> None:
    os.chown(target, found.st_uid, found.st_gid, follow_symlinks=False)
    if stat.S_ISLNK(found.st_mode):
        os.utime(target, ns=(found.st_atime_ns, found.st_mtime_ns), follow_symlinks=False)
        return
    with suppress(OSError):  # some file systems have no extended attributes
        for name in set(os.listxattr(target)) - set(os.listxattr(_path_of(source))):
            os.removexattr(target, name)
    shutil.copystat(_path_of(source), target)


def _share_blocks(source: int, target: int) -> bool:
    """Return False unless the file system supports reflinks, as XFS and Btrfs do."""
    import fcntl  # not on Windows, whose cells load this module

    try:
        fcntl.ioctl(target, _FICLONE, source)
    except OSError:
        return False
    return True


def _next_data(file: int, offset: int, size: int) -> int:
    try:
        return os.lseek(file, offset, os.SEEK_DATA)
    except OSError as error:
        return size if error.errno == errno.ENXIO else offset


def _end_of_data(file: int, offset: int, size: int) -> int:
    """Return `size` if the offset is in a hole."""
    with suppress(OSError):
        if (end := os.lseek(file, offset, os.SEEK_HOLE)) > offset:
            return end
    return size


def version_of(found: os.stat_result) -> _FileVersion:
    return found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns


def _path_of(descriptor: int) -> str:
    return f"/proc/self/fd/{descriptor}"


@contextmanager
def _opened(path: str, flags: int) -> Iterator[int]:
    descriptor = os.open(path, flags, 0o600)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
