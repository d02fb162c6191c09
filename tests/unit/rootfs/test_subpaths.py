"""A subpath never resolves to a file outside of its volume."""

import os
from pathlib import Path

import pytest

from diegod.contracts.backend import BackendError
from diegod.rootfs.subpaths import open_beneath


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    for name in ("volume/a/b", "host/b", "volume-2/b"):
        (tmp_path / name).mkdir(parents=True)
    return tmp_path / "volume"


def resolved(root: Path, subpath: str, *, create: bool = False) -> Path:
    found = open_beneath(root, subpath, create=create)
    try:
        return Path(f"/proc/self/fd/{found}").readlink()
    finally:
        os.close(found)


@pytest.mark.parametrize("target", ["a", "a/b/..", "./a/", "{volume}/a"])
def test_a_link_inside_the_volume_is_followed(volume: Path, target: str) -> None:
    (volume / "link").symlink_to(target.format(volume=volume))
    assert resolved(volume, "link/b") == volume / "a/b"


@pytest.mark.parametrize("create", [False, True])
@pytest.mark.parametrize(
    "target", ["../host", "a/../../host", "{volume}/../host", "{volume}-2", "{volume.parent}/host"]
)
def test_a_link_out_of_the_volume_is_rejected(volume: Path, target: str, create: bool) -> None:
    (volume / "link").symlink_to(target.format(volume=volume))
    with pytest.raises(BackendError, match="outside"):
        resolved(volume, "link/new", create=create)
    assert not list(volume.parent.glob("*/new"))


def test_a_loop_a_fifo_and_a_missing_path_are_rejected(volume: Path) -> None:
    (volume / "loop").symlink_to("loop")
    os.mkfifo(volume / "fifo")
    for subpath in ("loop", "fifo", "fifo/below", "missing"):
        with pytest.raises(BackendError, match=subpath):
            resolved(volume, subpath)


def test_missing_directories_are_created(volume: Path) -> None:
    assert resolved(volume, "a/c/d", create=True) == volume / "a/c/d"
    assert (volume / "a/c/d").stat().st_mode & 0o777 == 0o755


def test_a_directory_that_becomes_a_link_during_the_lookup_is_not_followed(
    volume: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    real_open = os.open

    def swap_and_open(path: str, flags: int, *, dir_fd: int | None = None) -> int:
        if path == "b":
            (volume / "a").rename(volume / "moved")
            (volume / "a").symlink_to("../host")
        return real_open(path, flags, dir_fd=dir_fd)

    with monkeypatch.context() as patched:
        patched.setattr(os, "open", swap_and_open)
        found = resolved(volume, "a/b")
    assert found == volume / "moved/b"
