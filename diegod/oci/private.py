"""Keeps the values of a container's secrets off the disk.

Each container with secrets gets a small tmpfs, outside any directory that might be backed up.
config.json contains the environment, so it is stored there too, and the bundle links to it. The
functions in this module block.
"""

import errno
import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import BackendError, ContainerSpec, SecretFile
from diegod.oci import config_file, syscalls
from diegod.rootfs.identity import ProcessUser

#: The size limit of the tmpfs. It uses only as much memory as its files need.
_SIZE = "64m"


def write_secrets(
    directory: Path, bundle: Path, spec: ContainerSpec, identify: Callable[[str], ProcessUser]
) -> list[Path]:
    """Write the secret files to a new tmpfs, and return their host paths in the spec's order.

    A second call replaces the tmpfs. `identify` resolves a file's owner to a user in the container.
    """
    if not (spec.secret_variables or spec.secret_files):
        return []
    remove(directory)
    directory.mkdir(mode=0o700, parents=True)
    mount(directory, _SIZE)
    config_file.redirect_to(directory, bundle)
    written = []
    for number, file in enumerate(spec.secret_files):
        written.append(directory / str(number))
        _write(written[-1], file, identify(file.owner or spec.user))
    return written


def renew(bundle: Path, files: Sequence[SecretFile]) -> bool:
    """Update the secret files in place, as they are bind mounts. Return whether any changed."""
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


def remove(directory: Path) -> None:
    """Unmount and remove the directory if it exists."""
    syscalls.unmount(directory)
    with suppress(FileNotFoundError):
        directory.rmdir()


def mount(directory: Path, size: str) -> None:
    """Mount a tmpfs that only root can read."""
    try:
        _mount(directory, f"size={size},mode=0700")
    except OSError as error:
        raise BackendError(
            f"cannot set up in-memory storage for secrets: {error.strerror}"
        ) from None


def _mount(directory: Path, options: str) -> None:
    """Mount a tmpfs with `noswap`. Kernels before 6.4 lack that option, and may swap it to disk."""
    try:
        syscalls.mount_tmpfs(directory, f"{options},noswap", executable=False)
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
        syscalls.mount_tmpfs(directory, options, executable=False)


def _write(path: Path, file: SecretFile, owner: ProcessUser) -> None:
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as written:
        written.write(file.content)
        os.fchown(written.fileno(), owner.uid, owner.gid)
        os.fchmod(written.fileno(), file.mode)
