"""The subvolumes of one copy in the pool.

copy.json       the record
live/data       the files that containers mount
snapshots/ID    read-only snapshots. `btrfs receive` is confined to this directory
aside-ID        data that was set aside
exports/NAME    the files of a snapshot, for a backup
"""

import asyncio
import math
import os
import re
import shutil
import stat
import threading
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection
from contextlib import suppress
from pathlib import Path

from diegod.cellruntime.disk import directory_size
from diegod.cellruntime.volumes.backups.snapshots import TOP
from diegod.cellruntime.volumes.btrfs.holes import HoleRestorer
from diegod.cellruntime.volumes.btrfs.ioctls import is_subvolume, subvolume_info
from diegod.cellruntime.volumes.btrfs.programs import PART_BYTES, run, running
from diegod.cellruntime.volumes.btrfs.quotas import PoolQuotas
from diegod.cellruntime.volumes.markers import MARKER_FILE
from diegod.cellruntime.volumes.replication.history import SnapshotId
from diegod.cellruntime.volumes.replication.interfaces import CopyContents, PoolError
from diegod.cellruntime.volumes.replication.record import CopyRecord
from diegod.contracts.volume import VolumeError
from diegod.world.atomic_files import sync_directory, write_atomically
from diegod.world.coreutils import copy_command

_SNAPSHOT = re.compile(r"([0-9]+)-([0-9]+)")
_SET_ASIDE = re.compile(r"aside-([0-9]+-[\w-]+)")
_KEEPALIVE_S = 5.0
_HOLES_VERSION = (5, 19)


