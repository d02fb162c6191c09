"""Stores a process's secret variables in memory, never on disk: one small file per container.

The file name is derived from the container's directory, so removing the container also removes the
file; a reboot does too. Other users can write to /dev/shm, so a file is trusted only if this user
owns it.
"""

import hashlib
import json
import os
from collections.abc import Mapping
from pathlib import Path

from diegod.contracts.backend import BackendError

_MEMORY = Path("/dev/shm")  # noqa: S108  # access is safe against other users


def write(container: Path, variables: Mapping[str, str]) -> str:
    """Store the variables, and return the name to pass to `read`."""
    path = _path(container)
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
    try:
        path.unlink(missing_ok=True)
        with os.fdopen(os.open(path, flags, 0o600), "w", encoding="utf-8") as file:
            json.dump(dict(variables), file)
    except OSError as error:
        raise BackendError(
            f"cannot store the container's secrets in memory: {path}: {error.strerror}"
        ) from None
    return path.name


def read(name: str) -> dict[str, str]:
    """Return the stored variables, or {} if a reboot removed them or another user owns the file."""
    try:
        descriptor = os.open(_MEMORY / name, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC)
    except FileNotFoundError:
        return {}
    with os.fdopen(descriptor, encoding="utf-8") as file:
        if os.fstat(file.fileno()).st_uid != os.geteuid():
            return {}
        found: dict[str, str] = json.load(file)
        return found


def remove(container: Path) -> None:
    _path(container).unlink(missing_ok=True)


def _path(container: Path) -> Path:
    digest = hashlib.sha256(os.fsencode(container.absolute())).hexdigest()
    return _MEMORY / f"diegod-{digest[:32]}"
