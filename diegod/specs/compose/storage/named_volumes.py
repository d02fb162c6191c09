"""Converts the mount of a volume that the top-level `volumes` declares, with its driver options."""

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import replace
from pathlib import PurePosixPath

from diegod.models.definitions.volume_locations import LOCAL
from diegod.models.lifecycle.autoscaling import may_have_replicas
from diegod.specs.compose.conversion_report import Conversion, ConversionReport
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import ComposeError, ComposeMap, ComposePart, mapping
from diegod.specs.compose.service import ComposeService, ComposeVolume
from diegod.specs.compose.storage.bind_mounts import bind_mount
from diegod.specs.compose.storage.mount_entries import MountEntry
from diegod.specs.compose.storage.tmpfs_mounts import tmpfs_mount
from diegod.specs.compose.valid_names import valid_name
from diegod.v1.definition_pb2 import LrpDefinition, VolumeMount


def add_named(service: ComposeService, entry: MountEntry, key: str) -> None:
    around = service.around
    if key not in around.volumes.members:
        raise ComposeError(f"{key} is not declared in the top-level `volumes`", entry.part.place)
    settings = mapping(around.volumes.members[key])
    name, external = volume_name(around.project, around.volumes, key), is_external(settings)
    driver, options = ("", {}) if external else _driver(settings)
    mount_options = set(options.get("o", "").split(","))
    entry = replace(entry, read_only=entry.read_only or "ro" in mount_options)
    if not driver and {"bind", "rbind"} & mount_options:
        _bind(service, entry, settings, options.get("device", ""))
        service.mounts.replaced.append((entry, name))
        return
    service.definition.volume_mounts.append(volume_mount(entry, name))
    service.use_volume(
        ComposeVolume(
            name, entry.part.place, is_external=external, driver=driver, driver_options=options
        )
    )
    if _is_tmpfs(service.volumes[name]):
        service.mounts.replaced.append((entry, name))


def volume_mount(entry: MountEntry, name: str) -> VolumeMount:
    return VolumeMount(
        path=entry.target,
        volume=name,
        read_only=entry.read_only,
        no_copy=entry.no_copy,
        subpath=entry.subpath,
        no_locks=entry.no_locks,
    )


def volume_name(project: str, volumes: ComposeMap, key: str) -> str:
    """Return the volume's `name`, or else the project's name and the key, as in Compose."""
    settings = volumes.members[key]
    if not isinstance(settings, ComposeMap):
        return valid_name(f"{project}_{key}")
    external = settings.get("external")
    given = settings.get("name") or (isinstance(external, ComposeMap) and external.get("name"))
    if given:
        return valid_name(values.text(given))
    return valid_name(key if is_external(settings) else f"{project}_{key}")


def is_external(settings: ComposePart) -> bool:
    found = settings.get("external") if isinstance(settings, ComposeMap) else None
    return found is not None and (isinstance(found, ComposeMap) or values.truth(found))


def check_volume_names(project: str, volumes: ComposeMap, log: ConversionReport) -> None:
    """Reject keys such as `a.b` and `a-b`, which would silently be one volume."""
    first: dict[str, str] = {}
    for key, settings in volumes.members.items():
        with log.refusing(volumes.keys[key], f"volumes.{key}"):
            if mapping(settings).get("name"):
                continue
            other = first.setdefault(volume_name(project, volumes, key), key)
            if other != key:
                why = f"gets the same name as volume {other}: give one of them a `name`"
                log.add(volumes.keys[key], f"volumes.{key}", Conversion.REFUSED, why)


def convert_tmpfs_volumes(services: Collection[ComposeService]) -> None:
    """Make a tmpfs of each volume with `type: tmpfs` that only one container mounts.

    Containers cannot share a tmpfs, so any other stays a volume on disk.
    """
    uses = Counter(mount.volume for each in services for mount in each.definition.volume_mounts)
    for service in services:
        definition = service.definition
        has_replicas = isinstance(definition, LrpDefinition) and may_have_replicas(definition)
        for entry, name in service.mounts.replaced:
            volume = service.volumes.get(name)
            if volume is None or not _is_tmpfs(volume):
                continue
            options = volume.driver_options.get("o", "").split(",")
            if uses[name] > 1 or has_replicas or service.mounts.is_shared:
                _keep_on_disk(service, entry, volume, options)
                continue
            with service.log.refusing(entry.part.place, f"{service.path}.{entry.path}"):
                mount = next(each for each in definition.volume_mounts if each.volume == name)
                mount.CopyFrom(tmpfs_mount(service, entry, ["exec", *options]))
                del service.volumes[name]


def _keep_on_disk(
    service: ComposeService, entry: MountEntry, volume: ComposeVolume, options: Collection[str]
) -> None:
    service.volumes[volume.name] = ComposeVolume(volume.name, volume.place)
    why = f"volume {volume.name} is on disk, because containers cannot share a tmpfs"
    sets_access = any(each.startswith(("uid=", "gid=", "mode=")) for each in options)
    if sets_access:
        why += ". Its uid, gid and mode are ignored: set them with chown and chmod in a job"
    service.changed(entry.part, entry.path, why, breaking=sets_access)


def _is_tmpfs(volume: ComposeVolume) -> bool:
    return not volume.driver and volume.driver_options.get("type") == "tmpfs"


def _driver(settings: ComposeMap) -> tuple[str, Mapping[str, str]]:
    """Return the driver, which is empty for the local one, and its options."""
    driver, options = settings.get("driver"), settings.get("driver_opts")
    name = values.text(driver) if driver else LOCAL
    given = mapping(options) if options else ComposeMap({}, settings.place, {})
    texts = {key: values.text(part) for key in given.members if (part := given.get(key))}
    return "" if name == LOCAL else name, texts


def _bind(service: ComposeService, entry: MountEntry, settings: ComposeMap, device: str) -> None:
    """Convert `o: bind`, which mounts `device`, a directory relative to the declaring file."""
    if not device:
        raise ComposeError("`driver_opts` with `o: bind` requires `device`", settings.place)
    if entry.subpath.startswith("/") or ".." in entry.subpath.split("/"):
        raise ComposeError('`subpath` must be a relative path without ".."', entry.part.place)
    source = str(PurePosixPath(device, entry.subpath))
    if not source.startswith(("/", "~", ".")):
        source = f"./{source}"
    bind_mount(service, settings, entry.path, source, entry.target, entry.read_only)
