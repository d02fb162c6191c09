"""A process's file is read with no more permissions than the process has."""

import os
from pathlib import Path

import pytest

from diegod.cellruntime.process_backend.files import read_beginning
from diegod.cellruntime.process_backend.records import UserIds

ME = UserIds(os.getuid(), os.getgid(), [])
OTHER_USER = UserIds(os.getuid() + 1, os.getgid(), [])


def test_read_returns_at_most_the_requested_bytes(tmp_path: Path) -> None:
    (tmp_path / "result").write_bytes(b"abcdef")
    assert read_beginning(tmp_path / "result", 4, None) == b"abcd"
    assert read_beginning(tmp_path / "result", 40, ME) == b"abcdef"


@pytest.mark.parametrize("user", [None, ME])
def test_symlink_fifo_directory_and_missing_file_return_none(
    tmp_path: Path, user: UserIds | None
) -> None:
    (tmp_path / "secret").write_bytes(b"x")
    (tmp_path / "link").symlink_to(tmp_path / "secret")
    os.mkfifo(tmp_path / "fifo")
    for name in ("link", "fifo", ".", "none", "secret/below"):
        assert read_beginning(tmp_path / name, 10, user) is None, name


def test_links_do_not_expose_another_users_file(
    tmp_path: Path,
) -> None:
    (tmp_path / "hidden").mkdir()
    (tmp_path / "hidden/secret").write_bytes(b"x")
    (tmp_path / "way").symlink_to(tmp_path / "hidden")
    os.link(tmp_path / "hidden/secret", tmp_path / "hard")
    for name in ("hard", "way/secret"):
        assert read_beginning(tmp_path / name, 10, OTHER_USER) is None
        assert read_beginning(tmp_path / name, 10, ME) == b"x"


def test_file_replaced_between_check_and_open_is_checked_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path, fifo = tmp_path / "result", tmp_path / "fifo"
    path.write_bytes(b"x")
    os.mkfifo(fifo)
    opened = os.open
    monkeypatch.setattr(os, "open", lambda _, flags: opened(fifo, flags))
    assert read_beginning(path, 10, None) is None
