"""Writes to a database on every machine at all times, and records each acknowledged write.

The clients ignore where the cluster wants the database to run. They therefore continue to write
to an old primary for as long as it accepts writes.
"""

import itertools
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tests.packages.machines.site import SystemdSite
from tests.stress.failover.connections import Connection, SqlError
from tests.stress.failover.databases import Database
from tests.stress.failover.history import Write

_WRITE_EVERY_S = 0.05
_CONNECT_EVERY_S = 0.2


class Clients:
    def __init__(self, site: SystemdSite, database: Database) -> None:
        self.writes: list[Write] = []
        self.sent: set[int] = set()
        self.failures: list[tuple[float, str]] = []  # the time and the error of each failed write
        self._site = site
        self._database = database
        self._ids = itertools.count(1)
        self._stopped = threading.Event()

    @contextmanager
    def running(self, machines: Sequence[str]) -> Iterator[None]:
        with ThreadPoolExecutor(len(machines)) as pool:
            threads = [pool.submit(self._run, each) for each in machines]
            try:
                yield
            finally:
                self.stop()
        for each in threads:
            each.result()

    def stop(self) -> None:
        self._stopped.set()

    def since(self, moment: float) -> list[Write]:
        return [each for each in self.writes if each.acknowledged_at >= moment]

    def _run(self, machine: str) -> None:
        while not self._stopped.wait(_CONNECT_EVERY_S):
            is_connected = False
            try:
                with self._database.connect(self._site.hosts[machine]) as connection:
                    is_connected = True
                    while not self._stopped.wait(_WRITE_EVERY_S):
                        self._write(machine, connection)
            except (OSError, SqlError) as error:
                if is_connected:
                    self.failures.append((time.time(), f"{machine}: {error}"))

    def _write(self, machine: str, connection: Connection) -> None:
        number, sent_at = next(self._ids), time.time()
        self.sent.add(number)
        connection.insert(number)
        self.writes.append(Write(number, machine, connection.writer, sent_at, time.time()))
