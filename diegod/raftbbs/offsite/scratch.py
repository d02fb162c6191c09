"""Temporary directories for backups, which must never fill the disk of a BBS member."""

import asyncio
import shutil
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from diegod.raftbbs.backup.file import BackupRefused

_SPARE_BYTES = 64 << 20


@dataclass(frozen=True)
class ScratchSpace:
    path: Path
    reserved_bytes: int = 0

    @asynccontextmanager
    async def directory(self, needed_bytes: int = 0) -> AsyncIterator[Path]:
        self.path.mkdir(mode=0o700, exist_ok=True)
        self.require(needed_bytes)
        created = tempfile.mkdtemp(prefix="diegod-backup-", dir=self.path)
        try:
            yield Path(created)
        finally:
            await asyncio.to_thread(shutil.rmtree, created, ignore_errors=True)

    def require(self, needed_bytes: int) -> None:
        needed = needed_bytes + self.reserved_bytes + _SPARE_BYTES
        if (free := shutil.disk_usage(self.path).free) < needed:
            raise BackupRefused(
                f"{self.path} needs {needed >> 20} MB of free disk space, but has {free >> 20} MB"
            )
