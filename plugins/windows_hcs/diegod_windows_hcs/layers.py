"""Resolves the name of a root file system to the layer directories of a Windows image.

An image is a chain of read-only directories. Docker and other tools list the lower layers in
`layerchain.json` in the top one. Those tools import images; this backend uses the directories as
they are.
"""

import json
from collections.abc import Mapping
from pathlib import Path

from diegod.contracts.backend import BackendError, RootfsNotFound

_CHAIN = "layerchain.json"


def chain(rootfs: str, preloaded: Mapping[str, str]) -> list[Path]:
    """Return the layer directories of a root file system, topmost first."""
    kind, _, name = rootfs.partition(":")
    if kind != "preloaded" or name not in preloaded:
        known = ", ".join(f"preloaded:{name}" for name in sorted(preloaded)) or "none"
        raise RootfsNotFound(f"rootfs {rootfs} not found on this cell (available: {known})")
    top = Path(preloaded[name])
    if not top.is_dir():
        raise RootfsNotFound(f"rootfs {rootfs}: directory {top} does not exist")
    directories = [top, *_lower_layers(top)]
    for directory in directories:
        if not directory.is_dir():
            raise RootfsNotFound(f"rootfs {rootfs}: its layer {directory} is missing")
    return directories


def _lower_layers(top: Path) -> list[Path]:
    try:
        paths = json.loads((top / _CHAIN).read_text(encoding="utf-8"))
    except FileNotFoundError:
        return []
    except ValueError as error:
        raise BackendError(f"{top / _CHAIN} is damaged: {error}") from None
    if paths is None:  # Docker writes null for a base layer
        return []
    if not isinstance(paths, list) or not all(isinstance(path, str) for path in paths):
        raise BackendError(f"{top / _CHAIN} must be a list of directories")
    return [Path(path) for path in paths]
