"""Converts a bind mount whose source is an absolute path, or starts with `~`."""

from diegod.specs.compose.machine_files import SourceKind
from diegod.specs.compose.parts import ComposePart
from diegod.specs.compose.service import ComposeService

_OF_HOST = {
    "/var/run/docker.sock": "the Docker socket is not available to containers",
    "/run/docker.sock": "the Docker socket is not available to containers",
    "/etc/localtime": "set the time zone with the TZ environment variable",
    "/etc/timezone": "set the time zone with the TZ environment variable",
}


def mount_host_path(
    service: ComposeService, part: ComposePart, path: str, source: str, target: str, read_only: bool
) -> bool:
    """Mount a path of the cell. Return False if the source is a local path instead."""
    if not source.startswith(("/", "~")):
        return False
    if source in _OF_HOST:
        service.left_out(part, path, _OF_HOST[source])
        return True
    found = service.around.files.path(part.place.folder, source)
    if service.around.files.kind(found) in (SourceKind.FILE, SourceKind.OTHER):
        return False
    service.definition.volume_mounts.add(path=target, host_folder=str(found), read_only=read_only)
    service.changed(
        part, path, f"the service runs only on cells that list {found} under [cell.volumes.host]"
    )
    return True
