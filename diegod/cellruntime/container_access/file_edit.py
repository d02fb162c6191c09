"""Replaces the content of one file, and retains its owner, mode and extended attributes.

It runs in the archiver, with the container's root and permissions, so it imports nothing later.
"""

import errno
import io
import os
import shutil
import stat
import tempfile
from contextlib import suppress
from typing import IO

#: Content that waits in the cell's memory, because the file's directory is not writable.
BUFFERED_BYTES_MAX = 16 << 20
_PIECE_BYTES = 256 << 10
_NEW_FILE_MODE = 0o644
_WRITE_BITS = 0o222
_DENIED = (errno.EACCES, errno.EPERM, errno.EROFS)


def replace_content(path: str, source: IO[bytes], size: int, mode: int | None) -> None:
    """Write `size` bytes to the file at `path`, following links. Raises OSError.

    The file is unchanged until all content has arrived. If a rename is not permitted, or would
    change the owner, the file is then overwritten in place.
    """
    before = _writable_file(path, mode)
    if before is None:
        os.makedirs(os.path.dirname(os.path.realpath(path)), exist_ok=True)
    path = os.path.realpath(path)
    try:
        descriptor, temporary = tempfile.mkstemp(prefix=".diegod-", dir=os.path.dirname(path))
    except OSError as error:
        if before is None or error.errno not in _DENIED or size > BUFFERED_BYTES_MAX:
            raise
        _overwrite(path, before, _receive(source, size, io.BytesIO()), mode)
        return
    try:
        with open(descriptor, "w+b") as file:
            _receive(source, size, file)
            try:
                _set_attributes(descriptor, path, before, mode)
                os.rename(temporary, path)
            except OSError as error:
                # EBUSY: the file is a mount point. EINVAL: the user namespace lacks its owner.
                if before is None or error.errno not in (*_DENIED, errno.EBUSY, errno.EINVAL):
                    raise
                _overwrite(path, before, file, mode)
    finally:
        with suppress(FileNotFoundError):
            os.unlink(temporary)


def _writable_file(path: str, mode: int | None) -> os.stat_result | None:
    """Return None for a new file. Even root needs an explicit mode to replace a read-only one."""
    if os.path.basename(path) in ("", ".", ".."):
        raise _error(errno.EISDIR, path)
    try:
        status = os.stat(path)
    except FileNotFoundError:
        resolved = os.path.realpath(path)  # `missing/../file` can exist
        return None if resolved == path else _writable_file(resolved, mode)
    if not stat.S_ISREG(status.st_mode):
        raise _error(errno.EISDIR if stat.S_ISDIR(status.st_mode) else errno.EINVAL, path)
    if mode is None:
        is_writable = bool(status.st_mode & _WRITE_BITS) and os.access(path, os.W_OK)
    else:
        is_writable = status.st_uid == os.getuid() or os.access(path, os.W_OK)
    if not is_writable:
        raise _error(errno.EROFS if os.statvfs(path).f_flag & os.ST_RDONLY else errno.EACCES, path)
    return status


def _receive(source: IO[bytes], size: int, file: IO[bytes]) -> IO[bytes]:
    while size:
        if not (data := source.read(min(size, _PIECE_BYTES))):
            raise OSError(errno.EIO, "the content is incomplete")
        size -= file.write(data)
    file.flush()
    return file


def _set_attributes(new: int, path: str, before: os.stat_result | None, mode: int | None) -> None:
    if before is not None:
        os.fchown(new, before.st_uid, before.st_gid)
        with suppress(OSError):  # not every file system has them
            for name in os.listxattr(path):
                if name.startswith(("user.", "system.posix_acl_")):
                    os.setxattr(new, name, os.getxattr(path, name))
    default = _NEW_FILE_MODE if before is None else stat.S_IMODE(before.st_mode)
    os.fchmod(new, default if mode is None else mode)


def _overwrite(path: str, before: os.stat_result, content: IO[bytes], mode: int | None) -> None:
    with open(_open_for_writing(path, before), "wb") as file:
        opened = os.fstat(file.fileno())
        if not (os.path.samestat(opened, before) and stat.S_ISREG(opened.st_mode)):
            raise _error(errno.ESTALE, path)  # a process has replaced it, perhaps with a device
        if mode is not None and mode != stat.S_IMODE(before.st_mode):
            os.fchmod(file.fileno(), mode)
        try:
            if size := content.tell():  # a full disk must not leave a part of the content
                os.posix_fallocate(file.fileno(), 0, size)
        except OSError as error:
            if error.errno in (errno.ENOSPC, errno.EDQUOT):  # not every file system supports it
                file.truncate(opened.st_size)
                raise
        content.seek(0)
        shutil.copyfileobj(content, file, _PIECE_BYTES)
        file.truncate()


def _open_for_writing(path: str, before: os.stat_result) -> int:
    flags = os.O_WRONLY | os.O_NONBLOCK | os.O_NOCTTY
    if os.access(path, os.W_OK):
        return os.open(path, flags)
    os.chmod(path, stat.S_IMODE(before.st_mode) | stat.S_IWUSR)  # its owner has passed a mode
    try:
        return os.open(path, flags)
    finally:
        os.chmod(path, stat.S_IMODE(before.st_mode))


def _error(number: int, path: str) -> OSError:
    return OSError(number, os.strerror(number), path)
