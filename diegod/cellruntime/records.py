"""Records of containers on disk, in one log.

Those of tasks are synced: what was started once is known also after the machine has lost power.
What a record means is `core/container_record.py`. One that can't be read (bit rot, a newer
version) is no reason to run anything again: it counts as `started`.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from diegod.cellruntime.batched_calls import BatchedCalls
from diegod.cellruntime.core.container_record import ContainerRecord, Phase
from diegod.cellruntime.core.keys import TaskKey, key_of_handle
from diegod.cellruntime.ports import RunBlocking
from diegod.cellruntime.record_json import decode, encode
from diegod.cellruntime.record_log import RecordLog
from diegod.world.durable_names import sync_folder


class FileRecords:
    """Implements `ports.ContainerRecords` in a folder of its own. `load` comes first."""

    #: What the log holds. Like the changes below, touched only by the calls of a batch.
    _written: dict[str, bytes]

    def __init__(self, folder: Path, run_blocking: RunBlocking) -> None:
        self._folder = folder
        self._log = RecordLog(folder / "records.log")
        self._calls = BatchedCalls(run_blocking, after_batch=self._commit)
        self._changes: dict[str, bytes] = {}
        self._must_sync = False

    async def load(self) -> Sequence[ContainerRecord]:
        records: list[ContainerRecord] = []
        await self._calls.run(lambda: records.extend(self._load()))
        return records

    async def write(self, record: ContainerRecord) -> None:
        is_task = isinstance(record.key, TaskKey)
        await self._calls.run(lambda: self._change(record.handle, encode(record), sync=is_task))

    async def remove(self, handle: str) -> None:
        # A record that comes back after a crash, or that a full disk has kept, leads to a report
        # that is refused.
        with suppress(OSError):
            await self._calls.run(lambda: self._change(handle, b"", sync=False))

    def _change(self, handle: str, value: bytes, *, sync: bool) -> None:
        self._changes[handle] = value
        self._must_sync |= sync
        if not value:
            self._written.pop(handle, None)

    def _commit(self) -> None:
        changes, sync = self._changes, self._must_sync
        self._changes, self._must_sync = {}, False
        if not changes:
            return
        if self._log.has_grown:
            self._log.rewrite(self._written)
        self._log.append(changes, sync=sync)
        self._written.update(change for change in changes.items() if change[1])

    def _load(self) -> list[ContainerRecord]:
        self._folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        for aside in sorted(self._folder.glob("*.new")):
            aside.unlink()
        # Earlier releases kept a file for each. Where there is one, it is the last word.
        files = sorted(self._folder.glob("*.json"))
        records = self._replayed() | {f.stem: _read(f.stem, f.read_bytes()) for f in files}
        self._written = {handle: encode(record) for handle, record in records.items()}
        if files:
            self._log.rewrite(self._written)
            for file in files:
                file.unlink()
            sync_folder(self._folder)
        return [records[handle] for handle in sorted(records)]

    def _replayed(self) -> dict[str, ContainerRecord]:
        records: dict[str, ContainerRecord] = {}
        for handle, value in self._log.read():
            if value is None:  # it may have told of the start of any of them
                records = {name: _perhaps_started(record) for name, record in records.items()}
                if handle:
                    records.setdefault(handle, _unreadable(handle))
            elif value:
                records[handle] = _read(handle, value)
            else:
                records.pop(handle, None)
        return records


def _read(handle: str, value: bytes) -> ContainerRecord:
    try:
        return decode(value)
    except (ValueError, KeyError, TypeError):
        return _unreadable(handle)


def _unreadable(handle: str) -> ContainerRecord:
    return ContainerRecord(handle, key_of_handle(handle), Phase.STARTED)


def _perhaps_started(record: ContainerRecord) -> ContainerRecord:
    is_before = record.phase in (Phase.INTENT, Phase.GRANTED)
    return replace(record, phase=Phase.STARTED) if is_before else record
