"""The small protocols for a cell's dependencies other than its backend. The cell owns them.

Production passes in gRPC, files and threads; the simulation passes in a virtual network and a disk
that loses unsynced data. Does not belong here: the backend and the checks (`diegod.contracts`), and
the clock and ids (`diegod.world`).
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import Protocol, TypeVar

from diegod.cellruntime.builds.reserve import BuildReserve
from diegod.cellruntime.core.container_record import ContainerRecord, StoredOutputImage
from diegod.cellruntime.core.sockets import SocketTable
from diegod.cellruntime.core.work import ContainerWork
from diegod.cellruntime.images.image import Image, Pull
from diegod.cellruntime.volumes.folders import VolumeDirectory
from diegod.contracts.backend import ContainerStatus, Mount
from diegod.internal.v1.command_pb2 import Command, Outcome
from diegod.internal.v1.ring_pb2 import (
    ReadSecretsReply,
    ReadSecretsRequest,
    RenewReply,
    RenewRequest,
)
from diegod.v1.event_pb2 import WatchReply, WatchRequest

T = TypeVar("T")


class CellBbs(Protocol):
    """The cell's BBS client, which uses any member that responds."""

    async def submit(self, commands: Sequence[Command]) -> Sequence[Outcome]:
        """Return one outcome per command, in order. Raises DomainError if the whole call fails."""

    def watch(self, request: WatchRequest) -> AsyncIterator[WatchReply]:
        """Yield the current rows, then changes. On a disconnect, stop or raise DomainError."""

    async def renew(self, request: RenewRequest) -> RenewReply:
        """Renew the lease once. Raises DomainError if there is no reply."""

    async def read_secrets(self, request: ReadSecretsRequest) -> ReadSecretsReply:
        """Return the secrets of a workload that is placed on this cell. Raises DomainError."""


class ContainerRecords(Protocol):
    """The records of this cell's containers. A change is durable once `change` has returned."""

    async def load(self) -> Sequence[ContainerRecord]:
        """Return all records. An unreadable one is treated as `started`, so nothing runs twice."""

    async def change(self, changes: Mapping[str, ContainerRecord | None]) -> None:
        """Store these records by handle; None deletes one. Calls must not overlap."""


class Directories(Protocol):
    """The directories of containers, and the logs that outlive them."""

    async def make(self, handle: str) -> Path:
        """Return the container's directory, and create it if necessary."""

    async def discard(self, handle: str) -> None:
        """Remove a destroyed container's directory, and retain its log for a while."""

    async def keep_log(self, handle: str) -> None:
        """Store the log outside the container's directory, so that it survives the removal."""

    async def append_stories(self, lines: Mapping[str, bytes]) -> Mapping[str, OSError]:
        """Appends lines to these containers' stories. Returns the errors by handle."""

    async def last_lines(self, handle: str) -> str:
        """Return the container's last output as one line, or "" if none can be read."""

    async def full_logs(self) -> Sequence[str]:
        """Return the existing containers whose logs are due for rotation."""

    async def complete_part(self, handle: str) -> None:
        """Hard-link the current log file as a numbered part, and remove the log's old parts.

        The writer can then start a new file.
        """

    async def prune(self, wall_s: float, recorded: Collection[str] | None) -> None:
        """Remove the retained logs that exceed the age or size limit.

        `recorded` has the handle prefixes of the tasks that have a record in the BBS, or is None if
        they are not known yet.
        """


class ListsPulls(Protocol):
    def pulls(self) -> Sequence[Pull]:
        """Return the pulls in progress."""


class Images(ListsPulls, Protocol):
    """This cell's images, identified by a definition's `rootfs`."""

    async def open(self) -> None:
        """Load the images of the previous agent, and remove incomplete ones."""

    async def close(self) -> None:
        """Cancel all pulls. The images that containers use remain."""

    def schemes(self) -> Sequence[str]:
        """Return the supported rootfs schemes, or none if a required tool is missing."""

    async def resolve(self, rootfs: str) -> str:
        """Return the name pinned to its current digest. Raises ImageError."""

    async def provide(self, rootfs: str, handle: str) -> Image:
        """Pull and unpack the image if necessary, and hold it until `handle` is released.

        Concurrent callers share one pull, which is cancelled when its last caller is. Raises
        ImageError.
        """

    def release(self, handle: str) -> None:
        """Release the image of a removed container, if it held one."""

    def release_others(self, handles: Collection[str]) -> None:
        """Release the images of all other containers.

        The previous agent may have exited before it could release them.
        """


class Builds(Protocol):
    """The output images and the `cache` mounts of tasks. Methods raise BackendError or OSError."""

    reserve: BuildReserve

    def open(self, handles: Collection[str]) -> None:
        """Release the directories of all containers except these."""

    async def prepare(self, work: ContainerWork) -> None:
        """Create the container's directories, and pull its base image. Idempotent."""

    def directories(self, work: ContainerWork) -> Mapping[str, VolumeDirectory]:
        """Return the directories of a prepared container by mount point."""

    async def store_image(self, handle: str) -> StoredOutputImage:
        """Store the output of a container that has exited. Idempotent, also for a new agent."""

    async def written_mb(self, handle: str) -> int:
        """Return how much of the container's directories counts against its disk limit."""

    def start_cleanup(self) -> None:
        """Delete unused images and caches in the background, up to `reserve.cleanup_bytes`."""

    def discard_caches(self, handle: str) -> None:
        """Delete the caches of a container that was killed."""

    def release_caches(self, handle: str) -> None:
        """Retain the caches of a container that has exited, for the next task."""

    async def release(self, handle: str) -> None:
        """Delete the output of a destroyed container, and retain its caches."""


class CellLease(Protocol):
    def held(self) -> bool:
        """Whether the BBS is guaranteed to still consider this cell present."""


class RunBlocking(Protocol):
    """Runs a function that blocks on disk I/O, without blocking the event loop."""

    def __call__(self, function: Callable[[], T]) -> Awaitable[T]: ...


class GrantedPaths(Protocol):
    """The host paths that containers mount by a grant."""

    async def provide(self, work: ContainerWork) -> Mapping[str, Mount | None]:
        """Return the mounts by their path in the container. None: mount nothing there."""

    def release(self, handle: str) -> None:
        """Release the paths of a destroyed container."""


class ContainerSockets(Protocol):
    async def read(self, status: ContainerStatus, *, with_connections: bool) -> SocketTable | None:
        """Return the TCP sockets of a running container, or None if they cannot be read."""
