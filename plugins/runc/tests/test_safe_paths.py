"""Symbolic links cannot escape from a root file system."""

import os
from pathlib import Path

import pytest
from diegod.oci.safe_paths import read_text, replace_text


@pytest.fixture
def root(tmp_path: Path) -> Path:
    (tmp_path / "secret").write_text("the host's")
    directory = tmp_path / "root"
    (directory / "etc").mkdir(parents=True)
    (directory / "etc/passwd").write_text("the container's")
    return directory


def test_regular_file_is_read(root: Path) -> None:
    assert read_text(root, "etc/passwd") == read_text(root, "/etc/passwd") == "the container's"


def test_symlink_as_the_last_component_is_not_followed(root: Path) -> None:
    (root / "etc/link").symlink_to(root.parent / "secret")
    assert read_text(root, "etc/link") == ""
    with pytest.raises(OSError, match="symbolic link"):
        replace_text(root, "etc/link", "overwritten")
    assert (root.parent / "secret").read_text() == "the host's"


def test_symlink_in_a_parent_directory_is_not_followed(root: Path) -> None:
    (root / "out").symlink_to("..")
    assert read_text(root, "out/secret") == ""
    with pytest.raises(OSError, match=r"Not a directory|symbolic link"):
        replace_text(root, "out/secret", "overwritten")


def test_directory_fifo_and_missing_file_read_as_empty(root: Path) -> None:
    os.mkfifo(root / "etc/fifo")
    assert [read_text(root, name) for name in ("etc", "etc/fifo", "etc/none", "no/file")] == [
        ""
    ] * 4


def test_replace_text_overwrites_only_existing_files(root: Path) -> None:
    replace_text(root, "etc/passwd", "x")
    assert (root / "etc/passwd").read_text() == "x"
    with pytest.raises(FileNotFoundError):
        replace_text(root, "etc/new", "x")
