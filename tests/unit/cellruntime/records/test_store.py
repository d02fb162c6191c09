"""Crash-point records on disk."""

import json
import os
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import TypeVar

import pytest

from diegod.cellruntime.core.container_record import (
    ContainerOutcome,
    ContainerRecord,
    OutcomeKind,
    Phase,
    StopRule,
)
from diegod.cellruntime.core.keys import InstanceKey, TaskKey
from diegod.cellruntime.records.record_json import decode, encode
from diegod.cellruntime.records.record_log import GROWTH_BYTES
from diegod.cellruntime.records.store import FileRecords
from diegod.contracts.backend import PortSpec
from diegod.v1.record_pb2 import Task

T = TypeVar("T")

TASK = ContainerRecord(
    "t-job-7",
    TaskKey("job", 7),
    Phase.ENDING,
    row_revision=9,
    fencing_token=8,
    memory_mb=64,
    disk_mb=10,
    started_boottime_s=12.5,
    result_file="/tmp/result.json",
    verdict=ContainerOutcome(
        OutcomeKind.COMPLETE,
        "timed out",
        failed=True,
        exit_status=None,
        failure=Task.TIMED_OUT,
        result="42",
    ),
)
INSTANCE = ContainerRecord(
    "l-i9",
    InstanceKey("web", 2, "i9"),
    Phase.STARTED,
    ports=(PortSpec("http", 8080, 61000),),
    address="10.9.0.3",
    stop=StopRule("INT", 3.0),
)


async def at_once(function: Callable[[], T]) -> T:
    return function()


def records(folder: Path) -> FileRecords:
    return FileRecords(folder, at_once)


async def write(disk: FileRecords, *some: ContainerRecord) -> None:
    await disk.change({each.handle: each for each in some})


@pytest.mark.parametrize("record", [TASK, INSTANCE])
def test_records_round_trip(record: ContainerRecord) -> None:
    assert decode(encode(record)) == record


def test_a_record_from_an_agent_without_result_support_is_readable() -> None:
    envelope = json.loads(encode(TASK))
    del envelope["record"]["result_file"]
    for field in ("failure", "result"):
        del envelope["record"]["verdict"][field]
    record = decode(json.dumps(envelope).encode())
    assert (record.handle, record.phase, record.result_file) == ("t-job-7", Phase.ENDING, "")
    assert record.verdict == ContainerOutcome(OutcomeKind.COMPLETE, "timed out", failed=True)


async def test_the_last_record_of_each_container_is_loaded(tmp_path: Path) -> None:
    disk = records(tmp_path / "records")
    assert await disk.load() == []
    await write(disk, TASK)
    await write(disk, INSTANCE)
    later = ContainerRecord(
        "l-i9", INSTANCE.key, Phase.ENDING, verdict=ContainerOutcome(OutcomeKind.CRASH, "gone")
    )
    await write(disk, later)
    assert await records(tmp_path / "records").load() == [later, TASK]
    await disk.change({"l-i9": None})
    await disk.change({"l-i9": None})
    assert await disk.load() == [TASK]


async def opened(folder: Path, *written: ContainerRecord) -> FileRecords:
    disk = records(folder)
    await disk.load()
    for record in written:
        await write(disk, record)
    return disk


def job(number: int, phase: Phase) -> ContainerRecord:
    return ContainerRecord(f"t-job-{number}", TaskKey("job", number), phase)


async def test_a_torn_write_preserves_the_old_record_and_allows_the_next_write(tmp_path):
    await opened(tmp_path, TASK, replace(TASK, memory_mb=1))
    log = tmp_path / "records.log"
    log.write_bytes(log.read_bytes()[:-20])
    (tmp_path / "records.new").write_bytes(b"12")
    await opened(tmp_path, job(8, Phase.INTENT))
    assert await records(tmp_path).load() == [TASK, job(8, Phase.INTENT)]
    assert list(tmp_path.iterdir()) == [log]


@pytest.mark.integration
async def test_no_damaged_byte_lets_a_task_start_again(tmp_path):
    await opened(tmp_path, job(7, Phase.GRANTED), job(7, Phase.STARTING))
    log = tmp_path / "records.log"
    whole = log.read_bytes()
    for at, byte in enumerate(whole):
        log.write_bytes(whole[:at] + bytes([byte ^ 1 << at % 8]) + whole[at + 1 :])
        phases = {record.handle: record.phase for record in await records(tmp_path).load()}
        assert phases["t-job-7"] in (Phase.STARTING, Phase.STARTED), at


async def test_removed_records_do_not_accumulate_in_the_log(tmp_path):
    await opened(tmp_path, INSTANCE)
    disk = await opened(tmp_path, TASK)
    for first in range(100, 8_000, 200):
        some = [job(number, Phase.STARTED) for number in range(first, first + 200)]
        await write(disk, *some)
        await disk.change({each.handle: None for each in some})
    assert (tmp_path / "records.log").stat().st_size < 1.5 * GROWTH_BYTES
    assert await records(tmp_path).load() == [INSTANCE, TASK]


async def test_the_files_of_the_first_release_are_migrated_once(tmp_path):
    await opened(tmp_path, job(7, Phase.INTENT))  # older than what that release has written since
    for file in Path(__file__).with_name("records_of_09ea28f").iterdir():
        (tmp_path / file.name).write_bytes(file.read_bytes())
    disk = records(tmp_path)
    assert await disk.load() == [INSTANCE, TASK]
    await disk.change({TASK.handle: None})
    assert await records(tmp_path).load() == [INSTANCE]


@pytest.mark.parametrize(
    "content",
    [b"", b"\x00\xff", b"[]", b'{"format": 2, "record": {}}', b'{"format": 1, "record": {}}'],
)
async def test_an_unreadable_record_is_treated_as_started(tmp_path: Path, content: bytes) -> None:
    """The container is then adopted or abandoned, but never started."""
    (tmp_path / "t-job-7.json").write_bytes(content)
    assert await records(tmp_path).load() == [
        ContainerRecord("t-job-7", TaskKey("job", 7), Phase.STARTED)
    ]


async def test_a_full_disk_is_an_error_and_keeps_the_old_record(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk = await opened(tmp_path, TASK)

    def full(descriptor: int) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr("os.fsync", full)
    with pytest.raises(OSError, match="No space left"):
        await write(disk, ContainerRecord("t-job-7", TASK.key, Phase.STARTED))
    assert await disk.load() == [TASK]


async def test_a_record_can_be_removed_on_a_full_disk(tmp_path):
    disk = await opened(tmp_path, TASK)
    (tmp_path / "records.log").unlink()
    (tmp_path / "records.log").symlink_to("/dev/full")
    await disk.change({TASK.handle: None})
    with pytest.raises(OSError, match=r"No space left|Invalid argument"):
        await disk.change({TASK.handle: None, INSTANCE.handle: INSTANCE})


async def test_the_file_and_directory_are_synced_before_a_write_returns(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    synced: list[str] = []
    monkeypatch.setattr(
        "os.fsync", lambda fd: synced.append(os.path.basename(os.readlink(f"/proc/self/fd/{fd}")))
    )
    disk = await opened(tmp_path, TASK)
    assert synced == ["records.log", tmp_path.name]
    await write(disk, *(job(number, Phase.INTENT) for number in range(100)))
    assert synced[2:] == ["records.log"], "one flush for all that wait together"


def test_no_secret_is_in_a_record() -> None:
    """Definitions, and with them environments, never reach this disk."""
    fields = json.loads(encode(INSTANCE))["record"]
    assert not {"definition", "env", "environment_variables"} & set(fields)
