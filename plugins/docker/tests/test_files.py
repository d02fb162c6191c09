"""The archive of a container's directory is unpacked only inside its target."""

import io
import os
import tarfile
from tarfile import DIRTYPE, LNKTYPE, REGTYPE, SYMTYPE

import pytest
from diegod.contracts.backend import BackendError

from diegod_docker.files import _unpack


def archive_of(*entries):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as files:
        for name, kind, link in entries:
            member = tarfile.TarInfo(name)
            member.type, member.linkname, member.mode, member.uid = kind, link, 0o2770, 1234
            files.addfile(member)
    return archive


@pytest.fixture
def outside(tmp_path):
    (tmp_path / "outside").write_text("unchanged")
    before = (tmp_path / "outside").stat()
    yield tmp_path / "outside"
    assert (tmp_path / "outside").stat().st_ctime_ns == before.st_ctime_ns


@pytest.mark.parametrize(
    "entries",
    [
        [("../outside", REGTYPE, "")],
        [("{outside}", REGTYPE, "")],
        [("..", DIRTYPE, "")],
        [(".", SYMTYPE, "..")],
        [("a", DIRTYPE, ""), ("a/../../outside", REGTYPE, "")],
        [("a", SYMTYPE, ".."), ("a/outside", REGTYPE, "")],
        [("a", SYMTYPE, "../outside"), ("./a", REGTYPE, "")],
        [("a", LNKTYPE, "../outside")],
        [("a", SYMTYPE, ".."), ("b", LNKTYPE, "a/outside")],
    ],
)
def test_an_entry_that_leaves_the_directory_is_rejected(tmp_path, outside, entries):
    entries = [(name.format(outside=outside), *rest) for name, *rest in entries]
    with pytest.raises(BackendError, match="leaves its directory"):
        _unpack(archive_of(*entries), tmp_path / "copy")
    assert [*tmp_path.iterdir()] == [outside]


def test_owners_modes_and_links_are_retained(tmp_path, outside):
    files = [("./", DIRTYPE, ""), ("./f", REGTYPE, ""), ("./hard", LNKTYPE, "./f")]
    links = [("./soft", SYMTYPE, str(outside)), ("./again", LNKTYPE, "./soft")]
    _unpack(archive_of(*files, *links), copy := tmp_path / "copy")
    status = (copy / "hard").stat()
    assert (status.st_mode & 0o7777, status.st_nlink) == (0o2770, 2)
    assert status.st_uid == (os.geteuid() or 1234)
    assert (copy / "soft").readlink() == (copy / "again").readlink() == outside
