"""Stores the backend's record of each container, as a small file in the cell's state directory.

A record is written before the action that it describes. After a crash, the host may therefore have
fewer resources than the record lists, but never more.
"""

import json
import os
import re
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from diegod.contracts.backend import BackendError, Exit
from diegod.world.atomic_files import write_atomically

#: Fields that are omitted when empty, because earlier releases cannot read a record with them.
_OMITTED_IF_EMPTY = ("is_off_bridge", "long_ranges", "udp_ranges")
_HANDLE = re.compile(r"(?!\.+$)[A-Za-z0-9_.-]{1,128}")  # never `.` or `..`: it becomes a file name


@dataclass(frozen=True)
class DockerRecord:
    handle: str
    directory: str
    address: str = ""
    image: str = ""
    container: str = ""  # Docker's id; "": not created yet
    is_terminal: bool = False
    has_log: bool = True
    secret_files: Sequence[str] = ()  # their paths in the container
    has_secret_variables: bool = False
    start_called: bool = False  # set before the start, so the process may have run if it is true
    boot_id: str = ""  # the host's boot ID at the start
    daemon: str = ""  # the ID of the dockerd run that started it
    #: The exit status and the OOM flag, once an agent has seen the exit. [-1] means lost.
    ended: Sequence[int] = ()
    is_off_bridge: bool = False  # it has the host's network, another container's, or none
    #: The fields of each `PublishedRange` that the backend's own rules forward, instead of Docker.
    long_ranges: Sequence[Sequence[Any]] = ()
    udp_ranges: Sequence[Sequence[Any]] = ()  # the same for the UDP ports that Docker forwards

    @property
    def exit(self) -> Exit | None:
        """The container's exit, or None if its status is not known."""
        if len(self.ended) < 2:
            return None
        return Exit(self.ended[0], bool(self.ended[1]))


class DockerRecords:
    def __init__(self, state_dir: Path) -> None:
        self._directory = state_dir / "containers"

    def open(self) -> None:
        self._directory.mkdir(parents=True, exist_ok=True)

    def handles(self) -> list[str]:
        """Return the sorted handles of all records, ignoring temporary files."""
        try:
            return sorted(name[1:] for name in os.listdir(self._directory) if name.startswith("="))
        except FileNotFoundError:
            return []

    def load(self, handle: str) -> DockerRecord | None:
        """Return a record, or None if it is missing or was corrupted by a host crash."""
        try:
            return DockerRecord(**json.loads(self._path(handle).read_text()))
        except (FileNotFoundError, ValueError, TypeError):
            return None

    def save(self, record: DockerRecord) -> None:
        """Write a record atomically."""
        fields = {k: v for k, v in asdict(record).items() if v or k not in _OMITTED_IF_EMPTY}
        write_atomically(self._path(record.handle), json.dumps(fields))

    def forget(self, handle: str) -> None:
        self._path(handle).unlink(missing_ok=True)

    def _path(self, handle: str) -> Path:
        if not _HANDLE.fullmatch(handle):
            raise BackendError(f"invalid container handle {handle!r}")
        return self._directory / f"={handle}"
