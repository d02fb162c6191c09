"""The container log: output round-trips for any chunking, and records are never truncated."""

import errno
import os
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.cellruntime.process_backend.cri_log import CriLog
from diegod.contracts.log_format import LogRecord, encode, parse, timestamp

AT = "2026-11-22T08:55:14.257444845+00:00"


def test_full_and_partial_lines_round_trip() -> None:
    assert list(parse(encode(AT, "stderr", b"one\ntw"))) == [
        LogRecord(AT, "stderr", b"one\n"),
        LogRecord(AT, "stderr", b"tw"),
    ]


def test_records_use_the_kubernetes_cri_format() -> None:
    assert encode(AT, "stdout", b"out1\n") == f"{AT} stdout F out1\n".encode()
    assert encode(AT, "stdout", b"out1") == f"{AT} stdout P out1\n".encode()


@given(st.lists(st.binary(max_size=60)))
def test_arbitrary_chunks_round_trip(chunks: list[bytes]) -> None:
    written = b"".join(encode(AT, "stdout", chunk) for chunk in chunks)
    assert b"".join(record.data for record in parse(written)) == b"".join(chunks)


@pytest.mark.parametrize(
    ("wall", "expected"),
    [
        (0.0, "1970-01-01T00:00:00.000000000+00:00"),
        (1795337714.25, "2026-11-22T08:55:14.250000000+00:00"),
    ],
)
def test_timestamp_is_utc_with_nanoseconds(wall: float, expected: str) -> None:
    assert timestamp(wall) == expected


def test_second_writer_appends_to_the_log(tmp_path: Path) -> None:
    path = tmp_path / "container.log"
    for words in (b"first\n", b"second\n"):
        log = CriLog(path, lambda: 0.0)
        log.write("stdout", words)
        log.close()
    assert [record.data for record in parse(path.read_bytes())] == [b"first\n", b"second\n"]


def test_full_disk_leaves_no_partial_record(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "container.log"
    log = CriLog(path, lambda: 0.0)
    log.write("stdout", b"before\n")
    write = os.write

    def short_then_full(descriptor: int, data: bytes) -> int:
        if len(data) < 50:
            raise OSError(errno.ENOSPC, "No space left on device")
        return write(descriptor, data[:40])

    monkeypatch.setattr(os, "write", short_then_full)
    with pytest.raises(OSError, match="No space"):
        log.write("stdout", b"lost, half of it on the disk\n")
    monkeypatch.undo()
    log.write("stdout", b"after\n")
    log.close()
    assert [record.data for record in parse(path.read_bytes())] == [b"before\n", b"after\n"]
