"""Records of containers on disk: one small file each.

Written aside and renamed, so a reader finds the old record or the new one, whole. Those of tasks
are synced, with their folder: what was started once is known also after the machine has lost power.
What a record means is `core/container_record.py`. A file that can't be read (bit rot, a newer
version) is no reason to run anything again: it counts as `started`.
"""

import json
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from google.protobuf.json_format import MessageToDict, ParseDict

from diegod.cellruntime.batched_calls import BatchedCalls
from diegod.cellruntime.core.container_record import (
    ContainerOutcome,
    ContainerRecord,
    OutcomeKind,
    Phase,
    StopRule,
)
from diegod.cellruntime.core.keys import InstanceKey, Key, StrayKey, TaskKey, key_of_handle
from diegod.cellruntime.ports import RunBlocking
from diegod.contracts.backend import PortSpec
from diegod.v1.definition_pb2 import Check
from diegod.world.durable_names import sync_folder

FORMAT = 1
_SUFFIX = ".json"
_ASIDE = ".new"
#: A file system joins flushes that come at the same time.
_FLUSHES_AT_ONCE = 3


class FileRecords:
    """Implements `ports.ContainerRecords` in a folder of its own."""

    def __init__(self, folder: Path, run_blocking: RunBlocking) -> None:
        self._folder = folder
        self._run_blocking = run_blocking
        self._unsynced = BatchedCalls(run_blocking)
        self._synced = BatchedCalls(
            run_blocking, threads_max=_FLUSHES_AT_ONCE, after_batch=lambda: sync_folder(folder)
        )

    async def load(self) -> Sequence[ContainerRecord]:
        return await self._run_blocking(self._load)

    async def write(self, record: ContainerRecord) -> None:
        is_durable = isinstance(record.key, TaskKey)
        calls = self._synced if is_durable else self._unsynced
        await calls.run(lambda: self._write(record, is_durable=is_durable))

    async def remove(self, handle: str) -> None:
        # Not synced: a record that comes back after a crash leads to a report that is refused.
        await self._unsynced.run(lambda: self._path(handle).unlink(missing_ok=True))

    def _path(self, handle: str) -> Path:
        return self._folder / f"{handle}{_SUFFIX}"

    def _load(self) -> list[ContainerRecord]:
        self._folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        for aside in sorted(self._folder.glob(f"*{_ASIDE}")):
            aside.unlink()
        return [_read(path) for path in sorted(self._folder.glob(f"*{_SUFFIX}"))]

    def _write(self, record: ContainerRecord, *, is_durable: bool) -> None:
        path = self._path(record.handle)
        aside = f"{path}{_ASIDE}"
        with open(aside, "wb") as file:
            file.write(encode(record))
            if is_durable:
                file.flush()
                os.fsync(file.fileno())
        os.replace(aside, path)


def _read(path: Path) -> ContainerRecord:
    handle = path.name.removesuffix(_SUFFIX)
    try:
        return decode(path.read_bytes())
    except (ValueError, KeyError, TypeError):
        return ContainerRecord(handle, key_of_handle(handle), Phase.STARTED)


def encode(record: ContainerRecord) -> bytes:
    """The envelope names the format, so that a later version can tell."""
    body = {
        "handle": record.handle,
        "key": _key_fields(record.key),
        "phase": record.phase.value,
        "row_revision": record.row_revision,
        "fencing_token": record.fencing_token,
        "memory_mb": record.memory_mb,
        "disk_mb": record.disk_mb,
        "ports": [
            [port.name, port.container_port, port.host_port, *([True] if port.udp else [])]
            for port in record.ports
        ],
        "address": record.address,
        "backend": record.backend,
        "stop_signal": record.stop.signal,
        "stop_timeout_s": record.stop.timeout_s,
        "started_boottime_s": record.started_boottime_s,
        "boot_id": record.boot_id,
        "image_check": MessageToDict(record.image_check) if record.image_check else None,
        "result_file": record.result_file,
        "verdict": _verdict_fields(record.verdict),
    }
    return json.dumps({"format": FORMAT, "record": body}).encode() + b"\n"


def decode(data: bytes) -> ContainerRecord:
    """Raises ValueError, KeyError or TypeError for anything that `encode` did not write."""
    envelope = json.loads(data)
    if envelope["format"] != FORMAT:
        raise ValueError(f"format {envelope['format']} is not {FORMAT}")
    body = envelope["record"]
    return ContainerRecord(
        handle=body["handle"],
        key=_key(body["key"]),
        phase=Phase(body["phase"]),
        row_revision=body["row_revision"],
        fencing_token=body["fencing_token"],
        memory_mb=body["memory_mb"],
        disk_mb=body["disk_mb"],
        ports=tuple(PortSpec(*port) for port in body["ports"]),
        address=body["address"],
        stop=StopRule(body["stop_signal"], body["stop_timeout_s"]),
        started_boottime_s=body["started_boottime_s"],
        # Agents before this one did not write these.
        backend=body.get("backend", ""),
        boot_id=body.get("boot_id", ""),
        image_check=_check(body.get("image_check")),
        result_file=body.get("result_file", ""),
        verdict=_verdict(body["verdict"]),
    )


def _key_fields(key: Key) -> dict[str, Any]:
    match key:
        case TaskKey():
            return {"task_guid": key.task_guid, "attempt": key.attempt}
        case InstanceKey():
            return {
                "process_guid": key.process_guid,
                "index": key.index,
                "instance_guid": key.instance_guid,
            }
        case StrayKey():
            return {"handle": key.handle}


def _key(fields: Mapping[str, Any]) -> Key:
    if "task_guid" in fields:
        return TaskKey(**fields)
    return InstanceKey(**fields) if "instance_guid" in fields else StrayKey(**fields)


def _verdict_fields(verdict: ContainerOutcome | None) -> dict[str, Any] | None:
    if verdict is None:
        return None
    return {
        "verb": verdict.kind.value,
        "reason": verdict.reason,
        "failed": verdict.failed,
        "outcome_unknown": verdict.outcome_unknown,
        "exit_status": verdict.exit_status,
        "failure": verdict.failure,
        "result": verdict.result,
        **({"host_shut_down": True} if verdict.host_shut_down else {}),
    }


def _verdict(fields: Mapping[str, Any] | None) -> ContainerOutcome | None:
    if fields is None:
        return None
    given = dict(fields)
    return ContainerOutcome(kind=OutcomeKind(given.pop("verb")), **given)


def _check(fields: dict[str, Any] | None) -> Check | None:
    return ParseDict(fields, Check()) if fields else None
