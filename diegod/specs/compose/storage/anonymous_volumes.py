"""Gives a service's anonymous volumes, and those of its image, volumes that keep their data. Pure.

The conversion adds each anonymous volume as an ephemeral mount. `up` calls `attach_volumes`
when it knows the image's `VOLUME`s. A volume's name depends only on the project, the service and
the path, so every deployment finds the same one.
"""

import hashlib
from collections.abc import Iterable
from pathlib import PurePosixPath

from diegod.models import limits
from diegod.models.definitions.container_data import BUILD_OUTPUTS
from diegod.models.definitions.image_volumes import enclosing_volume
from diegod.models.network.workload_names import guid_of
from diegod.models.validation.admission import Work
from diegod.models.validation.mount_rules import can_mount_at, clean_path
from diegod.specs.compose.files.parts import ComposeError
from diegod.specs.compose.service import ComposeService, ComposeVolume
from diegod.specs.compose.storage.mount_entries import MountEntry
from diegod.specs.compose.valid_names import valid_name
from diegod.v1.definition_pb2 import LrpDefinition, VolumeMount
from diegod.v1.record_pb2 import Volume

_DIGEST_BYTES = 4


def add_anonymous(service: ComposeService, entry: MountEntry) -> None:
    if entry.subpath:
        raise ComposeError("`subpath` requires a volume with a `source`", entry.part.place)
    if clean_path(entry.target) == "/dev/shm":  # noqa: S108 - every container has it
        service.left_out(entry.part, entry.path, "set the size of /dev/shm with `shm_size`")
        return
    service.definition.volume_mounts.add(path=entry.target, ephemeral=True)
    service.mounts.anonymous[clean_path(entry.target)] = entry


def keeps_anonymous_volumes(service: ComposeService) -> bool:
    """Whether the service's anonymous volumes are persistent.

    A job runs in a new container each time, so it needs a volume only to share it.
    """
    return isinstance(service.definition, LrpDefinition) or service.mounts.is_shared


def attach_volumes(service: ComposeService, image_paths: Iterable[str], prefix: str) -> None:
    """Replace the ephemeral mounts with volumes, and add one for each of the image's `VOLUME`s."""
    definition = service.definition
    taken = service.mounts.targets | {clean_path(each.path) for each in definition.volume_mounts}
    of_image = sorted({clean_path(each) for each in image_paths if can_mount_at(each)} - taken)
    entries = [
        *service.mounts.anonymous.values(),
        *(MountEntry(service.fields, "image", each) for each in of_image),
    ]
    for entry in entries if keeps_anonymous_volumes(service) else ():
        if not _stays_ephemeral(service, entry):
            _attach(service, entry, prefix)


def named_volume_above(service: ComposeService, path: str) -> str:
    """Return the name of the volume that can store the image's `VOLUME` at `path`, or ""."""
    mount = enclosing_volume(service.definition.volume_mounts, path)
    if mount is None or _is_build_output(service, path):
        return ""
    volume = service.volumes.get(mount.volume)
    return mount.volume if volume is None or volume.origin == Volume.NAMED else ""


def anonymous_name(definition: Work, path: str, prefix: str = "") -> str:
    """Return the name of an anonymous volume.

    Its digest distinguishes paths that differ only in characters that a name cannot have.
    """
    parts = (definition.domain, prefix + guid_of(definition), clean_path(path))
    digest = hashlib.blake2b("\0".join(parts).encode(), digest_size=_DIGEST_BYTES).hexdigest()
    readable = "_".join(map(valid_name, parts))
    return f"{readable[: limits.NAME_BYTES_MAX // 2].rstrip('_-')}-{digest}"


def anonymous_paths(stored: LrpDefinition, definition: Work, prefix: str) -> list[str]:
    """Return the paths at which `stored` mounts anonymous volumes of the service `definition`."""
    return [
        clean_path(mount.path)
        for mount in stored.volume_mounts
        if mount.volume == anonymous_name(definition, mount.path, prefix)
    ]


def make_ephemeral(definition: Work) -> None:
    """Give a one-off container its own anonymous volumes, instead of those of the first replica."""
    for mount in definition.volume_mounts:
        if mount.per_instance:
            mount.CopyFrom(VolumeMount(path=mount.path, ephemeral=True))


def _is_build_output(service: ComposeService, path: str) -> bool:
    """Its anonymous volume exists to show the image's files below a bind mount of the source."""
    return service.build is not None and PurePosixPath(path).name in BUILD_OUTPUTS


def _stays_ephemeral(service: ComposeService, entry: MountEntry) -> bool:
    definition, target = service.definition, clean_path(entry.target)
    if _is_build_output(service, target) and not service.mounts.is_shared:
        if enclosing_volume(definition.volume_mounts, target):
            definition.volume_mounts.add(path=target, ephemeral=True)
        why = f"each container gets {target} from the image, so that a new build takes effect"
        service.changed(entry.part, entry.path, why)
        return True
    if isinstance(definition, LrpDefinition) and definition.mode == LrpDefinition.GLOBAL:
        why = (
            f"{target} is deleted with its container, because a global service cannot have "
            "volumes: mount a directory of the host there"
        )
        service.changed(entry.part, entry.path, why, breaking=True)
        return True
    return False


def _attach(service: ComposeService, entry: MountEntry, prefix: str) -> None:
    definition, target = service.definition, clean_path(entry.target)
    mounts = definition.volume_mounts
    name = anonymous_name(definition, target, prefix)
    mount = next((each for each in mounts if clean_path(each.path) == target), None) or mounts.add()
    mount.CopyFrom(
        VolumeMount(
            path=target,
            volume=name,
            per_instance=isinstance(definition, LrpDefinition),
            read_only=entry.read_only,
            no_copy=entry.no_copy,
            no_locks=entry.no_locks,
        )
    )
    service.use_volume(ComposeVolume(name, entry.part.place, Volume.ANONYMOUS))
