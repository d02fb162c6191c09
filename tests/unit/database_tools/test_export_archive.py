"""The archive of `db export` returns each dump intact, or fails."""

import gzip
from contextlib import suppress
from random import Random

import pytest

from diegod.database_tools import export_archive
from diegod.database_tools.dump_packing import detect_packing
from diegod.database_tools.export_archive import (
    ARCHIVE_END,
    DumpPacker,
    manifest_member,
    read_upload,
)
from diegod.database_tools.system import DatabaseToolError

PART_BYTES = 600
DUMPS = {"app": b"a" * 700, "..": b"", "a/ë" * 30: b"b" * 2 * PART_BYTES, "last": b"c"}


@pytest.fixture(autouse=True)
def small_parts(monkeypatch):
    monkeypatch.setattr(export_archive, "PART_BYTES", PART_BYTES)


def chunks(data, size):
    return (data[at : at + size] for at in range(0, len(data), size))


def packed(size=1000):
    pieces = [manifest_member([*DUMPS], 0)]
    for name, dump in DUMPS.items():
        packer = DumpPacker(name, 0)
        pieces += [*map(packer.add, chunks(dump, size)), packer.flush()]
    return b"".join(pieces) + ARCHIVE_END


def unpacked(data, only=""):
    upload = read_upload(chunks(data, 100), detect_packing, only)
    return dict(zip(upload.names, map(b"".join, upload.dumps), strict=True))


@pytest.mark.parametrize("size", [1, PART_BYTES, 5000])
def test_each_dump_is_returned(size):
    assert unpacked(packed(size)) == unpacked(gzip.compress(packed(size))) == DUMPS


def test_only_selects_the_dump_for_the_main_database():
    for name, dump in DUMPS.items():
        assert unpacked(packed(), name) == {"app": dump}
    with pytest.raises(DatabaseToolError, match="It has: app"):
        unpacked(packed(), "other")


def test_a_truncated_archive_is_rejected():
    archive = packed()
    for size in range(64, archive.rindex(b"c") + 1, 64):
        with pytest.raises(DatabaseToolError):
            unpacked(archive[:size])


@pytest.mark.parametrize("names", [[], ["b"], ["app", "app"], ["app", ""], ["app", 1], None, "app"])
def test_an_invalid_manifest_is_rejected(names):
    with pytest.raises(DatabaseToolError, match="damaged"):
        unpacked(manifest_member(names, 0) + ARCHIVE_END)


def test_random_damage_causes_no_other_exception():
    for seed in range(200):
        random, archive = Random(seed), packed()
        at = random.randrange(len(archive))
        with suppress(DatabaseToolError):
            unpacked(archive[:at] + random.randbytes(3) + archive[at + random.randrange(6) :])
