"""Decides which local paths are stored in volumes, and names those volumes.

A writable path gets a volume, and the paths inside it share that volume. An existing volume takes
precedence over that rule, so no change to the project moves a path away from its data.
"""

import hashlib
import os
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from diegod.models.validation.mount_rules import clean_path
from diegod.specs.compose.service import ComposeService, ComposeSurroundings
from diegod.specs.compose.storage.local_mounts import LocalMount
from diegod.specs.compose.storage.named_volumes import volume_name
from diegod.specs.compose.valid_names import valid_name
from diegod.v1.definition_pb2 import VolumeMount

_READABLE_CHARS = 32
_DIGEST_CHARS = 10

ServiceMount = tuple[ComposeService, LocalMount]


@dataclass(frozen=True)
class DeployedMounts:
    """A project's volumes and mounts in the cluster."""

    volumes: Collection[str] = ()
    used_volumes: Collection[str] = ()  # those that a container has had
    #: The mounts of its LRPs, by service name and normalized mount point.
    mounts: Mapping[tuple[str, str], VolumeMount] = field(default_factory=dict)
    host_paths: Collection[str] = ()  # that its LRPs mount, or that cells offer to its domain

    def mount_of(self, service: ComposeService, mount: LocalMount) -> VolumeMount:
        """Return an empty mount if the service has none at that target."""
        return self.mounts.get((service.name, clean_path(mount.target)), VolumeMount())


@dataclass(frozen=True)
class BindVolume:
    name: str
    root: Path  # the local file or directory that it replaces
    is_file: bool = False  # it contains only that file
    is_earlier: bool = False  # an earlier release created it


def bind_volume_name(around: ComposeSurroundings, path: Path, *, is_file: bool = False) -> str:
    """Return a name that is distinct for each path, wherever the project directory is."""
    relative = Path(os.path.relpath(path, around.directory)).as_posix()
    identity = os.fsencode(f"{around.project}\0{relative}\0{'file' if is_file else 'directory'}")
    digest = hashlib.sha256(identity).hexdigest()[:_DIGEST_CHARS]
    readable = valid_name(valid_name(relative)[-_READABLE_CHARS:]) or "dir"
    return f"{around.project}_{readable}-{digest}"


def contains(outer: Path, inner: Path) -> bool:
    """Whether `inner` is `outer` or is stored in it, and not behind a symbolic link."""
    if not inner.is_relative_to(outer):
        return False
    return Path(os.path.realpath(inner)) == os.path.realpath(outer) / inner.relative_to(outer)


def choose_volumes(
    mounts: Sequence[ServiceMount], deployed: DeployedMounts
) -> dict[Path, BindVolume]:
    """Return the volume of each source that is stored in one."""
    if not mounts:
        return {}
    around = mounts[0][0].around
    earlier = _earlier_volumes(mounts, deployed)
    writable = {mount.source for _, mount in mounts if not mount.read_only}
    chosen = {}
    for source, is_file in {mount.source: mount.is_file for _, mount in mounts}.items():
        candidates = [
            earlier.get(path) or _volume(around, path, is_file=is_file and path == source)
            for path in (source, *source.parents)
            if contains(path, source)
        ]
        written = [each for each in candidates if each.root in writable]
        existing = [
            each
            for each in candidates
            if each.name in deployed.volumes
            # The volume of a former `.:/app` must not capture every read-only file.
            and (written or each.root == source or not around.directory.is_relative_to(each.root))
        ]
        if existing or written:
            chosen[source] = existing[0] if existing else written[-1]
    return chosen


def _earlier_volumes(
    mounts: Sequence[ServiceMount], deployed: DeployedMounts
) -> dict[Path, BindVolume]:
    """Return the volumes that an earlier release created, by the source that they replace."""
    directories = [(s, m) for s, m in mounts if not m.is_file and m.config is None]
    found = {
        mount.source: name
        for service, mount in directories
        if (name := _attached_earlier_volume(service, mount, deployed))
    }
    # The service may have been removed, or be a job. Then only the name shows whose volume it is.
    for service, mount in directories:
        name = _earlier_volume_name(service, mount)
        is_taken = name in found.values() or name in set(declared_volumes(service.around))
        has_own = bind_volume_name(service.around, mount.source) in deployed.volumes
        if name in deployed.volumes and not (is_taken or has_own):
            found.setdefault(mount.source, name)
    return {source: BindVolume(name, source, is_earlier=True) for source, name in found.items()}


def declared_volumes(around: ComposeSurroundings) -> Iterator[str]:
    return (volume_name(around.project, around.volumes, name) for name in around.volumes.members)


def inner_volumes(outer: Path, volumes: Iterable[BindVolume]) -> list[BindVolume]:
    """Return the volumes that replace a path inside `outer`, each once."""
    inside = {each for each in volumes if each.root != outer and contains(outer, each.root)}
    return sorted(inside, key=lambda each: each.root)


def _volume(around: ComposeSurroundings, path: Path, *, is_file: bool) -> BindVolume:
    return BindVolume(bind_volume_name(around, path, is_file=is_file), path, is_file)


def _earlier_volume_name(service: ComposeService, mount: LocalMount) -> str:
    """Return the name that release 0.2 gave the volume. It must not change.

    Different paths can have the same name, and a named volume can have it too.
    """
    directory = service.around.files.path(mount.part.place.folder, ".")
    source = service.around.files.path(mount.part.place.folder, mount.written)
    path = source.relative_to(directory) if source.is_relative_to(directory) else source
    return valid_name(f"{service.around.project}_{path}")


def _attached_earlier_volume(
    service: ComposeService, mount: LocalMount, deployed: DeployedMounts
) -> str:
    name, around = deployed.mount_of(service, mount).volume, service.around
    if name not in deployed.volumes:
        return ""
    if name == _earlier_volume_name(service, mount):
        return name
    # The name of a path such as ../shared contained the location of the checkout.
    is_of_other_checkout = (
        mount.written.startswith("..")
        and name.startswith(f"{around.project}_-")
        and name.endswith(f"-{valid_name(mount.source.name)}")
        and name not in set(declared_volumes(around))
    )
    return name if is_of_other_checkout else ""
