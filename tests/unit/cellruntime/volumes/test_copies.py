"""Moving volume data between cells, with interruptions at any point."""

import asyncio
import io
import os
import tarfile
from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing
from pathlib import Path
from random import Random
from typing import Any

import pytest

from diegod.cellruntime.volumes import copies as volume_copies
from diegod.cellruntime.volumes.archive import CopyError, Extraction, packed_bytes
from diegod.cellruntime.volumes.copies import VolumeCopies
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.internal.v1.command_pb2 import TakeVolumeFolder
from diegod.internal.v1.volume_copy_pb2 import (
    GetCopyProgressRequest,
    ReadVolumeReply,
    ReadVolumeRequest,
)
from diegod.models.errors import DomainError, Reason
from diegod.security.identity import Principal, Role
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import ListVolumesReply, VolumeStatus
from diegod.world import RandomIds
from tests.unit.cellruntime.volumes.test_manager import at_once

FROM = VolumeFolder(cell_id="c1", folder_id="old", moving_to="c2", move=9)
MEMBER = Principal("dev", Role.BBS, "m1")


class Cells:
    """Two cells and the fake BBS that they share. Implements `VolumeRecords` and `Dialer`."""

    def __init__(self, folder: Path) -> None:
        self.volume = Volume(name="data", domain="default", volume_id=7, folders=[FROM])
        self.used: dict[tuple[str, int], list[str]] | None = {}
        self.breaks_after = 0
        self.sent_bytes = 0
        self.is_earlier_release = False
        self.taken: list[TakeVolumeFolder] = []
        self.folders = {cell: folder / cell for cell in ("c1", "c2")}
        old = self.folders["c1"] / "old"
        (old / "data").mkdir(parents=True)
        (old / "data/row").write_text("1")
        (old / "data/large").write_bytes(Random(1).randbytes(3_000_000))
        (old / "volume.json").write_text(
            '{"volume": "data", "volume_id": 7, "index": 0, "begun": true}'
        )

    def volumes(self, cell: str) -> CellVolumes:
        return CellVolumes(self.folders[cell], self, RandomIds(), at_once)  # type: ignore[arg-type]

    def copies(self, cell: str) -> VolumeCopies:
        volumes = self.volumes(cell)
        return VolumeCopies(cell, volumes, self, self, lambda: self.used, at_once)  # type: ignore[arg-type]

    async def listing(self) -> ListVolumesReply:
        return ListVolumesReply(volumes=[VolumeStatus(volume=each) for each in await self.list()])

    async def list(self) -> Sequence[Volume]:
        return [self.volume]

    async def polled_statuses(self):
        return await self.statuses()

    async def statuses(self) -> Sequence[VolumeStatus]:
        return [VolumeStatus(volume=self.volume, cell_addresses={"c1": "c1:1801"})]

    async def take(self, take: TakeVolumeFolder) -> None:
        self.taken.append(take)
        if not take.problem:
            [folder] = self.volume.folders
            folder.CopyFrom(VolumeFolder(cell_id="c2", folder_id=take.folder_id, copied_from="old"))

    async def stream(self, address: str, method: Any, request: Any, _: Any) -> AsyncIterator[Any]:
        assert address == "c1:1801"
        count = 0
        if self.is_earlier_release:
            request = ReadVolumeRequest(name=request.name, folder_id=request.folder_id)
        replies: Any = self.copies("c1").read(request, Principal("dev", Role.CELL, "c2"))
        async with aclosing(replies):
            async for reply in replies:
                count += 1
                if count == self.breaks_after:
                    raise DomainError(Reason.UNAVAILABLE, "the line broke")
                self.sent_bytes += len(reply.data)
                if not self.is_earlier_release:
                    yield reply
                elif reply.data or reply.digest:
                    yield ReadVolumeReply(data=reply.data, digest=reply.digest)

    def copy(self) -> Path:
        [folder] = self.folders["c2"].iterdir()
        return folder


@pytest.fixture
def cells(tmp_path: Path) -> Cells:
    return Cells(tmp_path)


async def test_the_source_is_deleted_only_after_the_copy_is_complete(cells: Cells) -> None:
    await cells.copies("c2").check()
    assert cells.taken[0].copied_from == "old"
    assert (cells.copy() / "data/row").read_text() == "1"
    assert (cells.copy() / "data/large").stat().st_size == 3_000_000
    await cells.volumes("c1").clean_up(["data"])
    assert (cells.folders["c1"] / "old/data/row").exists(), "a container has it yet"
    await cells.volumes("c1").clean_up([])
    assert not list(cells.folders["c1"].iterdir())
    await cells.volumes("c2").clean_up([])
    assert await cells.volumes("c2").data_of(cells.copy().name) == cells.copy() / "data"


def files(folder: Path) -> dict[str, tuple[object, ...]]:
    def facts(path: Path) -> tuple[object, ...]:
        seen = path.lstat()
        content = path.read_bytes() if path.is_file() else None
        return seen.st_mode, seen.st_nlink, seen.st_mtime_ns, content

    return {str(path.relative_to(folder)): facts(path) for path in folder.rglob("*")}


