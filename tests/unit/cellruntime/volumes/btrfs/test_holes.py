"""The conversion of zeros in a send stream. `test_faithful_copies.py` uses real streams."""

import struct
from itertools import pairwise

from hypothesis import given
from hypothesis import strategies as st

from diegod.cellruntime.volumes.btrfs.holes import HoleRestorer

HEADER = b"btrfs-stream\0\1\0\0\0"
WRITE, END, FALLOCATE = 15, 21, 23


def command(kind, **attributes):
    numbers = {"path": 15, "offset": 18, "data": 19}
    body = b"".join(struct.pack("<HH", numbers[k], len(v)) + v for k, v in attributes.items())
    return struct.pack("<IHI", len(body), kind, 0) + body


def write(offset, data, path=b"f"):
    return command(WRITE, path=path, offset=struct.pack("<Q", offset), data=data)


def converted(stream, cuts=()):
    restorer, bounds = HoleRestorer(), [0, *sorted(cuts), len(stream)]
    parts = [restorer.convert(stream[a:b]) for a, b in pairwise(bounds)]
    return b"".join(parts) + restorer.finish()


def kinds(stream):
    at = len(HEADER)
    while at < len(stream):
        length, kind, _ = struct.unpack_from("<IHI", stream, at)
        at += 10 + length
        yield kind


@given(st.lists(st.integers(0, 21_000), max_size=6))
def test_adjacent_zeros_become_one_hole_wherever_the_stream_is_split(cuts):
    zeros = bytes(4096)
    writes = [write(0, b"x" * 4096), write(4096, zeros), write(8192, zeros), write(0, zeros, b"g")]
    stream = HEADER + b"".join(writes) + write(4096, bytes(10), b"g") + command(END)
    result = converted(stream, cuts)
    assert list(kinds(result)) == [WRITE, *[FALLOCATE] * 4, WRITE, END]
    assert result == converted(stream)


@given(
    st.sampled_from([b"", HEADER, HEADER + struct.pack("<IH", 9, WRITE)]), st.binary(), st.data()
)
def test_any_other_input_passes_unchanged(start, rest, data):
    cuts = data.draw(st.lists(st.integers(0, len(start + rest)), max_size=3))
    assert converted(start + rest, cuts) == start + rest
