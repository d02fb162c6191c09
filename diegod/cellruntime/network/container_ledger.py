"""Keeps `LocalContainers` current, and stores it for the next agent.

It is stored in the data directory, because other cells also remember addresses across a reboot of
this machine.
"""

import asyncio
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from ipaddress import IPv4Network
from pathlib import Path

from diegod.cellruntime.network.local_containers import LocalContainer, LocalContainers
from diegod.world import Clock
from diegod.world.atomic_files import write_atomically

_SAVE_EVERY_S = 1.0


class ContainerLedger:
    def __init__(self, file: Path, clock: Clock) -> None:
        self._file = file
        self._clock = clock
        self._saved = ""
        self._has_changed = asyncio.Event()
        self._held: frozenset[str] = frozenset()
        self.containers = LocalContainers()

    def load(self, subnets: Iterable[str]) -> None:
        """Blocking."""
        with suppress(OSError, UnicodeError):
            self._saved = self._file.read_text()
            self.containers = LocalContainers(self._saved)
        self._hold(subnets)

    def is_held(self, address: str) -> bool:
        return address in self._held

    def update(
        self,
        containers: Mapping[str, LocalContainer | None],
        missing_cells: Collection[str],
        subnets: Iterable[str],
    ) -> None:
        now = self._clock.wall()
        self.containers.note_missing(missing_cells, now)
        self.containers.update(containers, now)
        self._hold(subnets)
        self._has_changed.set()

    async def keep_saving(self) -> None:
        while True:
            await self._has_changed.wait()
            self._has_changed.clear()
            if (text := self.containers.text()) != self._saved:
                with suppress(OSError):  # a full disk must not stop the network
                    await asyncio.to_thread(self._write, text)
                    self._saved = text
            await asyncio.sleep(_SAVE_EVERY_S)

    def _hold(self, subnets: Iterable[str]) -> None:
        held = (self.containers.held(self._clock.wall(), IPv4Network(each)) for each in subnets)
        self._held = frozenset().union(*held)

    def _write(self, text: str) -> None:
        write_atomically(self._file, text)