class BtrfsCopy:
    """Implements `CopyStorage`. `require_space` raises PoolFullError if a transfer must stop."""

    def __init__(self, directory: Path, require_space: Callable[[], None]) -> None:
        self.live = directory / "live"
        self._directory = directory
        self._snapshots = directory / "snapshots"
        self._exports = directory / "exports"
        self._record = directory / "copy.json"
        self._require_space = require_space
        self._wanted = self._saved = ""
        self._version: tuple[int, ...] | None = None  # of btrfs-progs
        self._saving = threading.Lock()  # a thread continues when its caller is cancelled

    def data_path(self, set_aside_id: str = "") -> Path:
        return self._subvolume(set_aside_id) / "data"

    async def contents(self) -> CopyContents:
        return await asyncio.to_thread(self._contents)

    async def save(self, record: CopyRecord) -> None:
        self._wanted = record.encode()
        await asyncio.to_thread(self._write_record)

    async def create_live(self, source: SnapshotId | Path) -> None:
        for left in await asyncio.to_thread(_entries, self._directory, "new-*"):
            await _delete(left)
        new = self._directory / f"new-{os.getpid()}"  # the `cp` of a killed agent may still run
        if isinstance(source, SnapshotId):
            await run("btrfs", "subvolume", "snapshot", self._path(source), new)
        else:
            await run("btrfs", "subvolume", "create", new)
            await _copy_files(source, new)
        await asyncio.to_thread(_remove_foreign_entries, new)
        await self._sync()
        await asyncio.to_thread(new.rename, self.live)
        await self._sync()

    async def limit_size(self, size_mb: int) -> None:
        await self._limit(self.live, f"{size_mb}M")

    async def used_mb(self, snapshot: SnapshotId) -> int:
        return await self._referenced_mb(self._path(snapshot))

    async def overhead_mb(self) -> int:
        """Return the smaller of two readings, because files can be deleted or added in between."""
        await self._sync()
        before_mb = await self._referenced_mb(self.live)
        try:
            files_mb = await directory_size.used_mb(self.live)
        except VolumeError as error:
            raise PoolError(str(error)) from None
        await self._sync()
        return max(0, min(before_mb, await self._referenced_mb(self.live)) - files_mb - 1)

    async def _referenced_mb(self, subvolume: Path) -> int:
        def measure() -> int:
            return PoolQuotas(self._directory).used_bytes(subvolume)

        return math.ceil(await asyncio.to_thread(measure) / (1 << 20))

    async def is_changed_since(self, snapshot: SnapshotId) -> bool:
        def differs() -> bool:
            live, old = subvolume_info(self.live), subvolume_info(self._path(snapshot))
            return live.changed_in > old.created_in

        if await asyncio.to_thread(differs):
            return True
        await self._sync()
        return await asyncio.to_thread(differs)

    async def take_snapshot(self, snapshot: SnapshotId) -> None:
        await run("btrfs", "subvolume", "snapshot", "-r", self.live, self._path(snapshot))

    async def retain_only(self, snapshots: Collection[SnapshotId | None]) -> None:
        names = {str(each) for each in snapshots if each}
        for path in await asyncio.to_thread(_entries, self._snapshots):
            if path.name not in names:
                await _delete(path)

    async def send(
        self, snapshot: SnapshotId, base: SnapshotId | None
    ) -> AsyncGenerator[bytes, None]:
        parent = ("-p", str(self._path(base))) if base else ()
        async with running("btrfs", "send", *parent, self._path(snapshot)) as process:
            assert process.stdout is not None
            while not process.stdout.at_eof():
                try:
                    async with asyncio.timeout(_KEEPALIVE_S):
                        part = await process.stdout.readexactly(PART_BYTES)
                except asyncio.IncompleteReadError as end:
                    part = end.partial
                except TimeoutError:
                    part = b""
                yield part

    async def receive(self, snapshot: SnapshotId, parts: AsyncIterator[bytes]) -> None:
        self._require_space()
        arguments = "receive", "--chroot", "-e", self._snapshots
        holes = HoleRestorer() if await self._can_receive_holes() else None
        async with running("btrfs", *arguments, stdin=PIPE, stdout=DEVNULL) as process:
            assert process.stdin is not None
            with suppress(ConnectionError):  # its exit status has the reason
                async for part in parts:
                    self._require_space()
                    if part:
                        process.stdin.write(holes.convert(part) if holes else part)
                        await process.stdin.drain()
                process.stdin.write(holes.finish() if holes else b"")
            process.stdin.close()
        if not await asyncio.to_thread(is_subvolume, self._path(snapshot)):
            raise PoolError("the transfer did not contain the snapshot")
        await self._sync()  # `btrfs receive` marks a snapshot as complete before it is on disk

    async def _can_receive_holes(self) -> bool:
        if self._version is None:
            numbers = re.findall(r"\d+", await run("btrfs", "--version"))
            self._version = tuple(map(int, numbers[:2]))
        return self._version >= _HOLES_VERSION

    async def is_intact(self, snapshot: SnapshotId) -> bool:
        try:
            await run("btrfs", "send", "-f", os.devnull, self._path(snapshot))
        except PoolError:
            return False
        return True

    async def set_aside(self, snapshot: SnapshotId | None, set_aside_id: str) -> None:
        target = self._subvolume(set_aside_id)
        if snapshot is None:
            await asyncio.to_thread(self.live.rename, target)
        else:  # a read-only subvolume cannot move to another directory
            await run("btrfs", "subvolume", "snapshot", "-r", self._path(snapshot), target)
            await _delete(self._path(snapshot))
        await self._sync()

    async def delete(self, set_aside_id: str = "") -> None:
        if not set_aside_id:  # received snapshots would inherit the limit from their base
            for snapshot in (await self.contents()).snapshots:
                await self._limit(self._path(snapshot), "none")
        await _delete(self._subvolume(set_aside_id))

    async def create_export(self, name: str) -> Path:
        export = self._exports / name
        if not await asyncio.to_thread(export.exists):
            await run("btrfs", "subvolume", "create", export)
        await asyncio.to_thread((export / TOP).mkdir, exist_ok=True)
        return export / TOP

    async def fill_export(self, name: str) -> None:
        """Fill the export directory from a new snapshot.

        The directory may be mounted already, so it gets reflinks to the snapshot's files.
        """
        snapshot = self._exports / name / "snapshot"
        await run("btrfs", "subvolume", "snapshot", self.live, snapshot)
        await _copy_files(snapshot / "data", snapshot.with_name(TOP))
        await _delete(snapshot)

    async def retain_exports(self, is_needed: Callable[[str], bool]) -> None:
        for path in await asyncio.to_thread(_entries, self._exports):
            if not is_needed(path.name):
                await _delete(path)

    async def remove(self) -> None:
        """Remove the copy, and its record last, so that the next agent can finish the removal."""
        await self.retain_exports(lambda _: False)
        await self.retain_only(())
        for path in await asyncio.to_thread(_entries, self._directory):
            if path != self._record:
                await _delete(path)
        await _delete(self._directory)

    # Blocking methods for the pool.

    def create(self) -> None:
        for directory in (self._directory, self._snapshots, self._exports):
            directory.mkdir(mode=0o700, exist_ok=True)

    def read_record(self) -> CopyRecord | None:
        try:
            return CopyRecord.decode(self._record.read_text(errors="replace"))
        except FileNotFoundError:
            return None

    def current_subvolume(self) -> Path | None:
        contents = self._contents()
        return self.live if contents.has_live else next(map(self._path, contents.snapshots), None)

    def _contents(self) -> CopyContents:
        snapshots = (_SNAPSHOT.fullmatch(each.name) for each in _entries(self._snapshots))
        set_aside = (_SET_ASIDE.fullmatch(each.name) for each in _entries(self._directory))
        return CopyContents(
            has_live=self.live.exists(),
            has_data=self.data_path().exists(),
            snapshots=sorted(SnapshotId(int(each[1]), int(each[2])) for each in snapshots if each),
            set_aside=[each[1] for each in set_aside if each],
        )

    def _write_record(self) -> None:
        with self._saving:
            text = self._wanted
            if text == self._saved:
                return
            self._saved = ""
            write_atomically(self._record, text, sync=True)
            sync_directory(self._directory)
            self._saved = text

    def _subvolume(self, set_aside_id: str) -> Path:
        return self._directory / f"aside-{set_aside_id}" if set_aside_id else self.live

    def _path(self, snapshot: SnapshotId) -> Path:
        return self._snapshots / str(snapshot)

    async def _limit(self, subvolume: Path, size: str) -> None:
        info = await asyncio.to_thread(subvolume_info, subvolume)
        await run("btrfs", "qgroup", "limit", size, f"0/{info.subvolume_id}", self._directory)

    async def _sync(self) -> None:
        await run("sync", "--file-system", self._directory)


