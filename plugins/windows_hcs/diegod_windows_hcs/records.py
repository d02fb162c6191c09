"""Stores the files about one container. Each is written atomically.

    <container directory>/hcs/container.json  its configuration and command
                             /network.json    the GUIDs of its network namespace and endpoint
                             /starter         the process that may start it; the first writer wins
                             /program.json    the main process, once it is running
                             /refusal.json    why the process could not start
                             /signal          the last signal that was sent to it
                             /exit.json       its exit status
                             /layer/          its writable layer

Every keeper imports this module, so it must be cheap to import. The list of containers is in
`index`, and the container lifecycle is in `backend`.
"""

import itertools
import json
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from diegod_windows_hcs.waiting import pause

#: Writes are retried, because on Windows a file cannot be replaced while it is being read.
_TRIES, _PAUSE_S = 50, 0.01
_numbers = itertools.count()  # for unique temporary file names


#: The value of `starter` that marks a cancelled start.
CANCELLED = "nobody"


@dataclass(frozen=True)
class ProgramCall:
    """A container's main command. Exec processes use the same settings."""

    argv: Sequence[str]
    env: Mapping[str, str]
    working_dir: str
    user: str


@dataclass(frozen=True)
class HcsRecord:
    handle: str
    boot_id: str
    volume: str  # where its drive is mounted on this host
    layers: Sequence[Sequence[str]]  # the ID and directory of each
    address: str
    program: ProgramCall | None = None  # set if and only if the container was created
    start_called: bool = False  # if true, the process may have run


class HcsFiles:
    """The files of one container. Each property is empty if its file does not exist."""

    def __init__(self, directory: Path) -> None:
        self.hcs_dir = directory / "hcs"
        self.layer = self.hcs_dir / "layer"

    @property
    def record(self) -> HcsRecord | None:
        fields = read(self.hcs_dir / "container.json")
        if fields is None:
            return None
        program = fields.pop("program")
        return HcsRecord(**fields, program=ProgramCall(**program) if program else None)

    def save(self, record: HcsRecord) -> None:
        write(self.hcs_dir / "container.json", asdict(record))

    @property
    def network_ids(self) -> Sequence[str]:
        """The namespace and endpoint GUIDs that Windows reported, or [] before it has."""
        return list((read(self.hcs_dir / "network.json") or {}).get("ids", ()))

    def write_network_ids(self, ids: Sequence[str]) -> None:
        write(self.hcs_dir / "network.json", {"ids": list(ids)})

    def forget_network_ids(self) -> None:
        (self.hcs_dir / "network.json").unlink(missing_ok=True)

    def claim_start(self, who: str) -> str:
        """Atomically record `who` as the only one that may start the container's process.

        The first caller wins. Return the recorded value, or "" if the container was destroyed.
        """
        path = self.hcs_dir / "starter"
        temporary = path.with_name(f"starter-{os.getpid()}-{next(_numbers)}")
        try:
            temporary.write_text(who, encoding="utf-8")
            try:
                temporary.rename(path)  # on Windows, this fails if the target exists
                return who
            except FileExistsError:
                return self.starter
            finally:
                temporary.unlink(missing_ok=True)
        except FileNotFoundError:
            return ""  # destroyed in the meantime

    @property
    def starter(self) -> str:
        return _text(self.hcs_dir / "starter")

    @property
    def pid(self) -> int:
        return int((read(self.hcs_dir / "program.json") or {}).get("pid", 0))

    def write_pid(self, pid: int) -> None:
        write(self.hcs_dir / "program.json", {"pid": pid})

    @property
    def has_start_error(self) -> bool:
        return (self.hcs_dir / "refusal.json").exists()

    def write_start_error(self, why: str) -> None:
        write(self.hcs_dir / "refusal.json", {"why": why})

    @property
    def signal(self) -> str:
        return _text(self.hcs_dir / "signal")

    def write_signal(self, name: str) -> None:
        with suppress(FileNotFoundError):
            (self.hcs_dir / "signal").write_text(name, encoding="utf-8")

    @property
    def exit(self) -> Mapping[str, Any] | None:
        return read(self.hcs_dir / "exit.json")

    def write_exit(self, status: int) -> None:
        write(self.hcs_dir / "exit.json", {"status": status})


def read(path: Path) -> dict[str, Any] | None:
    text = _text(path)
    if not text:
        return None
    record: dict[str, Any] = json.loads(text)
    return record


def _text(path: Path) -> str:
    for _ in range(_TRIES):
        try:
            return path.read_text(encoding="utf-8")
        except FileNotFoundError:
            return ""
        except PermissionError:  # the file is being replaced or removed
            pause(_PAUSE_S)
    return ""


def write(path: Path, record: Mapping[str, Any]) -> None:
    """Write a record atomically: write a temporary file, sync it, and rename it."""
    temporary = path.with_name(f"{path.name}.{os.getpid()}-{next(_numbers)}")
    path.parent.mkdir(exist_ok=True)
    with temporary.open("w", encoding="utf-8") as file:
        json.dump(record, file)
        file.flush()
        os.fsync(file.fileno())
    for _ in range(_TRIES):
        try:
            temporary.replace(path)
            return
        except PermissionError:  # another process is reading the file
            pause(_PAUSE_S)
    temporary.replace(path)
