"""A container's log file: its byte counts stay correct whenever the writer is killed."""

import os
from pathlib import Path

from diegod.contracts.log_format import parse

from diegod_docker.frames import STDERR, STDOUT
from diegod_docker.log_file import LogFile

_AT = "2026-01-01T00:00:00.000000000+00:00"


def _open(directory: Path) -> LogFile:
    return LogFile(directory / "container.log", directory / "log.json")


def _read_output(path: Path) -> bytes:
    return b"".join(record.data for record in parse(path.read_bytes()))


def test_partial_record_is_removed_and_bytes_are_recounted(tmp_path: Path) -> None:
    log = _open(tmp_path)
    log.write(STDOUT, b"one\ntwo", _AT)
    log.write(STDERR, b"no\n", _AT)
    with (tmp_path / "container.log").open("ab") as file:
        file.write(f"{_AT} stdout F hal".encode())
    assert _open(tmp_path).written == {STDOUT: 7, STDERR: 3}
    assert _read_output(tmp_path / "container.log") == b"one\ntwono\n"


def test_timestamps_never_decrease(tmp_path: Path) -> None:
    _open(tmp_path).write(STDOUT, b"a\n", _AT)
    _open(tmp_path).write(STDOUT, b"b\n", _AT.replace("2026", "2025"))
    records = [*parse((tmp_path / "container.log").read_bytes())]
    assert [record.at for record in records] == [_AT, _AT]


def test_reopen_rotates_the_log_only_if_it_has_a_second_hard_link(tmp_path: Path) -> None:
    path = tmp_path / "container.log"
    log = _open(tmp_path)
    log.write(STDOUT, b"old\n", _AT)
    log.reopen()
    assert path.read_bytes()
    os.link(path, tmp_path / "1")
    log.reopen()
    log.write(STDOUT, b"new\n", _AT)
    assert (_read_output(tmp_path / "1"), _read_output(path)) == (b"old\n", b"new\n")
    assert _open(tmp_path).written[STDOUT] == 8


def test_byte_counts_are_correct_if_the_agent_is_killed_during_log_rotation(tmp_path: Path) -> None:
    path = tmp_path / "container.log"
    log = _open(tmp_path)
    log.write(STDOUT, b"old\n", _AT)
    os.link(path, tmp_path / "1")
    log.reopen()
    os.link(tmp_path / "1", tmp_path / "old")
    (tmp_path / "old").replace(path)  # as if it had not been renamed
    next_agent = _open(tmp_path)
    assert next_agent.written[STDOUT] == 4
    next_agent.write(STDOUT, b"more\n", _AT)
    next_agent.save()
    assert _open(tmp_path).written[STDOUT] == 9
