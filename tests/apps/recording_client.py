"""A PostgreSQL client in a container's network, which records its writes outside the cluster."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from time import monotonic
from typing import NamedTuple

from tests.cluster.waiting import until, whole_lines

_SCRIPT = Path(__file__).with_name("insert_rows.py")


class Write(NamedTuple):
    number: int
    sent_at: float
    acknowledged_at: float


@dataclass(frozen=True)
class RecordingClient:
    log: Path

    def acknowledged(self) -> list[Write]:
        rows = map(str.split, whole_lines(self.log))
        return [Write(int(number), float(sent), float(done)) for number, sent, done in rows]

    def sent_after(self, moment: float) -> list[Write]:
        return [each for each in self.acknowledged() if each.sent_at > moment]

    def await_writes(self) -> None:
        now = monotonic()
        until("20 more acknowledged writes", lambda: len(self.sent_after(now)) >= 20, 180)

    @contextmanager
    def measuring(self, event: str) -> Iterator[None]:
        """Print the longest time between two acknowledgements. Writes must resume."""
        first = len(self.acknowledged()) - 1
        yield
        self.await_writes()
        times = (each.acknowledged_at for each in self.acknowledged()[first:])
        print(f"not writable for {max(b - a for a, b in pairwise(times)):.1f} s: {event}")


@contextmanager
def recording_client(pid: int, address: str, first: int, log: Path) -> Iterator[RecordingClient]:
    """`pid` is a process of the container, and `first` is the number of the first row."""
    python = ("nsenter", "-t", str(pid), "-m", "-n", "/usr/bin/python3")
    command = (*python, "-c", _SCRIPT.read_text(), address, str(first))
    with log.open("w") as output, subprocess.Popen(command, stdout=output) as process:
        try:
            client = RecordingClient(log)
            client.await_writes()
            yield client
        finally:
            process.kill()
