"""Lets the cell access a container's files with its root directory, IDs and capabilities."""

import os
from pathlib import Path

from diegod.contracts.exec import FileAccess

from diegod_docker.processes import find

_PROC = Path("/proc")


def open_access(pid: int, working_dir: str) -> FileAccess | None:
    """Return access to a container's files, or None if it has exited.

    `pid` is its first process, which has the workload's user and capabilities.
    """
    process = find(pid)
    try:
        root = os.open(_PROC / f"{pid}/root", os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    except (FileNotFoundError, ProcessLookupError):
        return None
    try:
        status = (_PROC / f"{pid}/status").read_text(errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        status = ""
    if process is None or find(pid) != process:  # the pid may have been reused in the meantime
        os.close(root)
        return None
    fields = dict(line.split(":", 1) for line in status.splitlines())
    return FileAccess(
        root=root,
        working_dir=working_dir,
        uid=int(fields["Uid"].split()[0]),
        gid=int(fields["Gid"].split()[0]),
        groups=[int(group) for group in fields["Groups"].split()],
        capabilities=int(fields["CapBnd"], 16),
    )
