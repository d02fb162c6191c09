"""The lock on a data directory, and the error that names its holder."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from diegod.process import directory_lock
from diegod.process.directory_lock import DirectoryInUse
from diegod.process.statuses import FAILED, PERMANENT_FAILURE, StartError
from tests.unit.process.descriptors import open_files_under

HOLDER = (
    "import sys; from diegod.process import directory_lock; directory_lock.hold({!r});"
    "print(flush=True); sys.stdin.read()"
)


def test_locking_creates_a_private_directory_and_records_the_pid(tmp_path: Path) -> None:
    held = directory_lock.hold(tmp_path / "deep" / "data")
    assert held.path.stat().st_mode & 0o777 == 0o700
    assert (held.path / directory_lock.LOCK_FILE).read_text() == f"{os.getpid()}\n"
    held.release()


def test_second_lock_fails_until_the_first_is_released(tmp_path: Path) -> None:
    held = directory_lock.hold(tmp_path)
    with pytest.raises(DirectoryInUse) as raised:
        directory_lock.hold(tmp_path)
    assert (raised.value.pid, raised.value.status) == (os.getpid(), FAILED)
    assert re.fullmatch(
        rf"data directory {tmp_path} is in use by pid {os.getpid()} \(started \d\d:\d\d\)\. "
        r"Stop that process, or choose another directory\.",
        raised.value.message,
    )
    held.release()
    directory_lock.hold(tmp_path).release()


def test_in_use_error_reports_when_the_lock_was_acquired(tmp_path: Path) -> None:
    held = directory_lock.hold(tmp_path)
    os.utime(tmp_path / directory_lock.LOCK_FILE, (1_000_000, 1_000_000))
    with pytest.raises(DirectoryInUse) as raised:
        directory_lock.hold(tmp_path)
    assert raised.value.since_s == 1_000_000
    held.release()


def test_lock_is_released_when_its_process_is_killed(tmp_path: Path) -> None:
    code = HOLDER.format(tmp_path).replace("PosixPath", "__import__('pathlib').Path")
    other = subprocess.Popen(
        [sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    try:
        assert other.stdout is not None
        other.stdout.readline()
        with pytest.raises(DirectoryInUse) as raised:
            directory_lock.hold(tmp_path)
        assert raised.value.pid == other.pid
    finally:
        other.kill()
        other.communicate()
    directory_lock.hold(tmp_path).release()


def test_empty_lock_file_reports_an_unknown_pid(tmp_path: Path) -> None:
    held = directory_lock.hold(tmp_path)
    os.ftruncate(held.descriptor, 0)
    with pytest.raises(DirectoryInUse, match="in use by pid unknown"):
        directory_lock.hold(tmp_path)
    held.release()


def test_regular_file_is_rejected_as_a_data_directory(tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.write_text("mine\n")
    with pytest.raises(
        StartError, match=r"cannot use data directory .+ \(File exists\)\. Make it writable"
    ) as raised:
        directory_lock.hold(file)
    assert raised.value.status == PERMANENT_FAILURE
    assert file.read_text() == "mine\n"


def test_unwritable_lock_file_fails_without_leaking_a_descriptor(tmp_path: Path) -> None:
    (tmp_path / directory_lock.LOCK_FILE).symlink_to("/dev/full")
    before = open_files_under(Path("/dev/full"))
    with pytest.raises(
        StartError, match=r"cannot use data directory .+ \(.+\)\. .+, or choose another\."
    ):
        directory_lock.hold(tmp_path)
    assert open_files_under(Path("/dev/full")) == before
    assert open_files_under(tmp_path) == []


def test_directory_marked_as_clean_is_not_clean_after_it_is_locked_again(tmp_path: Path) -> None:
    assert not directory_lock.is_clean(tmp_path)
    held = directory_lock.hold(tmp_path)
    assert not directory_lock.is_clean(tmp_path)
    directory_lock.mark_clean(tmp_path)
    held.release()
    assert directory_lock.is_clean(tmp_path)
    directory_lock.hold(tmp_path).release()
    assert not directory_lock.is_clean(tmp_path)
