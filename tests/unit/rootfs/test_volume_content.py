"""An empty volume gets the image's files, and a volume with files is never changed."""

from pathlib import Path

import pytest

from diegod.contracts.backend import Mount
from diegod.rootfs.volume_content import fill_mounts
from diegod.rootfs.volume_owner import chown_empty_mounts


@pytest.fixture
def root(tmp_path: Path) -> Path:
    (tmp_path / "root/data").mkdir(parents=True)
    (tmp_path / "root/data/image").write_text("image")
    return tmp_path / "root"


def names(directory: Path) -> list[str]:
    return sorted(each.name for each in directory.iterdir())


def test_only_an_empty_volume_is_filled_and_it_stays_the_same_directory(
    root: Path, tmp_path: Path
) -> None:
    empty, used = tmp_path / "empty", tmp_path / "used"
    empty.mkdir()
    (used / "own").mkdir(parents=True)
    inode = empty.stat().st_ino
    fill_mounts(root, [Mount("/data", each, fill_if_empty=True) for each in (empty, used)])
    assert (names(empty), names(used)) == (["image"], ["own"])
    assert empty.stat().st_ino == inode
    assert names(tmp_path) == ["empty", "root", "used"]


def test_an_interrupted_fill_is_completed(root: Path, tmp_path: Path) -> None:
    (tmp_path / "data/moved").mkdir(parents=True)
    (tmp_path / "data.fill/left").mkdir(parents=True)
    fill_mounts(root, [Mount("/data", tmp_path / "data", fill_if_empty=True)])
    assert names(tmp_path / "data") == ["left", "moved"]


def test_a_subpath_does_not_prevent_the_copy_for_another_mount(root: Path, tmp_path: Path) -> None:
    volume = tmp_path / "volume"
    part = Mount("/part", volume, is_new=True, subpath="image")
    fill_mounts(root, [part, Mount("/data", volume, is_new=True)])
    assert names(volume) == ["image"]


@pytest.mark.root
@pytest.mark.parametrize(
    ("user", "owner"), [("web", (33, 34)), ("web:media", (33, 44)), ("9", (9, 0)), ("", (0, 0))]
)
def test_the_owner_of_an_empty_volume_is_looked_up_in_the_image(root, tmp_path, user, owner):
    (root / "etc").mkdir()
    (root / "etc/passwd").write_text("web:x:33:34::/www:\n")
    (root / "etc/group").write_text("media:x:44:\n")
    own, other = tmp_path / "own", tmp_path / "other"
    mounts = [Mount("/a", own, is_new=True, chown_if_empty=True), Mount("/b", other, is_new=True)]
    fill_mounts(root, mounts)
    chown_empty_mounts(root, mounts, user)
    assert (own.stat().st_uid, own.stat().st_gid) == owner
    assert other.stat().st_uid == 0
