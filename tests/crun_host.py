"""A private mount namespace in which crun runs on any host. The host's mounts do not change."""

import ctypes
import os
import stat
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from diegod_runc.runtime_choice import hybrid_controllers

from diegod.oci import syscalls

_CLONE_FS, _CLONE_NEWNS = 0x200, 0x20000
_UNIFIED = Path("/sys/fs/cgroup/unified")
_libc = ctypes.CDLL(None, use_errno=True)


@contextmanager
def host_for_crun() -> Iterator[None]:
    """Move the calling thread into the namespace. Threads and processes that it starts follow.

    The namespace has no hybrid cgroups. It has its own /dev/null, whose owner must not change.
    """
    directory = os.getcwd()
    with open("/proc/thread-self/ns/mnt") as original:
        _check(_libc.unshare(_CLONE_NEWNS))
        try:
            subprocess.run(["mount", "--make-rslave", "/"], check=True)
            if hybrid_controllers():
                syscalls.unmount(_UNIFIED)
                # The directory below the mount belongs to the host, and crun would write to it.
                syscalls.mount_tmpfs(_UNIFIED, "mode=755", executable=False)
            _replace_dev_null()
            yield
            assert os.stat(os.devnull).st_uid == 0, "crun changed the owner of /dev/null"
        finally:
            _check(_libc.unshare(_CLONE_FS))  # setns fails while other threads share this state
            _check(_libc.setns(original.fileno(), _CLONE_NEWNS))
            os.chdir(directory)


def _replace_dev_null() -> None:
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", directory], check=True)
        try:
            node = Path(directory, "null")
            os.mknod(node, stat.S_IFCHR, os.stat(os.devnull).st_rdev)
            node.chmod(0o666)
            syscalls.bind(node, Path(os.devnull))
        finally:
            syscalls.unmount(Path(directory))


def _check(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
