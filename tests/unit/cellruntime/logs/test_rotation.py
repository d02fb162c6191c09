"""Readers neither lose nor repeat a line, whenever a log is rotated."""

import asyncio
import random
import tempfile
from collections.abc import Sequence
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.cellruntime.disk.directories import FileDirectories
from diegod.cellruntime.logs.lines import LogLines
from diegod.cellruntime.logs.reader import LogReader, parse_positions
from diegod.cellruntime.logs.rotation import LogRotation
from diegod.cellruntime.process_backend.cri_log import CriLog
from diegod.contracts.backend import BackendError
from diegod.v1.stream_pb2 import LogChunk
from tests.unit.cellruntime.records.test_store import at_once

HANDLE = "t-job-7"


def numbers(chunks: Sequence[LogChunk]) -> list[int]:
    return [int(line) for chunk in chunks for line in chunk.data.splitlines()]


class Writer:
    """A fake process with a log like a backend's. Each line is long enough to fill a part."""

    def __init__(self, data: Path, log_keep_bytes: int = 10**9) -> None:
        self.files = FileDirectories(data, at_once, part_bytes=1, log_keep_bytes=log_keep_bytes)
        folder = data / "containers" / HANDLE
        folder.mkdir(parents=True)
        self.log = CriLog(folder / "container.log", lambda: 0.0)
        self.rotation = LogRotation(self.files, lambda handle: self)
        self.lines = 0
        self.refuses = False

    def write(self) -> None:
        self.lines += 1
        self.log.write("stdout", b"%d\n" % self.lines)

    async def reopen_log(self, handle: str) -> None:
        if self.refuses:
            raise BackendError("not now")
        self.log.reopen()

    def reader(self, place: str = "", tail: int = 0) -> LogReader:
        begin, _ = parse_positions(place) or (None, None)
        lines = LogLines(lambda: self.files.log_path(HANDLE), tail, (b"stdout",), begin)
        return LogReader(lines, None, at_once)


class Follower:
    """A reader that reads as fast as it can, and resumes at its position after a disconnect."""

    def __init__(self, writer: Writer) -> None:
        self.writer = writer
        self.seen: list[int] = []
        self.is_over = False
        self.place = ""
        self.task = asyncio.create_task(self.follow())

    async def follow(self) -> None:
        async def await_more() -> bool:
            await asyncio.sleep(0)
            return self.is_over

        reader = self.writer.reader(self.place)
        async for chunks in reader.read(await_more):
            self.seen += numbers(chunks)
            self.place = reader.place
            await asyncio.sleep(0)

    def cut(self) -> None:
        self.task.cancel()
        self.task = asyncio.create_task(self.follow())


STEPS = st.lists(st.sampled_from(["write", "write", "rotate", "read", "cut"]), max_size=40)


@pytest.mark.integration
@settings(derandomize=True, max_examples=200, deadline=None)
@given(STEPS)
def test_a_follower_sees_each_line_once(steps: list[str]) -> None:
    async def story(data: Path) -> None:
        writer = Writer(data)
        follower = Follower(writer)
        for step in steps:
            match step:
                case "write":
                    writer.write()
                case "rotate":
                    await writer.rotation.rotate()
                case "read":
                    for _ in range(4):
                        await asyncio.sleep(0)
                case "cut":
                    follower.cut()
        writer.log.close()
        await writer.files.discard(HANDLE)
        follower.is_over = True
        await follower.task
        assert follower.seen == list(range(1, writer.lines + 1))

    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(story(Path(folder)))


async def lines_of(reader: LogReader) -> list[int]:
    return [number async for chunks in reader.read() for number in numbers(chunks)]


@pytest.mark.parametrize("seed", range(5))
async def test_a_tail_can_span_several_log_parts(tmp_path: Path, seed: int) -> None:
    writer, chance = Writer(tmp_path), random.Random(seed)
    for _ in range(50):
        writer.write()
        if chance.random() < 0.3:
            await writer.rotation.rotate()
    for count in (1, 2, 7, 30, 50, 60):
        assert await lines_of(writer.reader(tail=count)) == list(range(1, 51))[-count:]


async def test_a_reader_reports_a_gap_if_old_parts_were_deleted(tmp_path: Path) -> None:
    writer = Writer(tmp_path, log_keep_bytes=1)
    for _ in range(5):
        writer.write()
        await writer.rotation.rotate()
    reader = writer.reader()
    assert await lines_of(reader) == [5]
    assert (reader.take_gap(), reader.take_gap()) == (True, False)


async def test_a_slightly_lagging_reader_still_reads_deleted_parts(tmp_path: Path) -> None:
    """The reader opens each part as soon as it exists, and reads it later."""
    writer = Writer(tmp_path, log_keep_bytes=1)
    lines = LogLines(lambda: writer.files.log_path(HANDLE), 0, (b"stdout",))
    writer.log.write("stdout", b"x" * 300_000 + b"\n")
    read = []
    for _ in range(4):
        read += lines.next()
        writer.write()
        await writer.rotation.rotate()
    while more := lines.next():
        read += more
    lines.close()
    assert [line.text for line in read] == [b"x" * 300_000, b"1", b"2", b"3", b"4"]
    assert not lines.has_gap


async def test_a_log_stays_intact_if_its_writer_fails_to_rotate(tmp_path: Path) -> None:
    writer = Writer(tmp_path)
    writer.write()
    writer.refuses = True
    await writer.rotation.rotate()
    writer.write()
    writer.refuses = False
    await writer.rotation.rotate()  # the rotation is not retried yet
    writer.write()
    assert len(await writer.files.full_logs()) == 1
    assert await lines_of(writer.reader()) == [1, 2, 3]