def _entries(directory: Path, pattern: str = "*") -> list[Path]:
    return sorted(directory.glob(pattern))


async def _copy_files(source: Path, target: Path) -> None:
    await run(*copy_command(source, target, "--reflink=auto"))


def _remove_foreign_entries(subvolume: Path) -> None:
    """Delete unsafe top-level entries of a subvolume.

    The agent follows these names on the host, and another cell may have sent a link.
    """
    for entry in subvolume.iterdir():
        mode = entry.lstat().st_mode
        if entry.name == MARKER_FILE or not (stat.S_ISDIR(mode) or stat.S_ISREG(mode)):
            entry.unlink()


async def _delete(path: Path) -> None:
    if not await asyncio.to_thread(is_subvolume, path):
        await asyncio.to_thread(_delete_files, path)
        return
    try:
        await run("btrfs", "subvolume", "delete", path)
    except PoolError:
        nested = await run("find", path, "-depth", "-mindepth", "1", "-inum", "256", "-print0")
        if not nested:
            raise
        subvolumes = [*nested.split("\0")[:-1], str(path)]
        for each in subvolumes:
            await run("btrfs", "property", "set", "-t", "subvol", each, "ro", "false")
        await run("btrfs", "subvolume", "delete", *subvolumes)


def _delete_files(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)
