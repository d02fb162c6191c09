"""An empty volume gets the image's files, and a volume with files is never changed."""

from pathlib import Path

import pytest

from diegod.contracts.backend import Mount
from diegod.rootfs.image_volumes import fill_image_volumes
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


@pytest.mark.parametrize("subpath", ["", "part"])
def test_a_nested_image_volume_is_filled_only_if_it_is_missing_or_empty(root, tmp_path, subpath):
    inner, mounted = ["missing", "empty", "used", "link", "file"], tmp_path / "volume" / subpath
    for name in inner:
        (root / "data" / name / "image").mkdir(parents=True)
    for directory in (mounted / "empty", mounted / "used/own", tmp_path / "outside"):
        directory.mkdir(parents=True)
    (mounted / "link").symlink_to(tmp_path / "outside")
    (mounted / "file").touch()
    mount = Mount("/data", tmp_path / "volume", subpath=subpath, image_volumes=inner)
    fill_image_volumes(root, [mount], "")
    assert [names(mounted / name) for name in inner[:4]] == [["image"], ["image"], ["own"], []]
    assert names(tmp_path) == ["outside", "root", "volume"]
