"""Maintains the qgroups of a pool, which measure and limit the size of each subvolume."""

import asyncio
import re
from contextlib import suppress
from pathlib import Path

from diegod.cellruntime.volumes.btrfs.ioctls import file_system_id, subvolume_info
from diegod.cellruntime.volumes.btrfs.programs import run
from diegod.cellruntime.volumes.replication.interfaces import PoolError

#: The maximum height of a btrfs tree.
_NO_THRESHOLD = "8"
_STALE_MAX = 20


class PoolQuotas:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._sysfs = Path("/sys/fs/btrfs", file_system_id(directory), "qgroups")

    async def enable(self) -> None:
        if not await asyncio.to_thread(self._sysfs.exists):
            await run("btrfs", "quota", "enable", self._directory)
        with suppress(OSError):  # by default, deleting a large snapshot stops the accounting
            threshold = self._sysfs / "drop_subtree_threshold"
            await asyncio.to_thread(threshold.write_text, _NO_THRESHOLD)

    def used_bytes(self, subvolume: Path) -> int:
        """Blocking."""
        return self._read(f"0_{subvolume_info(subvolume).subvolume_id}/referenced")

    async def repair(self) -> None:
        """Restart the accounting if it has stopped, and delete the qgroups of deleted snapshots."""
        if await asyncio.to_thread(self._read, "inconsistent"):
            with suppress(PoolError):  # a rescan is in progress
                await run("btrfs", "quota", "rescan", self._directory)
        elif len(empty := await asyncio.to_thread(self._empty_ids)) > _STALE_MAX:
            listing = await run("btrfs", "subvolume", "list", self._directory)
            existing = {"5", *re.findall(r"^ID (\d+) ", listing, re.MULTILINE)}
            for stale in sorted(empty - existing):
                with suppress(PoolError):  # recent kernels delete them automatically
                    await run("btrfs", "qgroup", "destroy", f"0/{stale}", self._directory)

    def _empty_ids(self) -> set[str]:
        names = (each.name for each in self._sysfs.glob("0_*"))
        return {name.removeprefix("0_") for name in names if not self._read(f"{name}/referenced")}

    def _read(self, name: str) -> int:
        try:
            return int((self._sysfs / name).read_text())
        except OSError:  # the qgroup was deleted, or the kernel lacks the attribute
            return 0
