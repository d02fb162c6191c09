"""A storage pool in memory. It outlives the agent, and a power cut undoes its latest deletions."""

import asyncio
import json
import random
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from diegod.cellruntime.volumes.replication.history import SnapshotId
from diegod.cellruntime.volumes.replication.interfaces import CopyContents, PoolError, PoolFullError
from diegod.cellruntime.volumes.replication.record import CopyRecord

Writes = tuple[int, ...]
_LIVE = ""
_FAST_S, _SLOW_S = (0.001, 0.04), (0.2, 2.0)
_PARTS = 2


@dataclass(eq=False)
class Subvolume:
    writes: Writes = ()
    has_data: bool = False
    is_read_only: bool = False


class SimPool:
    """Implements `StoragePool`."""

    is_in_file = True

    def __init__(self, chance: random.Random, taken: dict[SnapshotId, Writes]) -> None:
        """`taken` records the content of every snapshot, for the checks."""
        self.taken = taken
        self.copies: dict[str, SimCopy] = {}
        #: The directories outside the pool, by their location.
        self.plain: dict[Path, Subvolume] = {}
        self._chance = chance
        self.end_faults()

    def end_faults(self) -> None:
        self.is_nearly_full = self.is_slow = self.is_read_only = False
        #: The names of the operations that fail, and of those that hang.
        self.failing: Collection[str] = ()
        self.hanging: Collection[str] = ()
        #: Called with the name of each operation, just after it has taken effect.
        self.after_change: Callable[[str], None] = lambda operation: None

    def lose_power(self) -> None:
        for copy in self.copies.values():
            copy.subvolumes = copy.deleted | copy.subvolumes
            copy.deleted.clear()

    async def delay(self) -> None:
        await asyncio.sleep(self._chance.uniform(*(_SLOW_S if self.is_slow else _FAST_S)))

    def require_space(self) -> None:
        if self.is_nearly_full:
            raise PoolFullError("its pool is full")

    def host_problem(self) -> str:
        return ""

    async def open(self) -> list[CopyRecord]:
        await self.delay()
        return [CopyRecord.decode(each.record) for each in self.copies.values() if each.record]

    def storage(self, folder_id: str) -> "SimCopy":
        if folder_id not in self.copies:
            self.copies[folder_id] = SimCopy(self, folder_id)
        return self.copies[folder_id]

    async def reserve(self, folder_id: str, size_mb: int) -> None:
        await self.delay()
        if size_mb:
            self.require_space()
            self.storage(folder_id).exists = True

    async def remove(self, folder_id: str) -> None:
        copy = self.storage(folder_id)
        await copy.retain_only(())
        await self.delay()
        copy.subvolumes, copy.deleted, copy.record, copy.exists = {}, {}, "", False

    def used_mb(self, folder_id: str) -> int:
        return 1

    async def growth_max_mb(self) -> int:
        return 1000

    async def maintain(self) -> None:
        """Do nothing, because an in-memory pool needs no maintenance."""


