"""The probe for a hanging disk. tests/packages/test_half_dead.py freezes a real file system."""

import asyncio
import threading

import pytest

from diegod.process.disk_probe import DiskProbe, wait_for_disk


def test_the_probe_neither_changes_nor_creates_its_file(tmp_path):
    file = tmp_path / "endpoints"
    wait_for_disk(file)
    assert not file.exists()
    file.write_text("10.0.0.1:8889")
    before = file.stat()
    wait_for_disk(file)
    assert (file.stat().st_mtime_ns, file.read_text()) == (before.st_mtime_ns, "10.0.0.1:8889")


async def test_a_hang_raises_an_alarm_and_blocks_one_thread_until_the_disk_responds(tmp_path):
    responds, calls = threading.Event(), []

    def check():
        calls.append(True)
        responds.wait(20)
        return ""

    probe = DiskProbe(tmp_path / "endpoints", check, hang_s=0.2)
    try:
        assert str(tmp_path) in await probe.problem()
        assert await probe.problem()
        assert [each.kind for each in probe.alarms()] == ["disk_hung"]
        await asyncio.sleep(0.2)
        assert probe.is_lost()
    finally:
        responds.set()
    async with asyncio.timeout(5):
        while await probe.problem():
            await asyncio.sleep(0.01)
    assert (len(calls), [*probe.alarms()], probe.is_lost()) == (1, [], False)


async def test_an_error_of_the_disk_is_no_hang(tmp_path):
    probe = DiskProbe(tmp_path / "endpoints", lambda: "read-only")
    assert (await probe.problem(), probe.hangs) == ("read-only", False)
    with pytest.raises(FileNotFoundError):
        await DiskProbe(tmp_path / "endpoints", (tmp_path / "missing").read_text).problem()
