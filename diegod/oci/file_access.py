"""Lets the cell access a container's files as the container's main process would.

The access uses that process's root directory, IDs, user namespace and capabilities.
"""

import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from diegod.contracts.exec import FileAccess
from diegod.oci.capabilities import CAPABILITIES
from diegod.oci.procfs import Process

_PROC = Path("/proc")


def open_access(process: Process, program: Mapping[str, Any]) -> FileAccess | None:
    """Return access to the process's files, or None if it has exited.

    `program` is `process` of config.json.
    """
    try:
        root = os.open(_PROC / f"{process.pid}/root", os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    except (FileNotFoundError, ProcessLookupError):
        return None
    namespace = None
    try:
        namespace = _other_user_namespace(process.pid)
        is_alive = process.alive()  # checked last, in case the PID was reused before the opens
    except (FileNotFoundError, ProcessLookupError):
        is_alive = False
    if not is_alive:
        for each in (root, namespace):
            if each is not None:
                os.close(each)
        return None
    user = program["user"]
    return FileAccess(
        root=root,
        working_dir=program["cwd"],
        uid=user["uid"],
        gid=user["gid"],
        groups=user.get("additionalGids", ()),
        user_namespace=namespace,
        capabilities=capability_mask(program["capabilities"]["effective"]),
    )


def _other_user_namespace(pid: int) -> int | None:
    """Open the process's user namespace. Return None if it is the same as the agent's."""
    namespace = os.open(_PROC / f"{pid}/ns/user", os.O_RDONLY | os.O_CLOEXEC)
    if os.fstat(namespace).st_ino != os.stat(_PROC / "self/ns/user").st_ino:
        return namespace
    os.close(namespace)
    return None


def capability_mask(names: Iterable[str]) -> int:
    """Return the bit mask of capabilities with names such as CAP_CHOWN."""
    return sum(1 << CAPABILITIES.index(name.removeprefix("CAP_")) for name in names)
