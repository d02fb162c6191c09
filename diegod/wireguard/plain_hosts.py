"""Stores the hosts that may still get unencrypted traffic from this machine. All calls block.

A machine that ran without encryption continues to do so with the cells of that time, each until its
first handshake. The list only shrinks, and that of a new machine is empty.
"""

import os
from collections.abc import Iterable
from pathlib import Path

import structlog

from diegod.world.atomic_files import write_atomically

_FILE = "plain-hosts"

_log = structlog.get_logger("mesh")


class PlainHosts:
    def __init__(self, directory: Path) -> None:
        self._file = directory / _FILE
        #: None: the cells are not known yet, so every host may get unencrypted traffic.
        self.hosts: frozenset[str] | None = None
        if os.path.exists(self._file):
            self.hosts = frozenset(self._file.read_text("utf-8").split())

    def __contains__(self, host: str) -> bool:
        return self.hosts is None or host in self.hosts

    def retain(self, hosts: Iterable[str]) -> None:
        """Remove all other hosts, permanently."""
        before, self.hosts = self.hosts, frozenset(each for each in hosts if each in self)
        if self.hosts != before:
            try:
                self._file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                text = "\n".join(sorted(self.hosts))
                write_atomically(self._file, text, mode=0o600, is_shared=True)
            except OSError as error:  # a role must also start on a full disk
                _log.warning("mesh.save_failed", why=str(error))

    def reset(self) -> None:
        """Record that the machine runs without encryption."""
        if self.hosts is not None:
            self._file.unlink(missing_ok=True)
        self.hosts = None
