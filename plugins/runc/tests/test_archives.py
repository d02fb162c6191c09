"""Tar files as root file systems."""

import tarfile
from pathlib import Path

import pytest
from diegod.contracts.backend import BackendError
from diegod.oci.archives import unpack_all


def pack(archive: Path, text: str) -> Path:
    tree = archive.with_suffix(".tree")
    tree.mkdir(exist_ok=True)
    (tree / "greeting").write_text(text)
    (tree / "greeting").chmod(0o4755)
    with tarfile.open(archive, "w:gz") as packed:
        packed.add(tree, ".")
    return archive


def test_archive_is_unpacked_again_only_after_a_change(tmp_path: Path) -> None:
    archive, directory = pack(tmp_path / "app.tar.gz", "hello"), tmp_path / "unpacked"
    given = {"app": archive, "plain": tmp_path}
    first = unpack_all(given, directory)
    assert first["plain"] == tmp_path
    assert (first["app"] / "greeting").read_text() == "hello"
    assert (first["app"] / "greeting").stat().st_mode & 0o7777 == 0o4755
    assert unpack_all(given, directory) == first
    pack(archive, "hello again")
    second = unpack_all(given, directory)
    assert (second["app"] / "greeting").read_text() == "hello again"
    assert [each.name for each in directory.iterdir()] == [second["app"].name]


def test_error_names_an_invalid_archive(tmp_path: Path) -> None:
    (tmp_path / "app.tar").write_text("no archive at all")
    with pytest.raises(BackendError, match=r"cannot unpack preloaded:app from .*app\.tar"):
        unpack_all({"app": tmp_path / "app.tar"}, tmp_path / "unpacked")
