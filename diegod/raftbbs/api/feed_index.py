"""The base of a member's in-memory indexes, which load a snapshot and then follow the change feed.

An index is updated before any watcher receives a change. Unlike a watcher, it outlasts the loss of
the leader, so an election does not make every member read its whole store again.
"""

import asyncio
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Sequence

import structlog

from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.store.state import StateView
from diegod.v1.record_pb2 import Change

_log = structlog.get_logger("bbs")


class FeedIndex(ABC):
    def __init__(self, handle: MemberHandle) -> None:
        self.revision = 0
        self._handle = handle
        self._loading = asyncio.Lock()
        self._is_loaded = False
        self._missed: deque[tuple[int, Sequence[Change]]] = deque()

    @abstractmethod
    async def _load(self, state: StateView) -> None:
        """Discard the contents, and build them from the state at `self.revision`."""

    @abstractmethod
    def _apply(self, changes: Sequence[Change]) -> None:
        """Apply the log entry that ends at `self.revision`."""

    async def loaded(self) -> None:
        """Return when the index has everything that the feed has published."""
        if self._is_loaded:
            return
        # The load can take longer than a caller waits, and must not restart with each retry.
        await asyncio.shield(self._load_once())

    async def _load_once(self) -> None:
        async with self._loading:
            if self._is_loaded:
                return
            self._missed.clear()
            self._handle.member.feed.listeners[self._receive] = None
            async with self._handle.snapshot() as state:
                self.revision = state.counters().revision
                await self._load(state)
            while self._missed:
                self._advance(*self._missed.popleft())
                if len(self._missed) % 8 == 7:
                    await asyncio.sleep(0)
            self._is_loaded = True

    def _receive(self, revision: int, changes: Sequence[Change]) -> None:
        if not self._is_loaded:
            self._missed.append((revision, changes))
            return
        try:
            self._advance(revision, changes)
        except Exception:  # the same entry would otherwise stop every member
            _log.exception("index.failed", index=type(self).__name__, revision=revision)
            self._is_loaded = False
            error = DomainError(Reason.UNAVAILABLE, "this member is rebuilding an index")
            self._handle.member.feed.end_all(error)

    def _advance(self, revision: int, changes: Sequence[Change]) -> None:
        if revision > self.revision:  # the snapshot can be ahead of the feed
            self.revision = revision
            self._apply(changes)
