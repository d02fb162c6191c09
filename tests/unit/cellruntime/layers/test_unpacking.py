"""A layer unpacks to the files that were packed, and an invalid one stays inside its directory."""

import io
import os
import stat
import tarfile
from pathlib import Path

import pytest

from diegod.cellruntime.images.manifest import InvalidImageError
from diegod.cellruntime.layers.unpacking import ForeignLayerError, unpack_layer
from diegod.client.file_layers import pack_layer, scan_directory
from diegod.models.definitions.file_layers import header


def blob_of(directory: Path, blob: Path) -> list[Path]:
    layer = pack_layer(scan_directory(directory).entries, "shop")
    blob.write_bytes(b"".join(list(layer.image.parts.values())[-1]()))
    return [blob]


def test_names_modes_and_links_survive(tmp_path: Path) -> None:
    source, target = tmp_path / "source", tmp_path / "target"
    (source / "empty").mkdir(parents=True, mode=0o750)
    contents = {"x" * 200: b"", "данные": os.urandom(1_100_000), os.fsdecode(b"\xff\n"): b"\0"}
    for name, content in contents.items():
        (source / name).write_bytes(content)
        (source / name).chmod(0o751)
    (source / "link").symlink_to("/" + "long/" * 40)
    unpack_layer(blob_of(source, tmp_path / "blob"), "shop", target)
    assert {name: (target / name).read_bytes() for name in contents} == contents
    assert os.readlink(target / "link") == os.readlink(source / "link")
    for name in (*contents, "empty"):
        assert (target / name).stat().st_mode == (source / name).stat().st_mode


def test_a_layer_of_another_domain_is_not_unpacked(tmp_path: Path) -> None:
    (tmp_path / "source").mkdir()
    with pytest.raises(ForeignLayerError):
        unpack_layer(blob_of(tmp_path / "source", tmp_path / "blob"), "sho", tmp_path / "target")
    assert not (tmp_path / "target").exists()


@pytest.mark.parametrize(
    "members",
    [
        [("../outside/new", tarfile.REGTYPE, "")],
        [("{outside}/new", tarfile.REGTYPE, "")],
        [("link", tarfile.SYMTYPE, "../outside"), ("link/new", tarfile.REGTYPE, "")],
        [("link", tarfile.SYMTYPE, "../outside/file"), ("link", tarfile.REGTYPE, "")],
        [("link", tarfile.SYMTYPE, "../outside"), ("link", tarfile.DIRTYPE, "")],
        [("hard", tarfile.LNKTYPE, "../outside/file")],
        [("pipe", tarfile.FIFOTYPE, "")],
        [("x" * 2_000_000, tarfile.REGTYPE, "")],
    ],
    ids=["parent", "absolute", "via link", "over link", "as directory", "hard", "pipe", "long"],
)
def test_an_invalid_entry_is_rejected(
    tmp_path: Path, members: list[tuple[str, bytes, str]]
) -> None:
    outside, archive = tmp_path / "outside", io.BytesIO()
    outside.mkdir(mode=0o700)
    (outside / "file").write_text("intact")
    with tarfile.open(fileobj=archive, mode="w", format=tarfile.GNU_FORMAT) as tar:
        for name, kind, link in [(".", tarfile.DIRTYPE, ""), *members]:
            member = tarfile.TarInfo(name.format(outside=outside))
            member.type, member.linkname = kind, link
            tar.addfile(member)
    (tmp_path / "blob").write_bytes(header("shop") + archive.getvalue())
    with pytest.raises(InvalidImageError):
        unpack_layer([tmp_path / "blob"], "shop", tmp_path / "target")
    assert [each.read_text() for each in outside.iterdir()] == ["intact"]
    assert stat.S_IMODE(outside.stat().st_mode) == 0o700
