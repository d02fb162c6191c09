"""Merges the volumes, route options and schedules of a push with those of its app. Pure."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from typing import Any

from diegod.models.definitions.repeated_fields import put_by_key, remove_where
from diegod.models.validation.mount_rules import clean_path
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import VolumeMount


def mount_path(mount: VolumeMount) -> str:
    return clean_path(mount.path)


#: Field of AppConfig -> the key of its entries.
KEYS: dict[str, Callable[[Any], Hashable]] = {
    "volumes": mount_path,
    "volume_definitions": lambda each: each.name,
    "route_options": lambda each: (each.hostname, each.path.rstrip("/")),
    "schedules": lambda each: each.name,
}


def merge_settings(
    config: AppConfig, previous: AppConfig, manifest: AppConfig | None, flags: AppConfig
) -> None:
    """Apply the changes of the manifest, and then the flags. A manifest never removes a volume."""
    for name, key in KEYS.items():
        entries, before = getattr(config, name), getattr(previous.manifest, name)
        now = before if manifest is None else getattr(manifest, name)
        dropped = set() if name == "volumes" else {*map(key, before)} - {*map(key, now)}
        entries.extend(each for each in getattr(previous, name) if key(each) not in dropped)
        put_by_key(entries, [each for each in now if each not in before], key)
        put_by_key(entries, getattr(flags, name), key)


def all_mounts(config: AppConfig) -> list[VolumeMount]:
    return [*config.volumes, *(mount for each in config.processes for mount in each.volumes)]


def mounted_paths(config: AppConfig, names: Iterable[str]) -> list[str]:
    """Return those of `names` that are the path of a volume."""
    paths = {*map(mount_path, all_mounts(config))}
    return [each for each in names if each.startswith("/") and clean_path(each) in paths]


def unmount(config: AppConfig, paths: Sequence[str]) -> None:
    removed = {*map(clean_path, paths)}
    for mounts in (config.volumes, *(each.volumes for each in config.processes)):
        remove_where(mounts, lambda mount: mount_path(mount) in removed)


def retained_volume_notes(config: AppConfig, previous: AppConfig) -> Iterator[str]:
    listed = {*map(mount_path, all_mounts(config.manifest))}
    for mount in all_mounts(previous.manifest):
        if mount_path(mount) not in listed and mount in all_mounts(config):
            yield (
                f"{mount.volume}:{mount.path} is not in the manifest, but stays mounted. To "
                f"unmount it, push with --unset {mount.path}"
            )
