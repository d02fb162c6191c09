"""Inspection of this machine's processes through /proc."""

import asyncio
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from subprocess import PIPE

import pytest
from diegod.oci.procfs import Process, descendants, find, start_time, using_directory

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="there is no /proc")


@pytest.fixture
def sleeper(tmp_path: Path) -> Iterator["subprocess.Popen[bytes]"]:
    child = subprocess.Popen(["sleep", "60"], cwd=tmp_path)
    yield child
    child.kill()
    child.wait()


def test_find_returns_a_live_process_with_its_name(sleeper: "subprocess.Popen[bytes]") -> None:
    process = find(sleeper.pid)
    assert process is not None
    assert process.alive()
    assert process.name() == "sleep"


def test_reused_pid_is_treated_as_another_process(sleeper: "subprocess.Popen[bytes]") -> None:
    started = start_time(sleeper.pid)
    assert started is not None
    earlier = Process(sleeper.pid, started - 1)
    assert not earlier.alive()
    earlier.signal(signal.SIGKILL)
    assert sleeper.poll() is None


async def test_waiting_for_a_process_returns_when_it_exits(
    sleeper: "subprocess.Popen[bytes]",
) -> None:
    process = find(sleeper.pid)
    assert process is not None
    waiting = asyncio.ensure_future(process.wait_for_exit())
    await asyncio.sleep(0.05)
    assert not waiting.done()
    process.signal(signal.SIGTERM)
    await asyncio.wait_for(waiting, 5)
    assert not process.alive()  # although it has not been reaped yet
    await process.wait_for_exit()


def test_process_is_found_by_its_working_directory(
    sleeper: "subprocess.Popen[bytes]", tmp_path: Path
) -> None:
    assert [process.pid for process in using_directory(tmp_path)] == [sleeper.pid]
    assert using_directory(tmp_path / "other") == []
    assert sleeper.pid not in [process.pid for process in using_directory(tmp_path.parent)]


def test_process_is_found_by_an_exact_argument(tmp_path: Path) -> None:
    """An argument that only starts with the directory's path does not match."""
    script = "echo ready; read -r end"
    for argument, found in ((tmp_path, True), (f"{tmp_path}-2", False)):
        child = subprocess.Popen(
            ["sh", "-c", script, argument], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        assert child.stdout is not None
        assert child.stdout.readline() == b"ready\n"
        assert (child.pid in [process.pid for process in using_directory(tmp_path)]) == found
        child.communicate(b"\n")


def test_descendants_lists_child_processes(sleeper: "subprocess.Popen[bytes]") -> None:
    assert sleeper.pid in [process.pid for process in descendants(os.getpid())]
    assert descendants(sleeper.pid) == []


def test_process_is_found_if_its_name_is_truncated_inside_a_character(tmp_path):
    program = tmp_path / "abcdefghijklmné"  # 14 bytes, then a two-byte character
    program.symlink_to(shutil.which("sh"))
    with subprocess.Popen([program, "-c", "echo; read a"], stdin=PIPE, stdout=PIPE) as child:
        child.stdout.readline()
        assert Path(f"/proc/{child.pid}/comm").read_bytes().endswith(b"\xc3\n")
        assert find(child.pid) is not None
