"""Stores the backend's record of each container: a small file in its bundle, and an index.

The index has one symbolic link per handle, which points to the container's directory. A record is
never trusted as the current state: a PID is valid only together with its start time and the boot
ID.
"""

import json
import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import lru_cache
from pathlib import Path
from typing import Any

from diegod.contracts.backend import BackendError, Destination
from diegod.oci import small_files
from diegod.oci.procfs import Process

#: Records are padded to this length, which nearly all fit: an overwrite is cheapest if the size
#: does not change.
_LENGTH_MIN = 1024
#: An earlier release cannot read a record that has these fields.
_OMITTED_IF_EMPTY = ("published", "network_owner", "egress_ipv6")
_BUNDLE, _FILE = "bundle", "container.json"
_HANDLE = re.compile(r"(?!\.+$)[A-Za-z0-9_.-]{1,128}")  # never `.` or `..`: it becomes a file name


#: Paths are slow to construct, and most calls need those of the same few containers.
_path = lru_cache(maxsize=64)(Path)


@lru_cache(maxsize=64)
def bundle_of(directory: Path) -> Path:
    """Return the bundle, which holds all of the backend's files for a container except its log."""
    return directory / _BUNDLE


@dataclass(frozen=True)
class Record:
    handle: str
    rootfs: str
    boot_id: str
    address: str
    ports: Mapping[str, int]  # host port (a string, as a JSON key) -> container port
    pid: int = 0  # 0: not created yet
    pid_started: int = 0
    conmon_pid: int = 0
    conmon_started: int = 0
    egress: Sequence[Destination] | None = None  # its only allowed external destinations
    start_called: bool = False  # set before the start, so if true, the command may have run
    published: Sequence[Sequence[Any]] = ()  # the fields of each `PublishedRange`
    network_owner: str = ""  # the handle of the container whose network it shares
    egress_ipv6: Sequence[Destination] | None = None  # applies only if `egress` is set

    def process(self, boot_id: str) -> Process | None:
        """Return the container's first process, or None before creation and after a reboot."""
        return self._process_if_same_boot(boot_id, self.pid, self.pid_started)

    def conmon(self, boot_id: str) -> Process | None:
        return self._process_if_same_boot(boot_id, self.conmon_pid, self.conmon_started)

    def _process_if_same_boot(self, boot_id: str, pid: int, started: int) -> Process | None:
        if not pid or boot_id != self.boot_id:
            return None
        return Process(pid, started)

    def created(self, process: Process, conmon: Process | None) -> "Record":
        return replace(
            self,
            pid=process.pid,
            pid_started=process.started,
            conmon_pid=conmon.pid if conmon else 0,
            conmon_started=conmon.started if conmon else 0,
        )


class Records:
    def __init__(self, state_dir: Path) -> None:
        self._index = state_dir / "containers"

    def open(self) -> None:
        self._index.mkdir(parents=True, exist_ok=True)

    def register(self, handle: str, directory: Path) -> bool:
        """Add a container to the index. Return True if it is new, and so has no resources yet."""
        if not _HANDLE.fullmatch(handle):
            raise BackendError(f"invalid container handle {handle!r}")
        with suppress(FileExistsError):
            os.symlink(directory, f"{self._index}/{handle}")
            return True
        return False

    def directory(self, handle: str) -> Path | None:
        """Return a container's directory, or None if the handle is not registered."""
        if not _HANDLE.fullmatch(handle):
            return None
        try:
            return _path(os.readlink(f"{self._index}/{handle}"))
        except FileNotFoundError:
            return None

    def handles(self) -> list[str]:
        try:
            return sorted(os.listdir(self._index))
        except FileNotFoundError:
            return []

    def forget(self, handle: str) -> None:
        (self._index / handle).unlink(missing_ok=True)

    def load(self, handle: str) -> Record | None:
        """Return the record, or None if it is missing or a crash of the host left it incomplete."""
        if not _HANDLE.fullmatch(handle):
            return None
        try:
            return Record(**json.loads(small_files.read(self._file(handle))))
        except (FileNotFoundError, NotADirectoryError, ValueError, TypeError):
            return None

    def save(self, record: Record) -> None:
        """Overwrite the record in one write, so that a reader sees the old or the new one."""
        fields = {k: v for k, v in vars(record).items() if v or k not in _OMITTED_IF_EMPTY}
        data = json.dumps(fields).encode().ljust(_LENGTH_MIN)
        with suppress(FileNotFoundError):  # the container was just destroyed
            small_files.overwrite_json(self._file(record.handle), data)

    def _file(self, handle: str) -> str:
        return f"{self._index}/{handle}/{_BUNDLE}/{_FILE}"
