"""The small protocols for a cell's dependencies other than its backend. The cell owns them.

Production passes in gRPC, files and threads; the simulation passes in a virtual network and a disk
that loses unsynced data. Does not belong here: the backend and the checks (`diegod.contracts`), and
the clock and ids (`diegod.world`).
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import Protocol, TypeVar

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
    """The BBS, whichever member answers."""

    async def submit(self, commands: Sequence[Command]) -> Sequence[Outcome]:
        """One outcome each, in order. Raises DomainError for the whole call."""

    def watch(self, request: WatchRequest) -> AsyncIterator[WatchReply]:
        """Rows first, then changes; ends or raises DomainError when the connection goes."""

    async def renew(self, request: RenewRequest) -> RenewReply:
        """One renewal of a lease. Raises DomainError when it was not answered."""

    async def read_secrets(self, request: ReadSecretsRequest) -> ReadSecretsReply:
        """What work that is placed here is given of secrets. Raises DomainError."""


class ContainerRecords(Protocol):
    """The records of this cell's containers. What `change` has returned from survives anything."""

    async def load(self) -> Sequence[ContainerRecord]:
        """Every record; one that can't be read counts as `started`, so that nothing runs twice."""

    async def change(self, changes: Mapping[str, ContainerRecord | None]) -> None:
        """By their handles, these records from now on; None: none. One call at a time."""


class Directories(Protocol):
    """The folders of containers, and the logs that outlive them."""

    async def make(self, handle: str) -> Path:
        """The folder of this container; made if it is not there."""

    async def discard(self, handle: str) -> None:
        """The container is gone: keep its log for a while, remove its folder."""

    async def keep_log(self, handle: str) -> None:
        """Put the log where removing the container's folder does not reach it."""

    async def append_stories(self, lines: Mapping[str, bytes]) -> Mapping[str, OSError]:
        """Appends lines to these containers' stories. Returns the errors by handle."""

    async def last_lines(self, handle: str) -> str:
        """What this container has said last, in one line; empty: nothing that can be read."""

    async def full_logs(self) -> Sequence[str]:
        """Containers that are here and whose log should go on in a new file."""

    async def complete_part(self, handle: str) -> None:
        """Give the file that is written to a second name, and remove what is too old of this log.

        Its writer can then begin a new one.
        """

    async def prune(self, wall_s: float, recorded: Collection[str] | None) -> None:
        """Remove kept logs that are too old or too many.

        `recorded`: how handles of tasks begin whose records the BBS has; None: not known yet.
        """


class ListsPulls(Protocol):
    def pulls(self) -> Sequence[Pull]:
        """Those that are under way."""


class Images(ListsPulls, Protocol):
    """The images of this cell, by what a definition says in `rootfs`."""

    async def open(self) -> None:
        """Find what an earlier agent has left, and remove what it did not finish."""

    async def close(self) -> None:
        """Pulls end; images that containers run on stay."""

    def schemes(self) -> Sequence[str]:
        """Of what it can provide here; none where a program is missing that it needs."""

    async def resolve(self, rootfs: str) -> str:
        """The same name with the digest that it means now; raises ImageError."""

    async def provide(self, rootfs: str, handle: str) -> Image:
        """Fetch and unpack it if it is not here, and keep it until it is released for `handle`.

        Many may ask for one image at a time; a caller that gives up ends the pull if it was the
        last. Raises ImageError.
        """

    def release(self, handle: str) -> None:
        """This container is gone; nothing happens if it held no image."""

    def release_others(self, handles: Collection[str]) -> None:
        """Only these containers are left: an agent may have ended before it could release one."""


class Builds(Protocol):
    """The output images and the `cache` mounts of tasks. Methods raise BackendError or OSError."""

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

    def release_caches(self, handle: str) -> None:
        """Retain the caches of a container that has exited, for the next task."""

    async def release(self, handle: str) -> None:
        """Delete the output of a destroyed container, and retain its caches."""


class CellLease(Protocol):
    def held(self) -> bool:
        """Whether the BBS certainly still counts this cell as present, at this moment."""


class RunBlocking(Protocol):
    """Run a function that waits for the disk where it does not stop the loop."""

    def __call__(self, function: Callable[[], T]) -> Awaitable[T]: ...


class GrantedPaths(Protocol):
    """The host paths that containers mount by a grant."""

    async def provide(self, work: ContainerWork) -> Mapping[str, Mount | None]:
        """Return the mounts by their path in the container. None: mount nothing there."""

    def release(self, handle: str) -> None:
        """The container has been destroyed."""


class ContainerSockets(Protocol):
    async def read(self, status: ContainerStatus, *, with_connections: bool) -> SocketTable | None:
        """Return the TCP sockets of a running container, or None if they cannot be read."""
