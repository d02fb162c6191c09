"""Writes a container's output to its log (`diegod.contracts.log_format`)."""

import os
import threading
from pathlib import Path

from diegod.contracts.log_format import encode, timestamp
from diegod_windows_hcs.waiting import clock

_BINARY = getattr(os, "O_BINARY", 0)  # otherwise Windows would translate line endings


class Log:
    """The only writer of one container's log. Two threads call it, one per stream."""

    def __init__(self, path: Path) -> None:
        flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | _BINARY
        self._descriptor = os.open(path, flags, 0o640)
        self._lock = threading.Lock()
        self._latest = 0.0

    def write(self, stream: str, data: bytes) -> None:
        """Append output. Timestamps never decrease, even if the host's clock is changed."""
        with self._lock:
            self._latest = max(self._latest, clock.wall())
            records = encode(timestamp(self._latest), stream, data)
            while records:
                records = records[os.write(self._descriptor, records) :]

    def close(self) -> None:
        os.close(self._descriptor)
