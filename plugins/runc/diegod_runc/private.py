"""Keeps the values of a container's secrets off the disk. Blocking.

Each container with secrets gets a small tmpfs, outside any directory that might be backed up.
config.json contains the environment, so it is stored there too, and the bundle links to it.
"""

import errno
import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import BackendError, ContainerSpec, SecretFile
from diegod.rootfs.identity import ProcessUser

from diegod_runc import config_file, syscalls

#: A bound, not a reservation: as much as is written there is used.
_SIZE = "64m"


def furnish(
    place: Path, bundle: Path, spec: ContainerSpec, identify: Callable[[str], ProcessUser]
) -> list[Path]:
    """Where its secret files lie on the host, in their order. Done again, all is made anew.

    `identify`: who an owner of a file is in the container.
    """
    if not (spec.secret_variables or spec.secret_files):
        return []
    remove(place)
    place.mkdir(mode=0o700, parents=True)
    mount(place, _SIZE)
    config_file.keep_in(place, bundle)
    written = []
    for number, file in enumerate(spec.secret_files):
        written.append(place / str(number))
        _write(written[-1], file, identify(file.owner or spec.user))
    return written


def renew(bundle: Path, files: Sequence[SecretFile]) -> bool:
    """Whether one has changed. Each is bound into the container, so it stays the same file."""
    bound = config_file.bound_files(bundle)
    changed = [
        file
        for file in files
        if file.path in bound and bound[file.path].read_bytes() != file.content
    ]
    for file in changed:
        with bound[file.path].open("r+b", buffering=0) as written:
            written.write(file.content)
            written.truncate()
    return bool(changed)


def remove(place: Path) -> None:
    """Also when there is nothing."""
    syscalls.unmount(place)
    with suppress(FileNotFoundError):
        place.rmdir()


def mount(place: Path, size: str) -> None:
    """Mount a tmpfs that only root can read."""
    try:
        _mount(place, f"size={size},mode=0700")
    except OSError as error:
        raise BackendError(
            f"cannot set up in-memory storage for secrets: {error.strerror}"
        ) from None


def _mount(place: Path, options: str) -> None:
    """Memory may be swapped to a disk, where the kernel (before 6.4) can't be told to keep it."""
    try:
        syscalls.mount_tmpfs(place, f"{options},noswap", executable=False)
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
        syscalls.mount_tmpfs(place, options, executable=False)


def _write(path: Path, file: SecretFile, owner: ProcessUser) -> None:
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as written:
        written.write(file.content)
        os.fchown(written.fileno(), owner.uid, owner.gid)
        os.fchmod(written.fileno(), file.mode)
