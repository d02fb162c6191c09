"""The interfaces that replication needs. `volumes.btrfs` implements the storage and the fence."""

from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple, Protocol

from diegod.cellruntime.volumes.replication.history import SnapshotId
from diegod.cellruntime.volumes.replication.record import CopyRecord
from diegod.cellruntime.volumes.users import DirectoryUsers
from diegod.contracts.backend import BackendError
from diegod.internal.v1.command_pb2 import Command, Outcome, ReportPrimary
from diegod.internal.v1.volume_replication_pb2 import ListReplicatedVolumesReply
from diegod.rpc.dialer import Dialer
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus
from diegod.world import Clock, Ids

SERVICE = "diegod.internal.v1.VolumeReplicaService"


class PoolError(BackendError):
    """An operation on the pool failed. The message names no file of a volume."""


class PoolFullError(PoolError):
    """The pool lacks the space, and cannot grow."""


#: The exceptions that the methods of `CopyStorage`, `StoragePool` and `WriterFence` raise.
STORAGE_ERRORS = (BackendError, OSError)


class CopyContents(NamedTuple):
    has_live: bool = False  # the writable copy that containers mount
    has_data: bool = False  # a container has been prepared with it
    snapshots: Sequence[SnapshotId] = ()  # oldest first. A replica can have an incomplete one
    set_aside: Sequence[str] = ()


class CopyStorage(Protocol):
    """The files of one copy. Except for deletions, a change is on disk when its method returns."""

    def data_path(self, set_aside_id: str = "") -> Path: ...

    async def contents(self) -> CopyContents: ...

    async def save(self, record: CopyRecord) -> None: ...

    async def create_live(self, source: SnapshotId | Path) -> None:
        """Create the live copy from a snapshot, or from the location of a plain directory."""

    async def limit_size(self, size_mb: int) -> None: ...

    async def used_mb(self, snapshot: SnapshotId) -> int: ...

    async def overhead_mb(self) -> int:
        """Return the space that the live copy takes beyond its files. It reads all directories."""

    async def is_changed_since(self, snapshot: SnapshotId) -> bool: ...

    async def take_snapshot(self, snapshot: SnapshotId) -> None: ...

    async def retain_only(self, snapshots: Collection[SnapshotId | None]) -> None: ...

    def send(self, snapshot: SnapshotId, base: SnapshotId | None) -> AsyncGenerator[bytes, None]:
        """Yield b"" every few seconds while there is no data."""

    async def receive(self, snapshot: SnapshotId, parts: AsyncIterator[bytes]) -> None: ...

    async def is_intact(self, snapshot: SnapshotId) -> bool:
        """Read a snapshot completely, which verifies its checksums."""

    async def set_aside(self, snapshot: SnapshotId | None, set_aside_id: str) -> None:
        """Rename a snapshot, or the live copy if `snapshot` is None."""

    async def delete(self, set_aside_id: str = "") -> None:
        """Delete data that was set aside, or else the live copy."""

    async def create_export(self, name: str) -> Path:
        """Return an empty directory that `fill_export` fills."""

    async def fill_export(self, name: str) -> None:
        """Fill the directory with the files of a new snapshot."""

    async def retain_exports(self, is_needed: Callable[[str], bool]) -> None: ...


class StoragePool(Protocol):
    @property
    def is_nearly_full(self) -> bool: ...

    @property
    def is_in_file(self) -> bool:
        """Whether the pool is a file on the cell's disk, which is deleted with its last copy."""

    @property
    def is_read_only(self) -> bool:
        """Whether the file system has stopped accepting writes, as it does after a disk error."""

    def host_problem(self) -> str:
        """Return why this host cannot store replicated volumes, or ""."""

    async def open(self) -> Sequence[CopyRecord]:
        """Mount the pool if it exists, and return its copies."""

    def storage(self, folder_id: str) -> CopyStorage: ...

    async def reserve(self, folder_id: str, size_mb: int) -> None:
        """Create the pool or grow it if necessary. A size of 0 ends the reservation."""

    async def remove(self, folder_id: str) -> None: ...

    def used_mb(self, folder_id: str) -> int: ...

    async def growth_max_mb(self) -> int:
        """Return by how much the reserved sizes can grow in total."""

    async def maintain(self) -> None:
        """Measure the copies and free unused space. The cell calls this every few seconds."""


class WriterFence(Protocol):
    """Kills the containers of a live copy when its lease expires, independently of the agent."""

    def lease_until(self, folder_id: str) -> float:
        """Return the last value of `set_lease` since the machine has booted, or 0."""

    def set_lease(self, folder_id: str, until: float) -> None: ...

    def is_open(self, folder_id: str) -> bool:
        """Whether the fence is watching the lease, and the live copy is writable."""

    async def release(self, folder_id: str) -> None:
        """End the lease, wait until no container can write, and stop watching."""

    async def keep(self) -> None: ...


class ReplicationRecords(Protocol):
    """All methods raise DomainError."""

    async def recent_statuses(self) -> Sequence[VolumeStatus]: ...

    async def list_replicated(self, names: Collection[str]) -> ListReplicatedVolumesReply: ...

    async def submit(self, command: Command) -> Outcome: ...


class PlainDirectories(Protocol):
    """The directories that have not been converted."""

    async def plain_data(self, folder_id: str) -> Path | None: ...

    async def plain_used_mb(self, folder_id: str) -> int: ...

    async def remove_plain(self, folder_id: str) -> None: ...


@dataclass(frozen=True)
class DirectoryView:
    """The result of one read from the BBS. Its times are on the local boot clock."""

    volume: Volume
    folder: VolumeFolder  # empty if the volume has no directory with this id
    addresses: Mapping[str, str]
    sent_at: float
    cell_lease_until: float  # as it was before the read
    cluster_time_offset: float  # added to a local time, it gives the BBS's time


@dataclass(frozen=True)
class ReplicationParts:
    cell_id: str
    pool: StoragePool
    fence: WriterFence
    records: ReplicationRecords
    plain: PlainDirectories
    users: DirectoryUsers
    dialer: Dialer
    clock: Clock
    ids: Ids

    async def report(self, view: DirectoryView, report: ReportPrimary, cause: str) -> None:
        """Raises DomainError, also if the volume has changed since `view`."""
        report.name, report.index = view.volume.name, view.folder.index
        report.row_revision = view.volume.provenance.revision
        await self.records.submit(Command(cause=cause, report_primary=report))


def problem_of(error: Exception) -> str:
    """Omit file names, because all users of the domain see the problem."""
    return (isinstance(error, OSError) and error.strerror) or str(error)
