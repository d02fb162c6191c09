"""The cell's RPC handlers that measure and prune its disk. The BBS checks the permissions."""

import asyncio
import shutil
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path

from diegod.cellruntime.disk.disk_gc import FreesSpace
from diegod.cellruntime.disk.image_space import ImageSpace
from diegod.cellruntime.disk.layout import CellLayout
from diegod.cellruntime.disk.measuring import DiskMeasurement, PartPaths
from diegod.cellruntime.images.manifest import InvalidImageError
from diegod.cellruntime.interfaces import RunBlocking
from diegod.cellruntime.volumes.manager import VolumeRecords
from diegod.internal.v1.cell_disk_pb2 import CellDiskRequest
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1.disk_pb2 import CellDisk, DiskPart, PrunedDisk

_SERVICE = "diegod.internal.v1.CellDiskService"


@dataclass(frozen=True)
class CellDiskService:
    layout: CellLayout
    images: ImageSpace
    volumes: VolumeRecords
    unused_volumes: Callable[[], Iterable[Path]]
    cleaners: Mapping[int, Sequence[FreesSpace]]  # by the kind of part
    run_blocking: RunBlocking
    #: Measurements must not occupy the threads that start containers.
    _measuring: asyncio.Lock = field(default_factory=asyncio.Lock)

    def handlers(self) -> Handlers:
        return {f"{_SERVICE}/Measure": self.measure, f"{_SERVICE}/Prune": self.prune}

    async def measure(self, request: CellDiskRequest, caller: Principal) -> CellDisk:
        listing = await self.volumes.listing()
        live = (each.volume for each in listing.volumes)
        volumes = chain(
            self.layout.deleted(listing.deleted), self.layout.volumes(live, self.unused_volumes())
        )
        try:
            disk = await self._measure(request, chain(volumes, self.layout.rest()))
            usage = await self.run_blocking(lambda: shutil.disk_usage(self.layout.data))
        except OSError as error:
            return CellDisk(error=f"disk error: {error}")
        disk.size_bytes, disk.free_bytes = usage.total, usage.free
        disk.reserved_bytes = max(0, usage.total - usage.used - usage.free)
        own_bytes = sum(each.size_bytes - each.elsewhere_bytes for each in disk.parts)
        disk.remainder_bytes = max(0, usage.used - own_bytes)
        return disk

    async def prune(self, request: CellDiskRequest, caller: Principal) -> PrunedDisk:
        self.images.imported.note_recorded(request.unused_digests)
        try:
            has_deleted = DiskPart.SET_ASIDE_VOLUMES in request.kinds
            deleted = (await self.volumes.listing()).deleted if has_deleted else ()
            parts = (await self._measure(request, self.layout.deleted(deleted))).parts
            if DiskPart.IMAGES in request.kinds:
                await self.images.prune(request)
            if DiskPart.SET_ASIDE_IMAGES in request.kinds:
                await self.images.prune_set_aside()
            for kind in request.kinds:
                for free_space in self.cleaners.get(kind, ()):
                    await free_space(sys.maxsize)
        except (OSError, InvalidImageError) as error:
            return PrunedDisk(error=f"disk error: {error}")
        freed = (each.reclaimable_bytes for each in parts if each.kind in request.kinds)
        return PrunedDisk(freed_bytes=sum(freed))

    async def _measure(self, request: CellDiskRequest, more: Iterable[PartPaths]) -> CellDisk:
        async with self._measuring:
            entries = chain(await self.images.paths(request), self.layout.prunable(), more)
            measurement = DiskMeasurement(self.layout.data)
            try:
                parts = await self.run_blocking(lambda: measurement.run(entries))
            finally:
                measurement.cancelled.set()
        return CellDisk(parts=parts, unreadable_paths=measurement.unreadable_paths)
