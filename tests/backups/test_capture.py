"""Copies of a directory that a real process writes to, with the kernel's cgroup freezer."""

import signal
import sqlite3
import subprocess
import sys
import uuid
from collections.abc import Iterator
from contextlib import asynccontextmanager, closing, contextmanager
from functools import partial
from pathlib import Path

import pytest

from diegod.cellruntime.volumes.backups import capture
from diegod.cellruntime.volumes.backups.capture import VolumeCapture
from diegod.cellruntime.volumes.backups.freezer import (
    PauseError,
    control_file,
    frozen,
    is_frozen,
    thaw_recorded,
)
from diegod.cellruntime.volumes.backups.mirror import DirectoryMirror
from diegod.world import SystemClock
from tests.cluster.waiting import until

pytestmark = [pytest.mark.long, pytest.mark.root]

TRANSFERS = """
import random, sqlite3, sys
db = sqlite3.connect(sys.argv[1] + "/bank")
db.executescript(f"pragma journal_mode={sys.argv[2]}; pragma synchronous=off")
db.execute("create table a(n, pad)")
db.executemany("insert into a values (0, randomblob(2000))", [()] * 4000)
db.commit()
print(flush=True)
while True:
    for amount in (random.randrange(1000) for _ in range(10)):
        for each in (amount, -amount):
            db.execute("update a set n = n + ? where rowid = ?", (each, random.randint(1, 4000)))
    db.commit()
"""
PAUSE = """
import asyncio, pathlib, sys
from diegod.cellruntime.volumes.backups.freezer import frozen
async def pause():
    async with frozen([pathlib.Path(sys.argv[1])], float(sys.argv[2]), pathlib.Path(sys.argv[3])):
        print(flush=True)
        await asyncio.sleep(600)
asyncio.run(pause())
"""
IDLE = "import time; print(flush=True); time.sleep(600)"


@contextmanager
def python(*arguments) -> Iterator[subprocess.Popen]:
    with subprocess.Popen([sys.executable, "-c", *arguments], stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout.readline()
            yield process
        finally:
            process.kill()


@contextmanager
def container(*arguments) -> Iterator[Path]:
    """Run Python in a new cgroup, and yield that cgroup's freezer."""
    root = Path("/sys/fs/cgroup")
    group = (root / "freezer" if (root / "freezer").exists() else root) / f"test-{uuid.uuid4()}"
    group.mkdir()
    try:
        with python(*arguments) as process:
            (group / "cgroup.procs").write_text(str(process.pid))
            file = control_file(group.name, process.pid)
            try:
                yield file
            finally:
                file.write_text("THAWED" if file.name == "freezer.state" else "0")
    finally:
        group.rmdir()


@pytest.fixture
def mirror(tmp_path: Path) -> DirectoryMirror:
    (tmp_path / "source").mkdir()
    return DirectoryMirror(tmp_path / "source", tmp_path / "copy")


@pytest.mark.parametrize("journal_mode", ["wal", "delete"])
async def test_sqlite_under_load_is_copied_consistently(mirror, tmp_path, journal_mode):
    with container(TRANSFERS, mirror.source, journal_mode) as file:
        pause = partial(frozen, [file], 60, tmp_path / "record")
        result = await VolumeCapture([mirror], pause, 60, SystemClock()).run()
        assert (result.inconsistency, result.pause_s > 0, is_frozen(file)) == ("", True, False)
    with closing(sqlite3.connect(mirror.target / "bank")) as db:
        assert db.execute("pragma integrity_check").fetchall() == [("ok",)]
        assert db.execute("select sum(n), count(*) from a").fetchone() == (0, 4000)


async def test_a_copy_that_exceeds_the_pause_is_marked_as_inconsistent(
    mirror, tmp_path, monkeypatch
):
    monkeypatch.setattr(capture, "_ATTEMPTS", 1)
    with container(TRANSFERS, mirror.source, "wal") as file:
        pause = partial(frozen, [file], 0.001, tmp_path / "record")
        result = await VolumeCapture([mirror], pause, 0.001, SystemClock()).run()
        assert ("0.001 s" in result.inconsistency, is_frozen(file)) == (True, False)


async def test_an_optional_directory_is_omitted_only_if_the_pause_fails(mirror, tmp_path):
    @asynccontextmanager
    async def failing_pause():
        raise PauseError("too slow")
        yield

    (tables := mirror.source / "server/tables").mkdir(parents=True)
    (mirror.source / "server/log").write_text("commits")
    mirror.optional = "server/tables"
    with container(TRANSFERS, tables, "wal") as file:
        for pause, expected in (
            (partial(frozen, [file], 60, tmp_path / "record"), ["log", "tables"]),
            (failing_pause, ["log"]),
        ):
            result = await VolumeCapture([mirror], pause, 60, SystemClock()).run()
            names = sorted(each.name for each in (mirror.target / "server").iterdir())
            assert (result.inconsistency, names) == ("", expected)


@pytest.mark.parametrize(("number", "limit_s"), [(signal.SIGKILL, "600"), (signal.SIGSTOP, "2")])
def test_a_container_resumes_if_the_agent_dies_or_hangs(tmp_path, number, limit_s):
    with container(IDLE) as file, python(PAUSE, file, limit_s, tmp_path / "record") as agent:
        agent.send_signal(number)
        until("the container resumes", lambda: not is_frozen(file))


async def test_the_next_agent_thaws_containers_that_were_left_frozen(tmp_path):
    async def pause(file: Path) -> None:
        async with frozen([file], 600, tmp_path / "record"):
            thaw_recorded(tmp_path / "record")

    with container(IDLE) as file, pytest.raises(PauseError):
        await pause(file)


def test_a_process_without_its_own_cgroup_is_never_frozen():
    with python(IDLE) as process, pytest.raises(PauseError):
        control_file("l-i1", process.pid)
