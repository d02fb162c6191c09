"""The directories of `cache` mounts, which a cell retains between the tasks of a domain.

    BOOT/idle/NAME            a cache that no task uses. NAME is a hash of the domain and the key
    BOOT/in-use/HANDLE/NAME   a cache that this container has mounted

A task acquires a cache by renaming it, so two tasks never share one. Caches are not synced to disk,
so those from before a reboot may be corrupt, and are deleted.
"""

import asyncio
import os
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

import structlog

from diegod.cellruntime.builds.trash import Trash
from diegod.cellruntime.core.work import ContainerWork
from diegod.cellruntime.disk.directory_size import used_mb
from diegod.cellruntime.images.tools import free_bytes
from diegod.cellruntime.volumes.folders import VolumeDirectory
from diegod.contracts.volume import VolumeError
from diegod.models import limits
from diegod.world import Clock

_TRIM_EVERY_S = 60.0

_log = structlog.get_logger("builds")


@dataclass(frozen=True)
class CacheLimits:
    each_mb: int = limits.TASK_CACHE_GIB_MAX << 10
    total_mb: int = limits.CELL_TASK_CACHES_GIB_MAX << 10
    unused_s: float = limits.TASK_CACHE_UNUSED_MS_MAX / 1000
    #: A task is reported as complete shortly before its container releases the cache.
    wait_s: float = 5.0


class TaskCaches:
    def __init__(
        self, directory: Path, trash: Trash, clock: Clock, boot_id: str, bounds: CacheLimits
    ) -> None:
        self._root = directory / f"boot-{boot_id}"
        self._idle = self._root / "idle"
        self._in_use = self._root / "in-use"
        self._trash = trash
        self._clock = clock
        self._bounds = bounds
        self._released = asyncio.Event()
        self._sizes_mb: dict[tuple[float, Path], int] = {}

    def open(self, handles: Collection[str]) -> None:
        """Clean up after the previous agent. `handles` lists the containers that still exist."""
        for each in (self._root, self._idle, self._in_use):
            each.mkdir(mode=0o700, parents=True, exist_ok=True)
        for each in set(self._root.parent.iterdir()) - {self._root}:
            self._trash.add(each)
        for handle in set(os.listdir(self._in_use)).difference(handles):
            self.release(handle)

    def directories(self, work: ContainerWork) -> Mapping[str, VolumeDirectory]:
        """Return the container's caches by mount point."""
        own, domain = self._in_use / work.handle, work.definition.domain
        return {
            mount.path: VolumeDirectory(own / _name(domain, mount.cache), False, "")
            for mount in work.definition.volume_mounts
            if mount.cache
        }

    async def acquire(self, work: ContainerWork) -> None:
        """Give the container its caches, or an empty directory for one in use. Idempotent."""
        wanted = {each.path for each in self.directories(work).values() if not each.path.exists()}
        with suppress(TimeoutError):
            async with asyncio.timeout(self._bounds.wait_s):
                while any(self._is_busy(path.name) for path in wanted):
                    await self._released.wait()
        for path in wanted:
            path.parent.mkdir(exist_ok=True)
            try:
                (self._idle / path.name).rename(path)
            except FileNotFoundError:
                path.mkdir()
            path.chmod(0o777)  # the task can run as any user

    def release(self, handle: str) -> None:
        """Retain the caches of a container that has exited. They replace any with equal keys."""
        own, now = self._in_use / handle, self._clock.wall()
        if not own.exists():
            return
        for path in list(own.iterdir()):
            os.utime(path, (now, now))
            self._trash.add(self._idle / path.name)
            path.rename(self._idle / path.name)
        own.rmdir()
        self._released.set()
        self._released.clear()

    def discard(self, handle: str) -> None:
        self._trash.add(self._in_use / handle)

    async def excess_mb(self, handle: str) -> int:
        """Return by how much the container's caches together exceed the size of one cache."""
        own = self._in_use / handle
        return max(0, await used_mb(own) - self._bounds.each_mb) if own.exists() else 0

    async def free_space(self, wanted_bytes: int) -> None:
        """Delete idle caches, least recently used first, until this much space is free."""
        await self._trash.empty()
        for _, path in self._oldest_first():
            if free_bytes(self._root) >= wanted_bytes:
                return
            self._trash.add(path)
            await self._trash.empty()

    async def keep_trimming(self) -> None:
        while True:
            await asyncio.sleep(_TRIM_EVERY_S)
            try:
                await self.trim()
            except OSError as error:
                _log.warning("builds.cleanup_failed", reason=str(error))

    async def trim(self) -> None:
        """Delete the idle caches that are too old or too large, or exceed the total size."""
        known, self._sizes_mb = self._sizes_mb, {}
        for used_at, path in self._oldest_first():
            with suppress(VolumeError):  # a task has acquired it
                self._sizes_mb[used_at, path] = known.get((used_at, path)) or await used_mb(path)
        left_mb = self._bounds.total_mb
        for used_at, path in reversed(self._oldest_first()):
            size_mb = self._sizes_mb.get((used_at, path), 0)
            is_old = self._clock.wall() - used_at > self._bounds.unused_s
            if is_old or size_mb > min(left_mb, self._bounds.each_mb):
                self._trash.add(path)
            else:
                left_mb -= size_mb

    def _is_busy(self, name: str) -> bool:
        return not (self._idle / name).exists() and any(self._in_use.glob(f"*/{name}"))

    def _oldest_first(self) -> list[tuple[float, Path]]:
        return sorted((path.stat().st_mtime, path) for path in self._idle.iterdir())


def _name(domain: str, key: str) -> str:
    return sha256(f"{domain}/{key}".encode()).hexdigest()[:32]
