"""Opens a path below a volume or a host directory, without following a link out of it.

Containers can change the directory during the lookup. The result is therefore a descriptor, and the
caller must mount that descriptor (as /proc/self/fd/N) instead of opening the path again.
"""

import errno
import os
import stat
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.rootfs import within

_REASONS = {
    errno.EXDEV: "a symbolic link points outside of the volume or directory",
    errno.ENOENT: "it does not exist. Create it first",
    errno.ENOTDIR: "one of its parents is not a directory",
}


def open_beneath(root: Path, subpath: str, *, create: bool = False) -> int:
    """Return an O_PATH descriptor of the directory or regular file at `subpath` below `root`.

    `root` must be a path that no container can change. Symbolic links are followed while they stay
    below it. With `create`, missing directories are created. Raises BackendError.
    """
    try:
        found = within.find_beneath(root, subpath, create=create)
    except OSError as error:
        why = _REASONS.get(error.errno or 0, error.strerror)
        raise BackendError(f"cannot mount the subpath {subpath}: {why}") from None
    if stat.S_IFMT(os.fstat(found).st_mode) not in (stat.S_IFDIR, stat.S_IFREG):
        os.close(found)
        raise BackendError(
            f"cannot mount the subpath {subpath}: it is neither a directory nor a regular file"
        )
    return found