class SimCopy:
    """Implements `CopyStorage`, except for exports and the daily verification."""

    def __init__(self, pool: SimPool, folder_id: str) -> None:
        self._pool, self._folder_id = pool, folder_id
        self.exists = False
        self.record = self._wanted = ""
        self.subvolumes: dict[SnapshotId | str, Subvolume] = {}
        #: The deletions that are not on disk yet.
        self.deleted: dict[SnapshotId | str, Subvolume] = {}

    @property
    def live(self) -> Subvolume | None:
        return self.subvolumes.get(_LIVE)

    @property
    def snapshots(self) -> list[SnapshotId]:
        return sorted(each for each in self.subvolumes if isinstance(each, SnapshotId))

    @property
    def set_aside_ids(self) -> list[str]:
        return sorted(each for each in self.subvolumes if each and isinstance(each, str))

    def recorded_writes(self) -> set[int]:
        """Return the writes that the cell knows it has: a transfer counts once it is recorded."""
        record = CopyRecord.decode(self.record)
        names = [_LIVE, *self.set_aside_ids, record and record.snapshot]
        return {w for name in names if name in self.subvolumes for w in self._get(name).writes}

    def data_path(self, set_aside_id: str = "") -> Path:
        return Path("/pool", self._folder_id, set_aside_id or "live", "data")

    async def contents(self) -> CopyContents:
        await asyncio.sleep(0)
        has_data = self.live is not None and self.live.has_data
        return CopyContents(self.live is not None, has_data, self.snapshots, self.set_aside_ids)

    async def save(self, record: CopyRecord) -> None:
        """Sync only the record, so that a power cut can still undo earlier deletions."""
        self._wanted = record.encode()
        if self._wanted != self.record:
            async with self._change("save", syncs=False):
                self.record = self._wanted

    async def create_live(self, source: SnapshotId | Path) -> None:
        is_plain = isinstance(source, Path)
        old = self._pool.plain.get(source, Subvolume()) if is_plain else self._get(source)
        new = Subvolume(old.writes, old.has_data)
        async with self._change("create_live"):
            self._add(_LIVE, new)

    async def limit_size(self, size_mb: int) -> None:
        async with self._change("limit_size", syncs=False):
            self._get(_LIVE)

    async def used_mb(self, snapshot: SnapshotId) -> int:
        return 1

    async def overhead_mb(self) -> int:
        return 0

    async def is_changed_since(self, snapshot: SnapshotId) -> bool:
        await self._pool.delay()
        live, old = self._get(_LIVE), self._get(snapshot)
        return (live.writes, live.has_data) != (old.writes, old.has_data)

    async def take_snapshot(self, snapshot: SnapshotId) -> None:
        async with self._change("take_snapshot"):
            live = self._get(_LIVE)
            self._add(snapshot, Subvolume(live.writes, live.has_data))
            self._pool.taken[snapshot] = live.writes

    async def retain_only(self, snapshots: Collection[SnapshotId | None]) -> None:
        for each in self.snapshots:
            if each not in snapshots:
                await self._delete(each)

    async def send(
        self, snapshot: SnapshotId, base: SnapshotId | None
    ) -> AsyncGenerator[bytes, None]:
        new, known = self._get(snapshot), len(self._get(base).writes) if base else 0
        for part in range(_PARTS):
            await self._pool.delay()
            writes = new.writes[known:] if part == _PARTS - 1 else ()
            yield json.dumps([base, new.has_data, writes]).encode()

    async def receive(self, snapshot: SnapshotId, parts: AsyncIterator[bytes]) -> None:
        """Like btrfs, this leaves an incomplete snapshot, and accepts a truncated stream."""
        self._pool.require_space()
        async with self._change("start_receive", syncs=False):
            self._add(snapshot, new := Subvolume())
        received: Writes = ()
        async for part in parts:
            self._pool.require_space()
            base, new.has_data, writes = json.loads(part)
            received = (*(self._get(SnapshotId(*base)).writes if base else ()), *writes)
        async with self._change("receive"):
            new.writes = received

    async def set_aside(self, snapshot: SnapshotId | None, set_aside_id: str) -> None:
        async with self._change("set_aside"):
            self._add(set_aside_id, self._get(snapshot or _LIVE))
            del self.subvolumes[snapshot or _LIVE]

    async def delete(self, set_aside_id: str = "") -> None:
        await self._delete(set_aside_id)

    async def retain_exports(self, is_needed: Callable[[str], bool]) -> None:
        """Do nothing, because no simulated backup creates an export."""

    async def _delete(self, name: SnapshotId | str) -> None:
        async with self._change("delete", syncs=False):
            if name in self.subvolumes:
                self.deleted[name] = self.subvolumes.pop(name)

    @asynccontextmanager
    async def _change(self, operation: str, syncs: bool = True) -> AsyncIterator[None]:
        """Wrap a change in delays, so that the agent can crash or be cancelled on either side."""
        await self._pool.delay()
        while operation in self._pool.hanging:
            await asyncio.sleep(0.2)
        if not self.exists or self._pool.is_read_only or operation in self._pool.failing:
            raise PoolError(f"{operation} failed")
        yield
        if syncs:
            self.deleted.clear()
        self._pool.after_change(operation)
        await self._pool.delay()

    def _get(self, name: SnapshotId | str) -> Subvolume:
        if name not in self.subvolumes:
            raise PoolError("the subvolume does not exist")
        return self.subvolumes[name]

    def _add(self, name: SnapshotId | str, subvolume: Subvolume) -> None:
        if name in self.subvolumes:
            raise PoolError("the subvolume already exists")
        self.subvolumes[name] = subvolume
