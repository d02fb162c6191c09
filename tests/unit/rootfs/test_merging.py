"""The files of an instance are merged into a volume completely, or not at all."""

import pytest

from diegod.rootfs.merging import has_changes, merge_into_volume
from tests.unit.client.sources.trees import write_files


def files_of(directory) -> dict[str, str]:
    files = (each for each in directory.rglob("*") if each.is_file())
    return {str(each.relative_to(directory)): each.read_text() for each in files}


@pytest.mark.parametrize("present", [None, {}, {"a/same": "1", "a/own": "3"}])
def test_new_files_are_added(tmp_path, present):
    copy, volume, files = tmp_path / "copy", tmp_path / "data", {"a/same": "1", "a/b/new": "2"}
    write_files(copy, files)
    if present is not None:
        volume.mkdir()
        write_files(volume, present)
    assert merge_into_volume(copy, volume)
    assert files_of(volume) == files | (present or {})


@pytest.mark.parametrize("present", [{"db": "9"}, {"db/inner": "1"}])
def test_one_conflict_leaves_both_directories_unchanged(tmp_path, present):
    copy, volume, files = tmp_path / "copy", tmp_path / "data", {"a": "", "db": "1", "db-wal": "2"}
    write_files(copy, files)
    write_files(volume, present)
    assert not merge_into_volume(copy, volume)
    assert (files_of(copy), files_of(volume)) == (files, present)


def test_a_link_in_the_volume_is_not_followed(tmp_path):
    write_files(tmp_path, {"copy/a/file": "1", "data/other": "", "outside/own": ""})
    (tmp_path / "data/a").symlink_to(tmp_path / "outside")
    assert not merge_into_volume(tmp_path / "copy", tmp_path / "data")
    assert files_of(tmp_path / "outside") == {"own": ""}


def test_the_files_of_the_image_are_no_change(tmp_path):
    write_files(tmp_path, {"copy/a": "1", "image/srv/a": "1"})
    assert not has_changes(tmp_path / "copy", tmp_path / "image", "/srv")
    assert has_changes(tmp_path / "copy", tmp_path / "image", "/absent")
    write_files(tmp_path, {"copy/a": "2"})
    assert has_changes(tmp_path / "copy", tmp_path / "image", "/srv")
