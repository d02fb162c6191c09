"""Describes the directory of a volume that is mounted into a container, and its sources."""

from collections.abc import Collection
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from diegod.v1.record_pb2 import VolumeFolder


@dataclass(frozen=True)
class VolumeDirectory:
    path: Path
    is_new: bool  # the directory does not exist yet, and no container has used it
    folder_id: str
    domain: str = ""  # the domain of the workload that mounts it
    generation: str = ""  # see `models.definitions.volume_locations.generation_of`
    is_shared: bool = False  # other cells access it too
    is_pooled: bool = False  # it is in the pool of replicated volumes


class PooledDirectories(Protocol):
    """The directories of replicated volumes. The methods raise BackendError or OSError."""

    async def has(self, folder: VolumeFolder) -> bool:
        """Whether the directory has been converted, so that its plain files must not be used."""

    async def provide(
        self, name: str, folder: VolumeFolder, new_location: Path | None = None
    ) -> VolumeDirectory:
        """Wait for the write lease. `new_location` is a plain directory that was never used."""

    def data_of(self, folder_id: str) -> Path | None:
        """Return None unless this cell has the primary."""

    def has_copies(self) -> bool: ...

    def returns_space(self, folder_id: str, deleted: Collection[str]) -> bool:
        """Whether the pool has this copy, and its file is deleted with the copies in `deleted`."""

    async def delete(self, folder_id: str) -> None:
        """Delete this cell's copy of a purged directory, if it has one."""

    async def create_export(self, folder_id: str, handle: str) -> Path:
        """Return an empty directory that is deleted after the container."""

    async def fill_export(self, folder_id: str, handle: str) -> None:
        """Fill the export directory with the files of a new snapshot."""

    def exported(self, folder: VolumeFolder) -> AbstractAsyncContextManager[Path]:
        """Provide the files of a new snapshot during the block."""
