"""Writes one container's CRI log, and counts the bytes of each stream in it.

The byte counts are read from the log itself, so they are correct no matter when the agent was
killed. A small file next to the log holds the byte counts of rotated files, and the position in
Docker's own log at which the next agent must resume. The methods in this module block.
"""

import json
import os
from contextlib import suppress
from pathlib import Path
from typing import Any

from diegod.contracts.log_format import FULL, encode, fields_of
from diegod.world.atomic_files import write_atomically

from diegod_docker.docker_log import STREAMS, DockerLogPosition

_TAIL_BYTES = 64 * 1024


class LogFile:
    def __init__(self, log: Path, state_file: Path) -> None:
        """Open the log. `state_file` stores the state that the log itself does not hold."""
        self._log = log
        self._state_file = state_file
        self._file = os.open(log, os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        _truncate_partial_record(self._file)
        here, self._last_at = _count_bytes(log)
        known = _load(state_file)
        inode = os.fstat(self._file).st_ino
        earlier = known.get("earlier", dict.fromkeys(STREAMS, 0))
        # the agent was killed before the new file was renamed
        if known.get("inode", inode) != inode:
            earlier = {name: earlier[name] - here[name] for name in STREAMS}
        self._earlier: dict[str, int] = earlier
        self.written: dict[str, int] = {name: earlier[name] + here[name] for name in STREAMS}
        positions = known.get("places", {})
        self.positions = {name: DockerLogPosition(*positions.get(name, ())) for name in STREAMS}
        self.is_complete = bool(known.get("is_complete"))

    def write(self, stream: str, data: bytes, at: str) -> None:
        """Append `data` to the log, either completely or not at all.

        `at` is a CRI timestamp. If it is older than the previous record's, that one is used
        instead.
        """
        self._last_at = max(at, self._last_at)
        records = rest = encode(self._last_at, stream, data)
        try:
            while rest:
                rest = rest[os.write(self._file, rest) :]
        except OSError:  # for example, the disk is full
            partial = len(records) - len(rest)
            os.ftruncate(self._file, os.fstat(self._file).st_size - partial)
            raise
        self.written[stream] += len(data)

    def reopen(self) -> None:
        """Rotate the log: continue in a new file of the same name.

        Do nothing unless the cell has already saved the current file with a second hard link.
        """
        if os.fstat(self._file).st_nlink < 2:
            return
        temporary = self._log.with_name(f"{self._log.name}.new")
        temporary.unlink(missing_ok=True)
        new = os.open(temporary, os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        self._earlier = dict(self.written)
        before, self._file = self._file, new
        self.save()
        temporary.replace(self._log)
        os.close(before)

    def save(self) -> None:
        """Write the state file: the positions in Docker's log, and the counts of rotated files."""
        state = {
            "inode": os.fstat(self._file).st_ino,
            "earlier": self._earlier,
            "places": self.positions,
            "is_complete": self.is_complete,
        }
        with suppress(FileNotFoundError):  # the container was destroyed in the meantime
            write_atomically(self._state_file, json.dumps(state))

    def close(self) -> None:
        os.close(self._file)


def is_complete(state_file: Path) -> bool:
    """Return whether an agent has written all of the container's output."""
    return bool(_load(state_file).get("is_complete"))


def _load(state_file: Path) -> dict[str, Any]:
    try:
        known: dict[str, Any] = json.loads(state_file.read_text())
    except FileNotFoundError:
        return {}
    return known


def _truncate_partial_record(file: int) -> None:
    """Remove a partial last record, left by an agent that was killed while writing."""
    size = os.fstat(file).st_size
    end = size
    while end:
        begin = max(0, end - _TAIL_BYTES)
        found = os.pread(file, end - begin, begin).rfind(b"\n")
        if found >= 0:
            end = begin + found + 1
            break
        end = begin
    if end < size:
        os.ftruncate(file, end)


def _count_bytes(log: Path) -> tuple[dict[str, int], str]:
    """Return the bytes of each stream in the file, and the timestamp of its last record."""
    counted, at = dict.fromkeys(STREAMS, 0), b""
    with log.open("rb") as lines:
        for line in lines:
            fields = fields_of(line[:-1])
            if fields is not None:
                counted[fields.stream.decode()] += len(fields.text) + (fields.tag == FULL)
                at = fields.at
    return counted, at.decode()
