"""Provides replicated directories to containers and to backups."""

import asyncio
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager
from pathlib import Path

from diegod.cellruntime.volumes.folders import VolumeDirectory
from diegod.cellruntime.volumes.replication.interfaces import STORAGE_ERRORS, problem_of
from diegod.cellruntime.volumes.replication.local_copy import LocalCopy
from diegod.cellruntime.volumes.replication.manager import VolumeReplication
from diegod.cellruntime.volumes.replication.primary import PrimaryRole
from diegod.contracts.backend import BackendError
from diegod.models.definitions.volume_locations import generation_of
from diegod.v1.record_pb2 import VolumeFolder

_WAIT_MAX_S, _POLL_S = 30.0, 0.1
#: A problem may be from an earlier attempt until the copy has acted on a new record.
_PROBLEM_WAIT_S = 3.0
_OFFSITE_EXPORT = "offsite"


class PooledAccess:
    """Implements `volumes.folders.PooledDirectories`."""

    def __init__(self, replication: VolumeReplication) -> None:
        self._replication = replication

    async def has(self, folder: VolumeFolder) -> bool:
        await self._replication.loaded.wait()
        copy = self._replication.copies.get(folder.folder_id)
        if folder.replication.active or copy is None:
            return folder.replication.active
        async with copy.lock:  # a conversion that was cancelled may still be copying
            return isinstance(copy.role, PrimaryRole)

    async def provide(
        self, name: str, folder: VolumeFolder, new_location: Path | None = None
    ) -> VolumeDirectory:
        replication, clock = self._replication, self._replication.parts.clock
        started_at = clock.monotonic()
        while not (copy := self._mountable(folder)):
            copy = replication.copies.get(folder.folder_id)
            problem = (copy or replication).problem
            is_over = clock.monotonic() - started_at > (_PROBLEM_WAIT_S if problem else _WAIT_MAX_S)
            if copy is not None:
                copy.first_use = None if is_over else new_location
            if is_over:
                raise BackendError(f"volume {name}: {problem or 'this cell has no write lease'}")
            replication.is_awaited.set()
            await asyncio.sleep(_POLL_S)
        copy.first_use, is_new = None, not (await copy.storage.contents()).has_data
        path, generation = copy.storage.data_path(), generation_of(folder)
        return VolumeDirectory(
            path, is_new, folder.folder_id, generation=generation, is_pooled=True
        )

    def data_of(self, folder_id: str) -> Path | None:
        copy = self._replication.copies.get(folder_id)
        return copy.storage.data_path() if copy and isinstance(copy.role, PrimaryRole) else None

    def has_copies(self) -> bool:
        return bool(self._replication.copies)

    def returns_space(self, folder_id: str, deleted: Collection[str]) -> bool:
        own = {key for key, each in self._replication.copies.items() if not each.is_removed}
        return self._replication.parts.pool.is_in_file and folder_id in own and own <= {*deleted}

    async def delete(self, folder_id: str) -> None:
        await self._replication.loaded.wait()
        if self._replication.problem:
            raise BackendError(self._replication.problem)
        if copy := self._replication.copies.get(folder_id):
            try:
                async with copy.lock:
                    await copy.remove()
            except STORAGE_ERRORS as error:
                raise BackendError(problem_of(error)) from None

    async def create_export(self, folder_id: str, handle: str) -> Path:
        return await self._replication.parts.pool.storage(folder_id).create_export(handle)

    async def fill_export(self, folder_id: str, handle: str) -> None:
        await self._replication.parts.pool.storage(folder_id).fill_export(handle)

    @asynccontextmanager
    async def exported(self, folder: VolumeFolder) -> AsyncIterator[Path]:
        copy = self._mountable(folder)
        if copy is None:
            raise BackendError("this cell has no write lease for the volume")
        name = f"{_OFFSITE_EXPORT}-{self._replication.parts.ids.new_id()}"
        copy.exports.add(name)
        try:
            path = await copy.storage.create_export(name)
            await copy.storage.fill_export(name)
            yield path
        finally:
            copy.exports.discard(name)

    def _mountable(self, folder: VolumeFolder) -> LocalCopy | None:
        copy = self._replication.copies.get(folder.folder_id)
        if copy is None or copy.record.generation < folder.replication.generation:
            return None
        return copy if isinstance(copy.role, PrimaryRole) and copy.role.is_mountable else None
