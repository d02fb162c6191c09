"""Maps host directories into a container's drive, and creates its volumes."""

import shutil
from collections.abc import Sequence
from pathlib import Path

from diegod.contracts.backend import BackendError, Mount
from diegod_windows_hcs.paths import below_root


def check(mounts: Sequence[Mount]) -> None:
    """Raise BackendError for a mount that Windows does not support."""
    for mount in mounts:
        if mount.source is None:
            raise BackendError(f"{mount.path}: Windows containers do not support tmpfs mounts")
        if below_root(mount.path) is None:
            raise BackendError(f"{mount.path} is not a directory below C:\\ in the container")


def create_volumes(volume: str, mounts: Sequence[Mount]) -> None:
    """Atomically create each new volume that is missing, filled with the image's files."""
    for mount in mounts:
        source = mount.source
        if source is None or not mount.is_new or source.exists():
            continue
        temporary = source.with_name(source.name + ".new")
        shutil.rmtree(temporary, ignore_errors=True)
        in_image = Path(volume, *(below_root(mount.path) or ()))
        if in_image.is_dir():
            shutil.copytree(in_image, temporary, symlinks=True)
        else:
            temporary.mkdir(parents=True)
        temporary.rename(source)
