"""Validates `volume_mounts`: the tmpfs, host directory and volume mounts of a container.

`definitions.host_folders` checks which host directories a cell offers.
"""

import re
from collections.abc import Iterator, Sequence

from diegod.models import limits
from diegod.models.definitions.image_reference import is_digest, registry_image
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.v1.definition_pb2 import Tmpfs, VolumeMount

DEFAULT_TMPFS_MODE = "1777"

_ID_MAX = 2**31 - 1  # as in Docker
_MODE = re.compile(r"[0-7]{3,4}")
_DIRECTORY_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]*")
#: The kernel's directories. A mount there would be hidden, or hide files that processes need.
_KERNEL_DIRECTORIES = ("dev", "proc", "sys")
_SHARED_MEMORY = "/dev/shm"  # noqa: S108 - nothing is written there


def volume_mounts(path: str, mounts: Sequence[VolumeMount]) -> Iterator[Problem]:
    if len(mounts) > limits.VOLUME_MOUNTS_MAX:
        found = f"{len(mounts)} mounts, at most {limits.VOLUME_MOUNTS_MAX} are allowed"
        yield Problem(path, found)
        return
    for number, mount in enumerate(mounts):
        yield from _mount(f"{path}[{number}]", mount)
    yield from rules.unique(path, [clean_path(mount.path) for mount in mounts], ".path")


def clean_path(path: str) -> str:
    """Normalize a path: remove repeated slashes, "." components and a final slash."""
    return "/" + "/".join(part for part in path.split("/") if part not in ("", "."))


def _mount(path: str, mount: VolumeMount) -> Iterator[Problem]:
    yield from mount_point(f"{path}.path", mount.path)
    source = mount.WhichOneof("source")
    if source is None:
        yield Problem(path, "has no source: set tmpfs, host_folder or volume")
    elif source == "tmpfs":
        yield from _tmpfs(f"{path}.tmpfs", mount.tmpfs)
    elif source == "ephemeral":
        yield from _ephemeral(path, mount)
    elif source == "host_folder":
        yield from _host_folder(f"{path}.host_folder", mount.host_folder)
    elif source == "image":
        yield from _image(f"{path}.image", mount)
    elif source == "cache":
        yield from rules.guid(f"{path}.cache", mount.cache)
        if mount.read_only or mount.subpath:
            yield Problem(f"{path}.cache", "cannot be used with read_only or subpath")
    elif source == "layer":
        yield from _layer(f"{path}.layer", mount.layer)
        if not mount.read_only or mount.create_subpath:
            yield Problem(f"{path}.layer", "requires read_only, and excludes create_subpath")
    else:
        yield from rules.guid(f"{path}.volume", mount.volume)
    if mount.seed_layer:
        yield from _layer(f"{path}.seed_layer", mount.seed_layer)
        if source != "volume":
            yield Problem(f"{path}.seed_layer", "can only be used with a volume")
    yield from _subpath(path, mount)
    for name in ("no_copy", "per_instance", "no_locks"):
        if getattr(mount, name) and source != "volume":
            yield Problem(f"{path}.{name}", "can only be used with a volume")
    if mount.index and not mount.per_instance:
        yield Problem(
            f"{path}.index", "requires per_instance: without it, the volume has only one directory"
        )


def _image(path: str, mount: VolumeMount) -> Iterator[Problem]:
    named = registry_image(mount.image)
    if named is None or not named.digest:
        yield Problem(path, "must be of the form docker://[HOST/]NAME[:TAG]@DIGEST")
    if not mount.read_only or mount.subpath:
        yield Problem(path, "requires read_only, and excludes subpath")


def _layer(path: str, digest: str) -> Iterator[Problem]:
    if not is_digest(digest):
        yield Problem(path, "must be sha256: followed by 64 lower-case hex digits")


def _ephemeral(path: str, mount: VolumeMount) -> Iterator[Problem]:
    if not mount.ephemeral:
        yield Problem(f"{path}.ephemeral", "must be true: set it, or use another source")
    if mount.read_only:
        yield Problem(f"{path}.read_only", "cannot be used with an ephemeral directory")


def _subpath(path: str, mount: VolumeMount) -> Iterator[Problem]:
    here, value = f"{path}.subpath", mount.subpath
    if not value:
        if mount.create_subpath:
            yield Problem(f"{path}.create_subpath", "requires subpath")
    elif mount.HasField("tmpfs") or mount.HasField("ephemeral"):
        yield Problem(here, "cannot be used with a tmpfs or an ephemeral directory")
    elif value.startswith("/") or ".." in value.split("/"):
        shown = rules.shortened(value)
        yield Problem(here, f'"{shown}" must be a relative path without "..", such as "html/en"')
    else:
        yield from rules.absolute_path(here, f"/{value}")


def can_mount_at(path: str) -> bool:
    return not any(mount_point("", clean_path(path)))


def is_directory_name(value: str) -> bool:
    """Return whether this is a valid name for a host directory in a cell's settings."""
    return _DIRECTORY_NAME.fullmatch(value) is not None


def mount_point(path: str, value: str) -> Iterator[Problem]:
    if not value:
        yield from rules.required(path, value)
        return
    yield from rules.absolute_path(path, value)
    place = clean_path(value)
    top = place.split("/")[1]
    if not top:
        yield Problem(path, "cannot mount over the root directory: use a directory below /")
    elif place == _SHARED_MEMORY:
        yield Problem(path, "is always mounted: set its size with container.shm_mb")
    elif top in _KERNEL_DIRECTORIES:
        yield Problem(path, f"/{top} is reserved for the kernel: use another directory")


def _tmpfs(path: str, tmpfs: Tmpfs) -> Iterator[Problem]:
    yield from rules.between(f"{path}.size_mb", tmpfs.size_mb, 0, limits.MEMORY_MB_MAX)
    yield from rules.between(f"{path}.uid", tmpfs.uid, 0, _ID_MAX)
    yield from rules.between(f"{path}.gid", tmpfs.gid, 0, _ID_MAX)
    if tmpfs.mode and not _MODE.fullmatch(tmpfs.mode):
        shown = rules.shortened(tmpfs.mode)
        yield Problem(f"{path}.mode", f'"{shown}" is not an octal mode, like "1777" or "0700"')


def _host_folder(path: str, value: str) -> Iterator[Problem]:
    if value.startswith("/"):
        yield from rules.absolute_path(path, value)
    elif not is_directory_name(value):
        shown = rules.shortened(value)
        found = f'"{shown}" must be an absolute path, or a name from [cell.volumes.host]'
        yield Problem(path, found)
    else:
        yield from rules.at_most_bytes(path, value, limits.NAME_BYTES_MAX)
