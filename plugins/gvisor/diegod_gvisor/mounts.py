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
    paths = (*options.volumes, *(mount.path for mount in options.mounts))
    given = [PurePosixPath(os.path.normpath(f"/{each.lstrip('/')}")) for each in paths]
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
    for path in (*_KERNEL_DIRECTORIES, _TMP):
        if (rootfs / path[1:]).is_symlink():  # runsc would follow it on the host
            raise BackendError(f"gVisor cannot run an image in which {path} is a link")
    if not (tmp := rootfs / "tmp").exists():
        tmp.mkdir()
        tmp.chmod(0o1777)
    files = [each for each in config["mounts"] if each["type"] == "bind"]
    files += [_bind(source, path, "ro") for path, source in programs.items()]
    for each in files:  # runsc cannot create them in a read-only directory
        if (created := make_file(rootfs, each["destination"])) is None:
            raise BackendError(f"cannot mount a file at {each['destination']}: it is a directory")
        os.close(created)
    # Unless /tmp is a mount, runsc covers it with a tmpfs.
    shared = [_bind(f"{rootfs}{path}", path, "rw") for path in (_SHM, _TMP)]
    kernel = [x for x in config["mounts"] if x["type"] != "bind" and x["destination"] != _SHM]
    return [*kernel, *shared, *files]


def _bind(source: str, path: str, access: str) -> dict[str, Any]:
    return {"destination": path, "type": "bind", "source": source, "options": ["rbind", access]}
