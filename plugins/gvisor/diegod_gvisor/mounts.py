"""Makes the host and gVisor's kernel see the same files.

The cell copies files on the host, which cannot see the file systems inside gVisor's kernel. So /tmp
and /dev/shm are the host's, and the host's view of /dev, /proc and /sys is read-only: a file that
the cell wrote there would be hidden from the container.
"""

import os
from dataclasses import replace
from pathlib import Path, PurePosixPath
from typing import Any

from diegod.backends.oci import make_file
from diegod.contracts.backend import BackendError, ContainerSpec, Mount

#: The paths of the host's files that supervise an exec.
BUSYBOX, TINI, SCRIPT = (f"/dev/.diegod/{name}" for name in ("busybox", "tini", "exec.sh"))
_SHM, _TMP = "/dev/shm", "/tmp"  # noqa: S108
_KERNEL_DIRECTORIES = ("/dev", "/proc", "/sys")


def with_host_mounts(spec: ContainerSpec) -> ContainerSpec:
    """Add the mounts that the base class creates on the host. Raise BackendError for a conflict."""
    options = spec.options
    given = [PurePosixPath("/", x) for x in (*options.volumes, *(m.path for m in options.mounts))]
    for path in given:
        if str(path) != _SHM and any(map(path.is_relative_to, _KERNEL_DIRECTORIES)):
            raise BackendError(f"gVisor cannot mount {path}: its kernel provides that directory")
    added = [
        Mount(path, size_mb=1, mode=0o755, read_only=path != "/dev", executable=True)
        for path in _KERNEL_DIRECTORIES
    ]
    if PurePosixPath(_SHM) not in given:
        added.append(Mount(_SHM, size_mb=options.shm_mb))
    return replace(spec, options=replace(options, mounts=[*added, *options.mounts]))


def mounts_of(config: dict[str, Any], programs: dict[str, str]) -> list[dict[str, Any]]:
    """Return `mounts` of config.json, and create their mount points. This call blocks.

    `programs` has the host's path for each path in the container.
    """
    rootfs = Path(config["root"]["path"])
    if any((rootfs / each[1:]).is_symlink() for each in _KERNEL_DIRECTORIES):
        raise BackendError("gVisor cannot run an image in which /dev, /proc or /sys is a link")
    files = [each for each in config["mounts"] if each["type"] == "bind"]
    files += [_bind(source, path, "ro") for path, source in programs.items()]
    for each in files:  # runsc cannot create them in a read-only directory
        if (created := make_file(rootfs, each["destination"])) is None:
            raise BackendError(f"cannot mount a file at {each['destination']}: it is a directory")
        os.close(created)
    shared = [_SHM, _TMP] if _provide_tmp(rootfs / "tmp") else [_SHM]
    kernel = [x for x in config["mounts"] if x["type"] != "bind" and x["destination"] != _SHM]
    return [*kernel, *(_bind(f"{rootfs}{path}", path, "rw") for path in shared), *files]


def _provide_tmp(tmp: Path) -> bool:
    """Return whether /tmp is a directory. Unless it is a mount, runsc covers it with a tmpfs."""
    if not os.path.lexists(tmp):
        tmp.mkdir()
        tmp.chmod(0o1777)
    return tmp.is_dir() and not tmp.is_symlink()  # the host must not follow an image's link


def _bind(source: str, path: str, access: str) -> dict[str, Any]:
    return {"destination": path, "type": "bind", "source": source, "options": ["rbind", access]}
