"""Writes one container's CRI log, and counts the bytes of each stream in it. Blocking.

The counts are read from the file itself, so they are correct whenever the agent was killed. A small
file next to the log holds the counts of rotated files, and the position in Docker's own log at
which the next agent must resume.
"""

import json
import os
from contextlib import suppress
from pathlib import Path
from typing import Any

from diegod.contracts.log_format import FULL, encode, fields_of
from diegod.world.atomic_files import write_atomically

from diegod_docker.own_log import STREAMS, OwnLogPlace

_TAIL_BYTES = 64 * 1024


class LogFile:
    def __init__(self, log: Path, beside: Path) -> None:
        """`beside`: the file with what the log itself does not tell."""
        self._log = log
        self._beside = beside
        self._file = os.open(log, os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        _cut_half_line(self._file)
        here, self._last_at = _counted(log)
        known = _load(beside)
        inode = os.fstat(self._file).st_ino
        earlier = known.get("earlier", dict.fromkeys(STREAMS, 0))
        if known.get("inode", inode) != inode:  # killed before the new file had its name
            earlier = {name: earlier[name] - here[name] for name in STREAMS}
        self._earlier: dict[str, int] = earlier
        self.written: dict[str, int] = {name: earlier[name] + here[name] for name in STREAMS}
        places = known.get("places", {})
        self.places = {name: OwnLogPlace(*places.get(name, ())) for name in STREAMS}
        self.is_complete = bool(known.get("is_complete"))

    def write(self, stream: str, data: bytes, at: str) -> None:
        """All or nothing. `at` as the form wants it; times never go back, whatever a clock does."""
        self._last_at = max(at, self._last_at)
        records = rest = encode(self._last_at, stream, data)
        try:
            while rest:
                rest = rest[os.write(self._file, rest) :]
        except OSError:  # the disk is full, say
            begun = len(records) - len(rest)
            os.ftruncate(self._file, os.fstat(self._file).st_size - begun)
            raise
        self.written[stream] += len(data)

    def reopen(self) -> None:
        """Go on in a new file, if the present one has a second name."""
        if os.fstat(self._file).st_nlink < 2:
            return
        aside = self._log.with_name(f"{self._log.name}.new")
        aside.unlink(missing_ok=True)
        new = os.open(aside, os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        self._earlier = dict(self.written)
        before, self._file = self._file, new
        self.save()
        aside.replace(self._log)
        os.close(before)

    def save(self) -> None:
        """The places, and what lies in earlier files."""
        told = {
            "inode": os.fstat(self._file).st_ino,
            "earlier": self._earlier,
            "places": self.places,
            "is_complete": self.is_complete,
        }
        with suppress(FileNotFoundError):  # destroyed meanwhile
            write_atomically(self._beside, json.dumps(told))

    def close(self) -> None:
        os.close(self._file)


def is_complete(beside: Path) -> bool:
    """Whether an agent has written all that there will ever be."""
    return bool(_load(beside).get("is_complete"))


def _load(beside: Path) -> dict[str, Any]:
    try:
        known: dict[str, Any] = json.loads(beside.read_text())
    except FileNotFoundError:
        return {}
    return known


def _cut_half_line(file: int) -> None:
    """The agent was killed while it wrote."""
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


def _counted(log: Path) -> tuple[dict[str, int], str]:
    """Bytes of each stream in the file, and the time of its last record."""
    counted, at = dict.fromkeys(STREAMS, 0), b""
    with log.open("rb") as lines:
        for line in lines:
            fields = fields_of(line[:-1])
            if fields is not None:
                counted[fields.stream.decode()] += len(fields.text) + (fields.tag == FULL)
                at = fields.at
    return counted, at.decode()
