"""Decides where the data of a `VOLUME` of an image is stored if its path is below a mount. Pure.

Below a writable volume, the data is in that volume. Elsewhere it is in a temporary directory of the
container. A cell without the feature `NESTED_IMAGE_VOLUMES` always uses a temporary directory.
"""

import posixpath
from collections.abc import Iterable, Sequence

from diegod.models.validation.mount_rules import clean_path
from diegod.v1.definition_pb2 import VolumeMount

#: The kind of the alarm about a temporary directory that hides a part of a persistent mount.
UNSAVED_DATA = "unsaved_data"


def normal_path(path: str) -> str:
    """An image can declare any path, also a relative one or one with `..`."""
    return posixpath.normpath(clean_path(path))


def is_persistent(mount: VolumeMount) -> bool:
    """A seeded volume has a project's files, and a `VOLUME` below it must have the image's."""
    return bool(mount.volume or mount.host_folder) and not (mount.read_only or mount.seed_layer)


def enclosing_mount(mounts: Iterable[VolumeMount], path: str) -> VolumeMount | None:
    """Return the closest mount above `path`, if it is persistent and `path` has no mount itself."""
    by_path = {clean_path(each.path): each for each in mounts}
    path = normal_path(path)
    above = [each for each in by_path if path.startswith(f"{each}/")]
    if path in by_path or not above:
        return None
    closest = by_path[max(above, key=len)]
    return closest if is_persistent(closest) else None


def enclosing_volume(mounts: Iterable[VolumeMount], path: str) -> VolumeMount | None:
    """Return the mount of the volume that stores a `VOLUME` at `path`.

    A host directory does not store it, because the image's files are never copied to the host.
    """
    mount = enclosing_mount(mounts, path)
    return mount if mount and mount.volume else None


def describe_unsaved(name: str, mounts: Sequence[VolumeMount], path: str) -> tuple[str, str]:
    """Return the problem and its fix, for an LRP that has a temporary directory at `path`."""
    mount = enclosing_volume(mounts, path)
    outer = f"volume {mount.volume}" if mount else "the host directory above it"
    change = "restart the LRP on an upgraded cell" if mount else f"add a mount at {path}"
    return (
        f"LRP {name} stores {path} (a VOLUME of its image) outside of {outer}, so a restart "
        "deletes that data",
        f"save the data with a dump or `diegod cp`, {change}, and restore the data",
    )
