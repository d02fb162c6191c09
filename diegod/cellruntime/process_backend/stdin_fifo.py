"""The standard input of a container's process: a FIFO on disk, and a record of its state.

A FIFO reaches end of file when its last writer closes it, and the process would then mistake
partial input for complete input. So two writers hold the FIFO open, and either one may die: the
supervisor, until it is notified that all input was sent, and the agent, as long as the input may be
incomplete. If both die, the next agent acts on the recorded state.

This module imports only the standard library, because the supervisor also uses it.
"""

import os
from collections.abc import Mapping
from enum import StrEnum
from pathlib import Path
from typing import Any, Protocol


class InputState(StrEnum):
    WAITING = "waits"  # no client has attached yet
    OPEN = "open"  # a client is sending input
    COMPLETE = "had"  # all input was sent
    TRUNCATED = "cut"  # only part was sent, so the next agent killed the process


class InputRecords(Protocol):
    """Stores the state of a process's standard input. Each write is atomic."""

    def read(self) -> Mapping[str, Any] | None: ...

    def write(self, record: Mapping[str, Any]) -> None: ...


class StdinFifo:
    def __init__(self, fifo: Path, records: InputRecords) -> None:
        self.fifo = fifo
        self._records = records

    @property
    def state(self) -> InputState | None:
        """The recorded state, or None if the process has no standard input."""
        record = self._records.read()
        return None if record is None else InputState(record["state"])

    def create(self) -> None:
        """Create the FIFO and its record, unless the record already exists."""
        if self.state is None:
            # left by an agent that died before writing the record
            self.fifo.unlink(missing_ok=True)
            os.mkfifo(self.fifo, 0o600)
            self.set_state(InputState.WAITING)

    def set_state(self, state: InputState) -> None:
        self._records.write({"state": state})

    def hold(self) -> int:
        """Open the FIFO so that it cannot reach EOF. The caller must close the descriptor."""
        return os.open(self.fifo, os.O_RDWR | os.O_NONBLOCK)

    def open_ends(self) -> tuple[int, int]:
        """Open the FIFO's read end and write end. The caller must close both."""
        reading = os.open(self.fifo, os.O_RDONLY | os.O_NONBLOCK)
        try:
            writing = self.open_to_write()
        except BaseException:
            os.close(reading)
            raise
        return reading, writing

    def open_to_write(self) -> int:
        return os.open(self.fifo, os.O_WRONLY | os.O_NONBLOCK)
