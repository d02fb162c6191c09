"""Keeps secret files in memory and bind-mounts them into the container.

They are stored under the run directory, which must be on a tmpfs. The functions in this module
block.
"""

import os
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

from diegod.contracts.backend import ContainerSpec, Mount, SecretFile
from diegod.rootfs.volume_owner import resolve_user

_IN_MEMORY = ("tmpfs", "ramfs")
_MOUNTS = Path("/proc/self/mountinfo")


def is_in_memory(target: Path) -> bool:
    """Return whether `target` is on an in-memory file system such as tmpfs."""
    kinds = {}
    for line in _MOUNTS.read_text(errors="surrogateescape").splitlines():
        mounted, _, source = line.partition(" - ")
        kinds[mounted.split()[4]] = source.split()[0]  # a later mount hides an earlier one
    places = [str(directory) for directory in (target, *target.parents)]
    return next((kinds[directory] for directory in places if directory in kinds), "") in _IN_MEMORY


def create(directory: Path, root: Path, spec: ContainerSpec) -> Iterator[Mount]:
    """Write the secret files below `directory`, and yield their mounts.

    Owner names are looked up in the root file system `root`.
    """
    for number, file in enumerate(spec.secret_files):
        written = write(directory / str(number), file.content, root, spec, file.owner, file.mode)
        yield Mount(file.path, written, read_only=True)


def write(
    path: Path, content: bytes, root: Path, spec: ContainerSpec, owner: str = "", mode: int = 0o400
) -> Path:
    """Create one secret file. An empty `owner` means the container's user."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as written:
        ids = resolve_user(root, owner or spec.user)
        written.write(content)
        os.fchown(written.fileno(), ids.uid, ids.gid)
        os.fchmod(written.fileno(), mode)
    return path


def renew(directory: Path, paths: Sequence[str], files: Sequence[SecretFile]) -> bool:
    """Update the secret files, and return whether any has changed.

    Each is bind-mounted, so it is rewritten in place. `paths` are the container paths of the files
    that the container was created with.
    """
    bound = {path: directory / str(number) for number, path in enumerate(paths)}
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
    """Remove the directory, if it exists."""
    shutil.rmtree(directory, ignore_errors=True)
