"""Container records persist, are private, and identify a process by pid and start time."""

import os
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from diegod.cellruntime.process_backend.records import (
    ContainerFiles,
    Launch,
    ProcessRecord,
    UserIds,
    container_files,
    handles,
)

LAUNCH = Launch(["/bin/sh", "-c", "ünï"], {"A": "b\nc"}, "/tmp", "/log", UserIds(1, 2, [2, 3]))


@pytest.fixture
def files(tmp_path: Path) -> ContainerFiles:
    return ContainerFiles(tmp_path)


@pytest.fixture
def child() -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(["sleep", "60"]) as process:
        yield process
        process.kill()


@pytest.mark.parametrize("launch", [LAUNCH, replace(LAUNCH, user=None)])
def test_records_round_trip(files: ContainerFiles, launch: Launch) -> None:
    files.write_launch(launch)
    files.write_process(ProcessRecord(7, "123", "boot"))
    files.write_exit(137)
    again = ContainerFiles(files.container)
    assert again.launch == launch
    assert again.process == ProcessRecord(7, "123", "boot")
    assert again.exit_status == 137


def test_missing_records_read_as_none_and_can_be_removed(files: ContainerFiles) -> None:
    assert (files.launch, files.process, files.exit_status) == (None, None, None)
    files.forbid_start()
    files.forget_process()
    files.remove()


def test_launch_record_is_readable_only_by_its_owner(files: ContainerFiles) -> None:
    files.write_launch(LAUNCH)
    directory = files.container / "exec"
    assert directory.stat().st_mode & 0o777 == 0o700
    assert [entry.name for entry in directory.iterdir()] == ["launch.json"]
    assert (directory / "launch.json").stat().st_mode & 0o777 == 0o600


def test_remove_leaves_the_log(files: ContainerFiles) -> None:
    files.write_launch(LAUNCH)
    (files.container / "work").mkdir()
    (files.container / "work/data").write_text("x")
    (files.container / "container.log").write_text("y")
    files.remove()
    assert [entry.name for entry in files.container.iterdir()] == ["container.log"]


def test_process_record_matches_until_the_process_exits(child: subprocess.Popen[bytes]) -> None:
    record = ProcessRecord.of(child.pid)
    assert record.runs()
    assert not record.pid_was_reused()
    child.kill()
    child.wait()
    assert not record.runs()
    assert not record.pid_was_reused()  # the pid is unused


def test_different_start_time_or_boot_id_means_another_process(
    child: subprocess.Popen[bytes],
) -> None:
    record = ProcessRecord.of(child.pid)
    for other in (replace(record, started="1"), replace(record, boot_id="another")):
        assert not other.runs()
        assert other.pid_was_reused()


def test_record_without_a_start_time_is_not_running() -> None:
    """The process exited before its start time could be read."""
    with subprocess.Popen(["true"]) as gone:
        gone.wait()
    record = ProcessRecord.of(gone.pid)
    assert record.started == ""
    assert not record.runs()


def test_handles_include_links_to_deleted_directories(tmp_path: Path) -> None:
    assert handles(tmp_path) == []
    (tmp_path / "containers").mkdir()
    for name in ("t-b-1", "t-a-1"):
        os.symlink(tmp_path / "gone" / name, tmp_path / "containers" / name)
    assert handles(tmp_path) == ["t-a-1", "t-b-1"]
    assert container_files(tmp_path, "t-a-1").process is None
