"""Measures a member's disk and links. That happens only while the primary is stalled."""

import json
import socket
from contextlib import suppress
from os import major, minor
from pathlib import Path
from threading import Lock, Thread

from diegod.database_tools import system
from diegod.database_tools.layout import VOLUME
from diegod.database_tools.members import patroni, peers
from diegod.database_tools.members.commits import STALLED_S, Examination

_DOWNLOAD_PORT, _EXAMINATION_PORT = 2382, 2383
_DOWNLOAD_BYTES = 1 << 20
_TIMEOUT_S = 3
#: A disk that writes this much is only busy, even if a sync waits behind those writes.
_BUSY_BYTES_PER_S = 1 << 20


class DiskProbe:
    """Syncs an empty file in a thread, which a hanging disk blocks."""

    def __init__(self) -> None:
        self._thread, self._lock = Thread(), Lock()
        self._started_at, self._written = 0.0, 0

    def start(self) -> None:
        with self._lock:
            if not self._thread.is_alive():
                self._started_at, self._written = system.monotonic(), _written_bytes()
                self._thread = Thread(target=_sync, daemon=True)
                self._thread.start()

    def works(self) -> bool:
        self.start()
        self._thread.join(_TIMEOUT_S)
        return not self._thread.is_alive()

    def hangs(self) -> bool:
        waited_s = system.monotonic() - self._started_at
        if not self._thread.is_alive() or waited_s < STALLED_S:
            return False
        return _written_bytes() - self._written < _BUSY_BYTES_PER_S * waited_s


def _sync() -> None:
    with suppress(OSError):  # a full disk is detected separately
        system.write_file(f"{VOLUME}/probe", "")


def _written_bytes() -> int:
    """Return the counter of the volume's block device, or 0 if it has none of its own."""
    with suppress(OSError):
        device = Path(VOLUME).stat().st_dev
        counters = Path(f"/sys/dev/block/{major(device)}:{minor(device)}/stat").read_bytes()
        return 512 * int(counters.split()[6])
    return 0


def serve(disk: DiskProbe) -> None:
    """Let the other members download from this one, and request its measurements."""

    def measure() -> bytes:
        downloads = {str(each): _download_s(each) for each in peers.other_indexes()}
        return json.dumps({"is_fit": disk.works() and patroni.can_promote(), **downloads}).encode()

    peers.start_server(_DOWNLOAD_PORT, lambda: bytes(_DOWNLOAD_BYTES))
    peers.start_server(_EXAMINATION_PORT, measure)


def _download_s(index: int) -> float:
    """Return the duration of a download, which is about `_TIMEOUT_S` if that fails."""
    started_at, received = system.monotonic(), 0
    with (
        suppress(OSError),
        socket.create_connection((peers.host(index), _DOWNLOAD_PORT), 2) as link,
    ):
        while system.monotonic() < started_at + _TIMEOUT_S and (data := link.recv(1 << 16)):
            received += len(data)
    return system.monotonic() - started_at if received == _DOWNLOAD_BYTES else _TIMEOUT_S


def examine(index: int) -> Examination:
    """Request a standby's measurements. Raises OSError or ValueError.

    The request has no data and no TLS, because this member's link can be saturated.
    """
    [third] = {*peers.other_indexes()} - {index}
    with socket.create_connection((peers.host(index), _EXAMINATION_PORT), 4 * _TIMEOUT_S) as link:
        found = json.loads(link.recv(1024))
    return Examination(found["is_fit"], found[str(peers.own_index())], found[str(third)])