async def test_a_copy_that_is_interrupted_again_and_again_resumes(cells: Cells) -> None:
    data = cells.folders["c1"] / "old/data"
    with (data / "holes").open("wb") as sparse:
        sparse.seek(20_000_000)
        sparse.write(b"end")
    (data / "zlink").hardlink_to(data / "large")
    (data / ("long" * 40)).symlink_to("row")
    cells.breaks_after, copies = 4, cells.copies("c2")
    for _ in range(100):
        await copies.check()
        if not cells.taken[-1].problem:
            break
        assert "the line broke" in cells.taken[-1].problem
        assert not (cells.copy() / "data").exists()
    assert len(cells.taken) > 3
    assert files(cells.copy() / "data") == files(data)
    assert (cells.copy() / "data/holes").stat().st_blocks < 1000
    assert cells.sent_bytes == await packed_bytes(data), "no byte is sent twice"


async def test_a_copy_starts_again_if_the_data_has_changed(cells: Cells) -> None:
    cells.breaks_after, copies = 4, cells.copies("c2")
    await copies.check()
    data = cells.folders["c1"] / "old/data"
    (data / "large").rename(data / "renamed")
    cells.breaks_after = 0
    await copies.check()
    assert [bool(each.problem) for each in cells.taken] == [True, False]
    assert files(cells.copy() / "data") == files(data)


async def test_a_copy_starts_again_after_a_restart_of_the_receiver(cells: Cells) -> None:
    cells.breaks_after, copies = 4, cells.copies("c2")
    await copies.check()
    await copies.close()
    cells.breaks_after = 0
    await cells.copies("c2").check()
    assert files(cells.copy() / "data") == files(cells.folders["c1"] / "old/data")


async def test_a_copy_starts_again_if_the_sender_can_not_resume(cells: Cells) -> None:
    """A cell of an earlier release ignores the offset and sends no size."""
    cells.breaks_after, cells.is_earlier_release, copies = 4, True, cells.copies("c2")
    await copies.check()
    cells.breaks_after = 0
    await copies.check()
    assert files(cells.copy() / "data") == files(cells.folders["c1"] / "old/data")


async def test_the_receiver_reports_its_progress_until_the_move_is_cancelled(cells: Cells) -> None:
    cells.breaks_after, copies = 4, cells.copies("c2")
    await copies.check()
    [copy] = (await copies.get_progress(GetCopyProgressRequest(), MEMBER)).copies
    assert (copy.name, copy.move, copy.bytes_done) == ("data", 9, cells.sent_bytes)
    assert 0 < copy.bytes_done < 3_000_000 < copy.bytes_total < 3_100_000
    cells.volume.folders[0].moving_to = ""
    await copies.check()
    assert not (await copies.get_progress(GetCopyProgressRequest(), MEMBER)).copies


async def test_cancelling_a_move_stops_its_stream(
    cells: Cells, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def stalled(*_: Any) -> AsyncIterator[ReadVolumeReply]:
        yield ReadVolumeReply()
        cells.volume.folders[0].moving_to = ""
        await asyncio.Event().wait()

    monkeypatch.setattr(volume_copies, "_CHECK_EVERY_S", 0.01)
    monkeypatch.setattr(cells, "stream", stalled)
    copies = cells.copies("c2")
    await asyncio.wait_for(copies.check(), 10)
    await copies.close()
    assert cells.taken == []


async def test_an_extraction_that_fails_for_every_file_does_not_hang(tmp_path: Path) -> None:
    """As on a full disk, tar prints more errors than a pipe holds."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name in ("file", *(f"file/{number:080}" for number in range(3000))):
            member = tarfile.TarInfo(name)
            member.uid, member.gid = os.getuid(), os.getgid()
            tar.addfile(member)
    extraction = await Extraction.start(tmp_path)
    async with asyncio.timeout(20):
        await extraction.add(archive.getvalue())
        with pytest.raises(CopyError, match="Not a directory"):
            await extraction.finish(extraction.digest)
    await extraction.close()


async def test_a_volume_is_not_copied_while_a_container_writes_to_it(cells: Cells) -> None:
    for used, why in ((None, "still starting"), ({("data", 0): ["l-db"]}, "l-db is still using")):
        cells.used = used
        await cells.copies("c2").check()
        assert why in cells.taken[-1].problem


async def test_only_the_target_cell_may_fetch_the_data(cells: Cells) -> None:
    request = ReadVolumeRequest(name="data", folder_id="old")
    with pytest.raises(DomainError, match="is not being moved to cell c3"):
        await anext(cells.copies("c1").read(request, Principal("dev", Role.CELL, "c3")))


async def test_a_copy_that_is_no_longer_needed_is_deleted(cells: Cells) -> None:
    async def no_answer(take: TakeVolumeFolder) -> None:
        raise DomainError(Reason.UNKNOWN_OUTCOME, "no answer")

    cells.take = no_answer  # type: ignore[method-assign]
    with pytest.raises(DomainError):
        await cells.copies("c2").check()
    await cells.volumes("c2").clean_up([])
    assert (cells.copy() / "data/row").exists(), "the BBS may have heard it"
    cells.volume.folders[0].moving_to, cells.volume.folders[0].move = "", 10
    await cells.volumes("c2").clean_up([])
    assert not list(cells.folders["c2"].iterdir())
    assert (cells.folders["c1"] / "old/data/row").exists()
