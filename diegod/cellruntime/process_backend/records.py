"""The files that describe one container of the process backend. Each is written atomically.

    <cell directory>/containers/<handle>    link to the container's directory; lists all handles
    <container directory>/exec/launch.json  what to run; written by `create`, required for a start
    /dev/shm/diegod-<id>                    secret variables, which must never be on disk
    <container directory>/exec/process.json the process; written before its command may start
    <container directory>/exec/exit.json    its exit status
    <container directory>/exec/input        the FIFO for its standard input
    <container directory>/exec/input.json   the state of that input (`given_input`)
    <container directory>/work/             the default working directory

Does not belong here: what these files mean for a container's lifecycle (`backend`).
"""

import json
import os
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

from diegod.cellruntime.process_backend import private
from diegod.cellruntime.process_backend.given_input import StdinFifo
from diegod.cellruntime.process_backend.processes import boot_id, find, start_time
from diegod.world.atomic_files import sync_folder, write_atomically

CONTAINERS = "containers"
WORK = "work"


@dataclass(frozen=True)
class UserIds:
    uid: int
    gid: int
    groups: Sequence[int]


@dataclass(frozen=True)
class Launch:
    """All that the supervisor needs to run programs of one container."""

    argv: Sequence[str]
    env: Mapping[str, str]
    cwd: str
    log: str
    user: UserIds | None  # None: the supervisor's own
    secrets: Mapping[str, str] = field(default_factory=dict)  # more of its environment
    standard_input: bool = False  # it is given some
    terminal: bool = False  # its streams are one
    sandboxed: bool = False  # the first process is no program, but what is around one


@dataclass(frozen=True)
class ProcessRecord:
    """A process that can be known again."""

    pid: int
    started: str
    boot_id: str

    @classmethod
    def of(cls, pid: int) -> "ProcessRecord":
        return cls(pid, start_time(pid), boot_id())

    def runs(self) -> bool:
        """Whether this very process is still alive."""
        same_boot = bool(self.started) and self.boot_id == boot_id()
        return same_boot and start_time(self.pid) == self.started

    def is_somebody_else(self) -> bool:
        """Whether the pid now belongs to a process that has nothing to do with this one."""
        if self.boot_id != boot_id():
            return True
        now = find(self.pid)
        return now is not None and now.started != self.started


class ContainerFiles:
    """The records of one container. Each getter gives None where there is no record."""

    def __init__(self, container: Path) -> None:
        self.container = container
        self._folder = container / "exec"
        self.given = StdinFifo(self._folder / "input", _Record(self._folder / "input.json"))

    @property
    def launch(self) -> Launch | None:
        record = _read(self._folder / "launch.json")
        if record is None:
            return None
        user, in_memory = record.pop("user"), record.pop("in_memory", "")
        launch = Launch(user=UserIds(**user) if user else None, **record)
        return replace(launch, secrets=private.read(in_memory)) if in_memory else launch

    @property
    def process(self) -> ProcessRecord | None:
        record = _read(self._folder / "process.json")
        return None if record is None else ProcessRecord(**record)

    @property
    def exit_status(self) -> int | None:
        record = _read(self._folder / "exit.json")
        return None if record is None else int(record["status"])

    def write_launch(self, launch: Launch) -> None:
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        record = asdict(launch)
        del record["secrets"]
        for name in ("standard_input", "terminal", "sandboxed"):
            if not record[name]:  # so that a supervisor of an earlier release understands the rest
                del record[name]
        if launch.secrets:
            record["in_memory"] = private.write(self.container, launch.secrets)
        _write(self._folder / "launch.json", record)

    def write_process(self, process: ProcessRecord) -> None:
        _write(self._folder / "process.json", asdict(process))

    def write_exit(self, status: int) -> None:
        _write(self._folder / "exit.json", {"status": status})

    def forget_process(self) -> None:
        """Of a program that could not be run: nothing of it has ever been."""
        (self._folder / "process.json").unlink(missing_ok=True)

    def forbid_start(self) -> None:
        (self._folder / "launch.json").unlink(missing_ok=True)

    def remove(self) -> None:
        """Everything but the log, which is the cell's."""
        private.remove(self.container)
        shutil.rmtree(self.container / WORK, ignore_errors=True)
        shutil.rmtree(self._folder, ignore_errors=True)


class _Record:
    """Implements `given_input.InputRecords`."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def read(self) -> Mapping[str, Any] | None:
        return _read(self._path)

    def write(self, record: Mapping[str, Any]) -> None:
        _write(self._path, record)


def container_files(cell: Path, handle: str) -> ContainerFiles:
    return ContainerFiles(cell / CONTAINERS / handle)


def handles(cell: Path) -> list[str]:
    """Every container that has left anything, in order of name."""
    try:
        return sorted(os.listdir(cell / CONTAINERS))
    except FileNotFoundError:
        return []


def _read(path: Path) -> dict[str, Any] | None:
    try:
        content = path.read_bytes()
    except FileNotFoundError:
        return None
    record: dict[str, Any] = json.loads(content)
    return record


def _write(path: Path, record: Mapping[str, Any]) -> None:
    write_atomically(path, json.dumps(record), mode=0o600, sync=True)
    sync_folder(path.parent)
