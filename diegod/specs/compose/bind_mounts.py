"""Converts a service's bind mounts.

A relative path is on the machine that has the Compose file, but the service runs on a cell.
"""

import re
from pathlib import Path

from diegod.specs.compose.host_paths import mount_host_path
from diegod.specs.compose.machine_files import SourceKind
from diegod.specs.compose.parts import (
    ComposeError,
    ComposePart,
)
from diegod.specs.compose.service import ComposeService, ComposeVolume
from diegod.specs.compose.valid_names import valid_name
from diegod.v1.record_pb2 import Volume

_FILE_MODE = "0444"
_NOT_COPIED = "is too large or is not a text file: add it to the image"
#: Settings, also where nobody says that they are only read.
_SETTINGS = re.compile(r"/etc/.*|.*\.d/?|.*/conf(ig)?/?")


def bind_mount(
    service: ComposeService, part: ComposePart, path: str, source: str, target: str, read_only: bool
) -> None:
    """A path of this machine: what it is decides what becomes of it."""
    files = service.around.files
    if mount_host_path(service, part, path, source, target, read_only):
        return
    found = files.path(part.place.folder, source)
    kind = files.kind(found)
    if kind is SourceKind.FILE:
        _file(service, part, path, found, target, read_only)
    elif kind is SourceKind.OTHER:
        service.left_out(part, path, "a local socket or device cannot be mounted on a cell")
    elif kind is SourceKind.MISSING and (found.suffix and Path(target).suffix):
        raise ComposeError(f"{found}: no such file", part.place)
    else:
        _folder(service, part, path, found, target, read_only)


def _file(
    service: ComposeService, part: ComposePart, path: str, file: Path, target: str, read_only: bool
) -> None:
    text = service.around.files.small_text(file)
    if text is None:
        service.left_out(part, path, f"{file} {_NOT_COPIED}")
        return
    mode = "0555" if text.startswith("#!") else _FILE_MODE
    service.definition.volume_mounted_files.add(path=target, content=text, mode=mode)
    only = "" if read_only else " and mounted read-only"
    why = f"the file is copied into the definition{only}: deploy again after changing it"
    service.changed(part, path, why)


def _folder(
    service: ComposeService,
    part: ComposePart,
    path: str,
    folder: Path,
    target: str,
    read_only: bool,
) -> None:
    """Beside the Compose file. What it becomes does not depend on whether there is data in it."""
    build = service.build
    if build is not None and build.context.is_relative_to(folder):
        service.left_out(part, path, "these files are the build context of the image")
        return
    files = service.around.files
    is_there = files.kind(folder) is SourceKind.FOLDER and not files.is_empty(folder)
    if read_only or _SETTINGS.fullmatch(target):
        texts = files.small_texts(folder) if is_there else {}
        if texts:
            for name, text in texts.items():
                mode = "0555" if text.startswith("#!") else _FILE_MODE
                place = f"{target.rstrip('/')}/{name}"
                service.definition.volume_mounted_files.add(path=place, content=text, mode=mode)
            why = f"its files ({len(texts)}) are copied into the definition and mounted read-only"
            service.changed(part, path, why)
            return
    beside = files.path(part.place.folder, ".")  # two services that share a folder share a volume
    called = folder.relative_to(beside) if folder.is_relative_to(beside) else folder
    name = valid_name(f"{service.around.project}_{called}")
    service.definition.volume_mounts.add(path=target, volume=name, read_only=read_only)
    service.use_volume(ComposeVolume(name, part.place, Volume.BIND_MOUNT))
    cure = f"; copy the contents of {folder} into it with `diegod cp`" if is_there else ""
    service.changed(part, path, f"the directory is replaced by the volume {name}{cure}")
