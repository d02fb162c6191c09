"""Converts `volumes` of a manifest's application or process type. Pure."""

import re
from functools import partial

from diegod.models import limits
from diegod.models.validation.mount_rules import clean_path, volume_mounts
from diegod.models.validation.volume_options import volume_problems
from diegod.specs.apps.manifest_keys import ManifestKeys
from diegod.specs.apps.manifest_values import at_most, duration_ms, size_mb
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposeMap,
    ComposePart,
    ComposeText,
    shown,
)
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import VolumeDefinition, VolumeMount

#: Key -> the field of VolumeMount.
MOUNT_SWITCHES = {
    key: key.replace("-", "_")
    for key in ("read-only", "per-instance", "create-subpath", "no-copy", "no-locks")
}
_SHORT = re.compile(r"([^:/.][^:/]*):(/[^:]*)(?::(ro|rw))?")
_MAX_LOSS = duration_ms(limits.VOLUME_MAX_LOSS_MS_MIN, limits.VOLUME_MAX_LOSS_MS_MAX)


def read_volumes(owner: ManifestKeys, config: AppConfig) -> list[VolumeMount]:
    """Return the mounts, and add the sizes and replication of their volumes to `config`."""
    owner.reject_empty("volumes")
    mounts: list[VolumeMount] = []
    entries = owner.read("volumes", partial(at_most, limits.VOLUME_MOUNTS_MAX))
    for number, entry in enumerate(entries or ()):
        with owner.report.refusing(entry.place, f"{owner.path}.volumes[{number}]"):
            keys = owner.inner(_long_form(entry), f"volumes[{number}]")
            mount = _mount(keys)
            _define(keys, mount.volume, config)
            if any(each.path == mount.path for each in (*config.volumes, *mounts)):
                keys.reject("path", "another volume is already mounted there")
            keys.finish(is_strict=True)
            mounts.append(mount)
    return mounts


def _long_form(entry: ComposePart) -> ComposeMap:
    if isinstance(entry, ComposeMap):
        return entry
    if not (found := _SHORT.fullmatch(values.text(entry))):
        why = f"{shown(entry)} is not NAME:/PATH[:ro], such as uploads:/app/media"
        raise ComposeError(why, entry.place)
    texts = {"name": found[1], "path": found[2]} | (
        {"read-only": "true"} if found[3] == "ro" else {}
    )
    members = {key: ComposeText(text, entry.place) for key, text in texts.items()}
    return ComposeMap(members, entry.place, dict.fromkeys(members, entry.place))


def _mount(keys: ManifestKeys) -> VolumeMount:
    keys.require("name", "path")
    mount = VolumeMount(
        volume=keys.read("name", values.text) or "",
        path=keys.read("path", values.text) or "",
        subpath=keys.read("subpath", values.text) or "",
    )
    for key, field in MOUNT_SWITCHES.items():
        setattr(mount, field, bool(keys.read(key, values.truth)))
    keys.validate(volume_mounts("", [mount]), {"volume": "name"})
    mount.path = clean_path(mount.path)
    return mount


def _define(keys: ManifestKeys, name: str, config: AppConfig) -> None:
    volume = VolumeDefinition(
        name=name,
        size_mb=keys.read("size", size_mb) or 0,
        replicas=keys.read("replicas", values.count) or 0,
        max_loss_ms=keys.read("max-loss", _MAX_LOSS) or 0,
    )
    keys.validate(volume_problems(volume), {"max_loss_ms": "max-loss"})
    if volume == VolumeDefinition(name=name) or volume in config.volume_definitions:
        return
    if any(each.name == name for each in config.volume_definitions):
        keys.reject("name", "another entry has a different size or replication: specify them once")
    config.volume_definitions.append(volume)
