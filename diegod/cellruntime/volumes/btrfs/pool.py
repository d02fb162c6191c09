"""The pool of one cell: where it is, and how its space is shared.

Each copy reserves twice its size: a primary for the snapshot that a replica has, and a replica for
the snapshot that it is receiving. A transfer never uses the space that this cell's writers may
need.
"""

import asyncio
import hashlib
import math
import os
import re
import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from diegod.cellruntime.volumes.btrfs.image import PoolImage
from diegod.cellruntime.volumes.btrfs.quotas import PoolQuotas
from diegod.cellruntime.volumes.btrfs.storage import BtrfsCopy
from diegod.cellruntime.volumes.btrfs.support import host_problem
from diegod.cellruntime.volumes.replication.interfaces import PoolError, PoolFullError
from diegod.cellruntime.volumes.replication.record import CopyRecord

_MB = 1 << 20
_FOLDER_ID = re.compile(r"[A-Za-z0-9_-]{1,64}")
_METADATA_BYTES = 384 * _MB
#: Below the first, transfers to this pool stop. Below the second, primaries delete their snapshots.
_RECEIVE_MIN_BYTES, _NEARLY_FULL_BYTES = 192 * _MB, 96 * _MB


class BtrfsPool:
    """Implements `StoragePool`. An image that has copies is used even if `setting` names a pool."""

    def __init__(self, cell_id: str, setting: str, image: PoolImage) -> None:
        self._setting = "" if image.file.exists() else setting
        self._image = None if self._setting else image
        self.directory = Path(self._setting or image.mount_point) / cell_id
        self._quotas: PoolQuotas | None = None  # None: the pool is not in use
        self._copies: dict[str, BtrfsCopy] = {}
        self._sizes: dict[str, int] = {}
        self._used: dict[str, int] = {}
        self._primaries: set[str] = set()
        self._has_stopped_transfer = False
        self._lock = asyncio.Lock()

    @property
    def is_nearly_full(self) -> bool:
        return self._free_bytes() < _NEARLY_FULL_BYTES

    @property
    def is_in_file(self) -> bool:
        return self._image is not None

    @property
    def is_read_only(self) -> bool:
        """btrfs makes a file system read-only after an I/O error."""
        return self._quotas is not None and bool(os.statvfs(self.directory).f_flag & os.ST_RDONLY)

    def host_problem(self) -> str:
        return host_problem(self._setting)

    async def open(self) -> Sequence[CopyRecord]:
        if self._image is not None and not self._image.file.exists():
            return []
        await self._mount()
        names = await asyncio.to_thread(self._names)
        found = [await asyncio.to_thread(self.storage(name).read_record) for name in names]
        records = [each for each in found if each is not None]
        self._sizes = {each.folder_id: each.size_mb * _MB for each in records}
        return records

    def storage(self, folder_id: str) -> BtrfsCopy:
        if not _FOLDER_ID.fullmatch(folder_id):  # the id comes from another cell
            folder_id = hashlib.sha256(folder_id.encode()).hexdigest()
        if folder_id not in self._copies:
            self._copies[folder_id] = BtrfsCopy(self.directory / folder_id, self._require_space)
        return self._copies[folder_id]

    async def reserve(self, folder_id: str, size_mb: int) -> None:
        async with self._lock:
            sizes = {**self._sizes, folder_id: size_mb * _MB}
            if sizes[folder_id] > self._sizes.get(folder_id, 0):
                await asyncio.to_thread(self._measure)
                await self._make_free(self._unused(sizes, 2) + _METADATA_BYTES)
                await asyncio.to_thread(self.storage(folder_id).create)
            self._sizes = sizes

    async def remove(self, folder_id: str) -> None:
        """Remove a copy.

        The image is deleted with its last copy, which returns its space to the host.
        """
        async with self._lock:
            await self.storage(folder_id).remove()
            self._sizes.pop(folder_id, None)
            self._copies.pop(folder_id, None)
            if self._image and self._quotas and not await asyncio.to_thread(self._names):
                self._quotas = None
                await self._image.delete()

    def used_mb(self, folder_id: str) -> int:
        return math.ceil(self._used.get(folder_id, 0) / _MB)

    async def growth_max_mb(self) -> int:
        def measure() -> int:
            free_bytes = self._image.growth_max_bytes() if self._image else 0
            if self._quotas is not None or self._setting:
                free_bytes += shutil.disk_usage(self.directory.parent).free
            return free_bytes - self._unused(self._sizes, 2) - _METADATA_BYTES

        return max(0, await asyncio.to_thread(measure)) // (2 * _MB)

    async def maintain(self) -> None:
        """Measure the copies, and repair the quotas.

        The image grows if data that was set aside has used the reserved space.
        """
        async with self._lock:
            if self._quotas is None:
                return
            await asyncio.to_thread(self._measure)
            await self._quotas.repair()
            if self._image is not None:
                factor, self._has_stopped_transfer = 2 if self._has_stopped_transfer else 1, False
                with suppress(PoolFullError):  # the transfers report it
                    await asyncio.to_thread(self._image.fill_holes)
                    await self._make_free(self._unused(self._sizes, factor) + _METADATA_BYTES)

    async def _mount(self) -> None:
        if problem := self.host_problem():
            raise PoolError(problem)
        if self._image is not None:
            await self._image.mount()
        await asyncio.to_thread(self.directory.mkdir, mode=0o700, exist_ok=True)
        quotas = PoolQuotas(self.directory)
        await quotas.enable()
        self._quotas = quotas

    async def _make_free(self, wanted_bytes: int) -> None:
        if self._image is not None and not self._image.file.exists():
            await self._image.create(wanted_bytes)
        if self._quotas is None:
            await self._mount()
        missing_bytes = wanted_bytes - self._free_bytes()
        if missing_bytes <= 0:
            return
        if self._image is None:
            raise PoolFullError(f"the pool {self._setting} has too little free space")
        await self._image.grow(missing_bytes)

    def _require_space(self) -> None:
        written = {key: size for key, size in self._sizes.items() if key in self._primaries}
        if self._free_bytes() < self._unused(written, 1) + _RECEIVE_MIN_BYTES:
            self._has_stopped_transfer = True
            raise PoolFullError("its pool is full")

    def _unused(self, sizes: Mapping[str, int], factor: int) -> int:
        return sum(max(0, factor * size - self._used.get(key, 0)) for key, size in sizes.items())

    def _free_bytes(self) -> int:
        return shutil.disk_usage(self.directory).free

    def _names(self) -> list[str]:
        return sorted(each.name for each in self.directory.iterdir() if each.is_dir())

    def _measure(self) -> None:
        used, primaries = {}, set()
        for folder_id in self._sizes:
            copy = self.storage(folder_id)
            if copy.live.exists():
                primaries.add(folder_id)
            used[folder_id] = self._used.get(folder_id, 0)
            with suppress(FileNotFoundError):  # the snapshot was just replaced
                if self._quotas and (subvolume := copy.current_subvolume()):
                    used[folder_id] = self._quotas.used_bytes(subvolume)
        self._used, self._primaries = used, primaries
