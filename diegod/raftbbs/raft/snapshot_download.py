"""Downloads the leader's snapshot in chunks, by offset, when this member joins or lags.

The leader offers a snapshot. The data is written to a file named after its digest, so the transfer
resumes after a lost connection or even a restart. The complete file is verified and prepared in the
background. If this member still needs it, the engine then installs it and the process restarts.

Downloading has no effect on the commit index and causes no acknowledgement.
"""

import os
import shutil
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path

from diegod.internal.v1.raft_pb2 import RaftFrame, SnapshotChunk, SnapshotOffer
from diegod.raftbbs.raft import frames
from diegod.raftbbs.raft.api import LogLimits, Timing
from diegod.raftbbs.raft.journal import Journal
from diegod.raftbbs.raft.snapshot import (
    INCOMING_DIRECTORY,
    Background,
    SnapshotRejected,
    StoreSnapshot,
    prepare,
)
from diegod.raftbbs.store.environment import DATA_FILE, Environment, StoreFailed

_PART = ".part"
_NEVER = float("-inf")

Send = Callable[[str, RaftFrame], bool]


@dataclass(slots=True)
class _Transfer:
    """A download in progress, with the numbers of bytes received and requested."""

    source: str
    snapshot: StoreSnapshot
    file: int
    received: int
    requested: int
    progress_at: float


class SnapshotDownload:
    """The receiving side of snapshots. It downloads or prepares at most one at a time."""

    def __init__(
        self,
        environment: Environment,
        journal: Journal,
        background: Background,
        timing: Timing,
        limits: LogLimits,
        send: Send,
    ) -> None:
        self._environment = environment
        self._journal = journal
        self._background = background
        self._timing = timing
        self._limits = limits
        self._send = send
        self.directory: Path = environment.path / INCOMING_DIRECTORY
        self._transfer: _Transfer | None = None
        self._preparing: tuple[StoreSnapshot, Future[None]] | None = None
        self._not_before = _NEVER
        self.notices: list[str] = []
        self._keep_only(_is_part)

    def is_needed(self, snapshot: StoreSnapshot) -> bool:
        """Return whether this member needs the snapshot.

        It does not if the snapshot's last entry is at or below the commit index, or is already in
        this member's log. In the second case, this member may have acknowledged later entries,
        which installing the snapshot would discard.
        """
        journal = self._journal
        if snapshot.index <= journal.state.commit_index:
            return False
        return not journal.has(snapshot.index, snapshot.term)

    def on_offer(self, peer: str, offer: SnapshotOffer, now: float) -> None:
        """Start or resume downloading the snapshot that the current leader offers, if needed."""
        snapshot = StoreSnapshot(offer.index, offer.index_term, offer.size, offer.digest)
        if self._preparing is not None or now < self._not_before or not self.is_needed(snapshot):
            return
        transfer = self._transfer
        if transfer is None or (transfer.source, transfer.snapshot) != (peer, snapshot):
            self._begin(peer, snapshot, now)
        elif now - transfer.progress_at > self._timing.snapshot_retry_s:
            transfer.requested, transfer.progress_at = transfer.received, now
        self._advance(now)

    def on_chunk(self, peer: str, chunk: SnapshotChunk, now: float) -> None:
        """Write a chunk to the file. Ignore unrequested, repeated and out-of-order chunks."""
        transfer = self._transfer
        if transfer is None or (transfer.source, transfer.snapshot.digest) != (peer, chunk.digest):
            return
        if chunk.offset != transfer.received:
            return
        if chunk.offset + len(chunk.data) > transfer.snapshot.size:
            raise frames.FrameRejected("a snapshot chunk extends past the end of the snapshot")
        try:
            written = os.pwrite(transfer.file, chunk.data, chunk.offset)
        except OSError as error:
            self._abort(f"it cannot be written: {error.strerror}", now)
            return
        transfer.received += written
        transfer.progress_at = now
        self._advance(now)

    def on_disconnect(self, peer: str) -> None:
        """Stop the download from a disconnected peer. The next offer resumes it."""
        if self._transfer is not None and self._transfer.source == peer:
            self.close()

    def prepared(self, now: float) -> StoreSnapshot | None:
        """Return the snapshot that is ready to install, if any. Call this once per step."""
        if self._preparing is None or not self._preparing[1].done():
            return None
        (snapshot, future), self._preparing = self._preparing, None
        try:
            future.result()
        except (SnapshotRejected, StoreFailed, OSError) as error:
            self._abort(str(error), now)
            return None
        if not self.is_needed(snapshot):
            self._abort("it is not newer than this member's state", now)
            return None
        return snapshot

    def close(self) -> None:
        """Close the partial file. It stays on disk, so the same snapshot can be resumed."""
        if self._transfer is not None:
            os.close(self._transfer.file)
            self._transfer = None

    def _begin(self, peer: str, snapshot: StoreSnapshot, now: float) -> None:
        self.close()
        name = snapshot.digest.hex() + _PART
        self._keep_only(lambda found: found == name)
        try:
            self.directory.mkdir(mode=0o700, exist_ok=True)
            flags = os.O_RDWR | os.O_CREAT | os.O_CLOEXEC
            file = os.open(self.directory / name, flags, 0o600)
        except OSError as error:
            self._abort(f"it cannot be written: {error.strerror}", now)
            return
        offset = min(os.fstat(file).st_size, snapshot.size)
        self._transfer = _Transfer(peer, snapshot, file, offset, offset, now)
        resumed_from = f" from byte {offset}" if offset else ""
        self.notices.append(
            f"downloading a snapshot up to entry {snapshot.index} ({snapshot.size} bytes) "
            f"from {peer}{resumed_from}"
        )

    def _advance(self, now: float) -> None:
        """Request more chunks up to the in-flight limit, or prepare a complete snapshot."""
        transfer, limits = self._transfer, self._limits
        if transfer is None:
            return
        size, window = transfer.snapshot.size, limits.snapshot_chunks * limits.snapshot_chunk_bytes
        if transfer.received == size:
            self._complete(transfer, now)
            return
        while transfer.requested < min(size, transfer.received + window):
            length = min(limits.snapshot_chunk_bytes, size - transfer.requested)
            digest = transfer.snapshot.digest
            request = frames.snapshot_request(digest, transfer.requested, length)
            if not self._send(transfer.source, request):
                return
            transfer.requested += length

    def _complete(self, transfer: _Transfer, now: float) -> None:
        self.close()
        snapshot, directory, environment = transfer.snapshot, self.directory, self._environment
        try:
            os.replace(directory / (snapshot.digest.hex() + _PART), directory / DATA_FILE)
        except OSError as error:
            self._abort(f"it cannot be moved: {error.strerror}", now)
            return

        self._preparing = (
            snapshot,
            self._background(lambda: prepare(environment, snapshot, directory)),
        )

    def _abort(self, why: str, now: float) -> None:
        self.close()
        self._keep_only(lambda found: False)
        self._not_before = now + self._timing.snapshot_retry_s
        self.notices.append(f"discarded the leader's snapshot: {why}")

    def _keep_only(self, wanted: Callable[[str], bool]) -> None:
        """Delete the leftovers of earlier downloads, except files whose name `wanted` accepts."""
        if not self.directory.is_dir():
            return
        for entry in sorted(self.directory.iterdir()):
            if entry.is_dir():
                shutil.rmtree(entry, ignore_errors=True)
            elif not wanted(entry.name):
                entry.unlink(missing_ok=True)


def _is_part(name: str) -> bool:
    return name.endswith(_PART)
