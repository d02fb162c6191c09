"""Writes the config.json in a container's bundle for runc, and reads it back later."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from diegod.oci import bundle, small_files


def write(bundle_dir: Path, config: Mapping[str, Any]) -> None:
    small_files.overwrite_json(_path(bundle_dir), json.dumps(config).encode())


def redirect_to(directory: Path, bundle_dir: Path) -> None:
    """Replace the bundle's config.json with a symbolic link to one in `directory`."""
    _path(bundle_dir).unlink(missing_ok=True)
    _path(bundle_dir).symlink_to(_path(directory))


def real_directory(bundle_dir: Path) -> Path:
    """Return the directory that holds config.json, after resolving symbolic links.

    The environment may contain secrets, so files with a copy of it must be stored there too.
    """
    return _path(bundle_dir).resolve().parent


def process(bundle_dir: Path) -> dict[str, Any]:
    """Return `process` of config.json: the command, its user and its privileges."""
    found: dict[str, Any] = json.loads(small_files.read(_path(bundle_dir)))["process"]
    return found


def bound_files(bundle_dir: Path) -> dict[str, Path]:
    """Return the host path of each bind mount, keyed by its path in the container."""
    mounts = json.loads(small_files.read(_path(bundle_dir)))["mounts"]
    return {each["destination"]: Path(each["source"]) for each in mounts if each["type"] == "bind"}


def update_environment(bundle_dir: Path, env: Mapping[str, str]) -> None:
    """Replace the environment in config.json.

    `prepare` writes that file before the container's address and fencing token are known.
    """
    write(bundle_dir, bundle.with_environment(json.loads(small_files.read(_path(bundle_dir))), env))


def _path(bundle_dir: Path) -> Path:
    return bundle_dir / "config.json"
