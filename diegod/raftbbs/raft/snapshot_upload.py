"""Serves a snapshot of this member's state to peers that join, or need compacted entries.

One snapshot serves all such peers. It is created when the first peer needs it, and offered whenever
such a peer answers a heartbeat. Peers request it in chunks. It is retained for a while after its
last use, and so are the log entries that follow it, so that a peer that has installed the snapshot
can continue with the log.
"""

import os
import shutil
from concurrent.futures import Future
from pathlib import Path

from diegod.internal.v1.raft_pb2 import RaftFrame, SnapshotRequest
from diegod.raftbbs.raft import frames
from diegod.raftbbs.raft.api import Fatal, LogLimits, Timing
from diegod.raftbbs.raft.journal import Journal
from diegod.raftbbs.raft.snapshot import (
    OUTGOING_DIRECTORY,
    Background,
    SnapshotRejected,
    StoreSnapshot,
    create,
)
from diegod.raftbbs.store.environment import DATA_FILE, Environment, StoreFailed

_NEVER = float("-inf")


class SnapshotUpload:
    """The sending side of snapshots. It holds at most one snapshot."""

    def __init__(
        self,
        environment: Environment,
        journal: Journal,
        background: Background,
        timing: Timing,
        limits: LogLimits,
    ) -> None:
        self._environment = environment
        self._journal = journal
        self._background = background
        self._timing = timing
        self._limits = limits
        self._directory: Path = environment.path / OUTGOING_DIRECTORY
        self._creating: Future[StoreSnapshot] | None = None
        self._snapshot: StoreSnapshot | None = None
        self._file: int | None = None
        self._is_outdated = False
        self._used_at = _NEVER
        self._not_before = _NEVER
        self.pinned_index: int | None = None
        """The index from which the log is retained, for the peers that install the snapshot."""
        self.notices: list[str] = []
        shutil.rmtree(self._directory, ignore_errors=True)  # left by a previous process

    def offer(self, term: int, now: float) -> RaftFrame | None:
        """Return a snapshot offer. If there is no snapshot yet, start one and return None."""
        self._used_at = now
        if self._snapshot is not None:
            return frames.snapshot_offer(term, self._snapshot)
        if self._creating is None and now >= self._not_before:
            self.pinned_index = self._journal.state.applied_index
            self._creating = self._background(lambda: create(self._environment, self._directory))
        return None

    def read_chunk(self, request: SnapshotRequest, now: float) -> RaftFrame | None:
        """Return the requested chunk, or None if the request is not for the current snapshot.

        The peer learns the current digest from the next offer.
        """
        if self._snapshot is None or self._file is None or request.digest != self._snapshot.digest:
            return None
        self._used_at = now
        length = min(request.length, self._limits.snapshot_chunk_bytes)
        data = os.pread(self._file, length, request.offset)
        return frames.snapshot_chunk(request.digest, request.offset, data) if data else None

    def poll(self, now: float) -> None:
        """Collect a finished snapshot, or delete an unneeded one. Call this once per step."""
        if self._creating is not None:
            if self._creating.done():
                self._finish_creation(self._creating, now)
        elif self._snapshot is not None and (self._is_unused(now) or self._is_log_half_full()):
            self._drop()

    def drop(self) -> None:
        """Discard the current or pending snapshot: its encryption keys are being removed."""
        self._is_outdated = self._creating is not None
        if self._snapshot is not None:
            self._drop()

    def close(self) -> None:
        """Close the snapshot file."""
        if self._file is not None:
            os.close(self._file)
            self._file = None

    def _finish_creation(self, future: "Future[StoreSnapshot]", now: float) -> None:
        self._creating = None
        try:
            snapshot = future.result()
            self._file = os.open(self._directory / DATA_FILE, os.O_RDONLY | os.O_CLOEXEC)
        except (StoreFailed, SnapshotRejected, OSError) as error:
            self._not_before = now + self._timing.snapshot_retry_s
            self.pinned_index = None
            self.notices.append(f"could not create a snapshot for a lagging member: {error}")
            return
        if self.pinned_index is None or snapshot.index < self.pinned_index:
            raise Fatal(
                f"the snapshot ends at {snapshot.index}, but was started at {self.pinned_index}"
            )
        self._snapshot, self._used_at = snapshot, now
        self.pinned_index = snapshot.index
        self.notices.append(
            f"created a snapshot up to entry {snapshot.index}, {snapshot.size} bytes"
        )
        if self._is_outdated:
            self._is_outdated = False
            self._drop()

    def _is_unused(self, now: float) -> bool:
        return now - self._used_at > self._timing.snapshot_kept_s

    def _is_log_half_full(self) -> bool:
        """Return whether the log has more than half of its maximum number of entries.

        A snapshot prevents log compaction, so it must be deleted before the log is full.
        """
        return len(self._journal) > self._limits.log_entries // 2

    def _drop(self) -> None:
        self.close()
        self._snapshot = self.pinned_index = None
        directory = self._directory
        self._background(lambda: shutil.rmtree(directory, ignore_errors=True))
