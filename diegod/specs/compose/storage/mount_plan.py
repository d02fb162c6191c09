"""Turns a project's local mounts into mounts of volumes and file layers, and lists what to upload.

Does not belong here: reading and sending the files (`deploy/compose/storage/local_files.py`).
"""

import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from diegod.models.validation.mount_rules import clean_path
from diegod.specs.compose.service import ComposeService
from diegod.specs.compose.storage.bind_volumes import (
    BindVolume,
    DeployedMounts,
    ServiceMount,
    choose_volumes,
    inner_volumes,
)
from diegod.specs.compose.storage.local_mounts import LocalMount
from diegod.specs.compose.storage.mount_differences import report_mount_differences
from diegod.v1.definition_pb2 import LrpDefinition, MountedFile, VolumeMount

#: The name of the file in a layer or a volume that has only one.
FILE_NAME = "file"


@dataclass(frozen=True)
class PlannedMount:
    """A mount that lacks only the digest of its layer."""

    service: ComposeService
    local: LocalMount  # the entry of the Compose file that causes it
    mount: VolumeMount


@dataclass
class Upload:
    """A local file or directory that becomes one layer."""

    source: Path
    is_file: bool
    volume: str = ""  # the volume that it seeds; empty: it is mounted read-only
    config: MountedFile | None = None  # the mode and owner that a config sets
    mounts: list[PlannedMount] = field(default_factory=list)
    #: Relative names that no container sees in this layer.
    excluded: set[str] = field(default_factory=set)
    #: Relative names that other mounts cover, and whether each is a file.
    mount_points: dict[str, bool] = field(default_factory=dict)


def plan_mounts(mounts: Sequence[ServiceMount], deployed: DeployedMounts) -> list[Upload]:
    """Return the uploads with their mounts, and report what differs from Docker."""
    shareable = [(s, m) for s, m in mounts if m.config is None and not _is_global(s)]
    volumes = choose_volumes(shareable, deployed)
    report_mount_differences(shareable, volumes, deployed)
    uploads: dict[object, Upload] = {}
    for service, local in mounts:
        if _is_global(service) and (not local.read_only or local.source in volumes):
            why = (
                "each instance gets a read-only copy, because a global service cannot have "
                "volumes: mount a directory of the host for data"
            )
            service.changed(local.part, local.field, why, breaking=not local.is_file)
        can_share = local.config is None and not _is_global(service)
        for volume, mount in _mounts_of(service, local, volumes if can_share else {}):
            if volume is not None:
                key: object = volume
                upload = Upload(volume.root, volume.is_file, volume.name)
            else:
                key = local.source if local.config is None else (service.name, local.field)
                upload = Upload(local.source, local.is_file, config=local.config)
            uploads.setdefault(key, upload).mounts.append(PlannedMount(service, local, mount))
    planned = [each for upload in uploads.values() for each in upload.mounts]
    for upload in uploads.values():
        if not upload.is_file:
            _exclude_hidden(upload, planned)
    return list(uploads.values())


def _is_global(service: ComposeService) -> bool:
    definition = service.definition
    return isinstance(definition, LrpDefinition) and definition.mode == LrpDefinition.GLOBAL


def _mounts_of(
    service: ComposeService, local: LocalMount, volumes: Mapping[Path, BindVolume]
) -> Iterator[tuple[BindVolume | None, VolumeMount]]:
    """Yield the mount itself, and one for each separate volume inside its source."""
    volume = volumes.get(local.source)
    mount = VolumeMount(path=local.target, read_only=local.read_only or volume is None)
    no_locks = clean_path(local.target) in service.mounts.without_locks
    if volume is not None:
        mount.volume, mount.no_locks = volume.name, no_locks
    if local.is_file and (volume is None or volume.is_file):
        mount.subpath = FILE_NAME
    elif volume is not None and volume.root != local.source:
        mount.subpath = local.source.relative_to(volume.root).as_posix()
        mount.create_subpath = not local.is_file
    yield volume, mount
    taken = [PurePosixPath(each) for each in _mount_points(service)]
    target = PurePosixPath(clean_path(local.target))
    for inner in inner_volumes(local.source, volumes.values()):
        path = target / inner.root.relative_to(local.source)
        is_hidden = any(target in each.parents and path.is_relative_to(each) for each in taken)
        # Both have data at that path, and the inner volume would hide that of the outer one.
        are_separate = inner.is_earlier and volume is not None and volume.is_earlier
        if not (is_hidden or are_separate):
            extra = VolumeMount(path=str(path), volume=inner.name, read_only=local.read_only)
            extra.no_locks = no_locks
            extra.subpath = FILE_NAME if inner.is_file else ""
            yield inner, extra


def _mount_points(service: ComposeService) -> dict[str, bool]:
    """Return the targets that the Compose file specifies, and whether each is a file."""
    definition = service.definition
    files = [each.path for each in definition.volume_mounted_files]
    files += [each.path for each in definition.secrets if each.path]
    return {
        **{clean_path(each.path): False for each in definition.volume_mounts},
        **{clean_path(path): True for path in files},
        **{clean_path(each.target): each.is_file for each in service.local_mounts},
    }


def _exclude_hidden(upload: Upload, planned: Sequence[PlannedMount]) -> None:
    """Leave out the project's Git repository, and what is covered in every container."""
    views = [(PurePosixPath(each.mount.subpath), _covered(each, planned)) for each in upload.mounts]
    for _, covered in views:
        upload.mount_points.update({str(name): is_file for name, is_file in covered.items()})
    directory = upload.mounts[0].service.around.directory
    for parent in (directory, *directory.parents):
        name = PurePosixPath(os.path.relpath(parent / ".git", upload.source))
        is_mounted = any(view.is_relative_to(name) for view, _ in views)
        if parent.is_relative_to(upload.source) and not is_mounted:
            upload.excluded.add(str(name))
    for name in map(PurePosixPath, upload.mount_points):
        is_visible = any(
            (name.is_relative_to(view) or view.is_relative_to(name))
            and not any(name.is_relative_to(each) for each in covered)
            for view, covered in views
        )
        if not is_visible:
            upload.excluded.add(str(name))


def _covered(outer: PlannedMount, planned: Sequence[PlannedMount]) -> dict[PurePosixPath, bool]:
    """Return the names of the layer at which the same container has other mounts."""
    points = {
        clean_path(each.mount.path): each.mount.subpath == FILE_NAME
        for each in planned
        if each.service is outer.service
    }
    target = PurePosixPath(clean_path(outer.mount.path))
    return {
        outer.mount.subpath / PurePosixPath(path).relative_to(target): is_file
        for path, is_file in (points | _mount_points(outer.service)).items()
        if target in PurePosixPath(path).parents
    }
