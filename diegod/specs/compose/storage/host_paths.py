"""Converts a bind mount whose source is an absolute path, or starts with `~`.

Such a source is a path on the cell. Does not belong here: the grant that it needs, which
`cli.definition.grant_check` derives from the definition.
"""

from pathlib import Path

from diegod.models.definitions.host_access import is_within
from diegod.models.settings.grants import TIME_ZONE_FILES
from diegod.models.validation.mount_rules import clean_path
from diegod.specs.compose.files.machine_files import small_text
from diegod.specs.compose.files.parts import ComposePart
from diegod.specs.compose.service import ComposeService, HostMount

_SHARED_MEMORY = "/dev/shm"  # noqa: S108
#: Browsers mount the host's /dev/shm because the default size is too small for them.
_SHARED_MEMORY_MB = 2048


def mount_host_path(
    service: ComposeService, part: ComposePart, path: str, source: str, target: str, read_only: bool
) -> bool:
    """Mount a path of the cell. Return False if the source is a local path instead."""
    if not source.startswith(("/", "~")):
        return False
    found = service.around.files.path(part.place.folder, source)
    if any(is_within(target, each) for each in ("/dev", "/sys", "/proc")):
        _of_kernel(service, part, path, str(found), clean_path(target), read_only)
    else:
        _mount(service, part, path, found, target, read_only)
    return True


def _mount(
    service: ComposeService, part: ComposePart, path: str, found: Path, target: str, read_only: bool
) -> None:
    is_time_zone = str(found) in TIME_ZONE_FILES
    mounts = service.definition.volume_mounts
    mounts.add(path=target, host_folder=str(found), read_only=read_only or is_time_zone)
    text = None if is_time_zone else small_text(found)
    service.host_mounts.append(HostMount(part, path, found, target, text))
    if is_time_zone and not read_only:
        service.changed(part, path, f"the cell's {found} is mounted read-only")


def _of_kernel(
    service: ComposeService, part: ComposePart, path: str, source: str, target: str, read_only: bool
) -> None:
    """Convert a mount in /dev, /sys or /proc.

    Every container has its own, and no mount can replace them.
    """
    options = service.definition.container
    if source == target == _SHARED_MEMORY:
        if not options.HasField("shm_mb"):
            options.shm_mb = _SHARED_MEMORY_MB
        service.changed(part, path, f"the container gets its own {target} instead of the host's")
    elif all(is_within(each, "/dev") and each != "/dev" for each in (source, target)):
        if all((each.path or each.host_path) != target for each in options.devices):
            options.devices.add(host_path=source, path=target, permissions="r" if read_only else "")
        service.changed(part, path, f"{source} is passed as a device")
    elif source == target and read_only and is_within(target, "/sys"):
        service.left_out(part, path, "the container has its own read-only /sys")
    else:
        why = f"{target} cannot be replaced: mount {source} at another path, such as /host{source}"
        service.left_out(part, path, why, breaking=True)
