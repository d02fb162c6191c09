"""Lists the files that a git repository tracks, from the bytes of its index. Pure.

The format is described in gitformat-index(5). The shared part of a split index is not read.
"""

import struct
from collections.abc import Iterator

_HEADER = struct.Struct(">4sII")
_STAT_BYTES = 40
_MODE_OFFSET = 24
_EXTENDED = 0x4000
_COMPRESSED_VERSION = 4


def tracked_modes(index: bytes, hash_bytes: int = 20) -> dict[str, int]:
    """Return the mode of each tracked path. An index in an unknown format tracks nothing."""
    try:
        signature, version, count = _HEADER.unpack_from(index)
        if signature != b"DIRC" or version not in (2, 3, _COMPRESSED_VERSION):
            return {}
        return dict(_entries(index, version, count, hash_bytes))
    except (struct.error, ValueError, IndexError):
        return {}


def _entries(index: bytes, version: int, count: int, hash_bytes: int) -> Iterator[tuple[str, int]]:
    start, name = _HEADER.size, b""
    for _ in range(count):
        (mode,) = struct.unpack_from(">I", index, start + _MODE_OFFSET)
        position = start + _STAT_BYTES + hash_bytes
        (flags,) = struct.unpack_from(">H", index, position)
        position += 4 if flags & _EXTENDED else 2
        if version == _COMPRESSED_VERSION:  # a name replaces the end of the previous one
            removed, position = _number(index, position)
            end = index.index(b"\0", position)
            name, start = name[: max(0, len(name) - removed)] + index[position:end], end + 1
        else:
            end = index.index(b"\0", position)
            name, start = index[position:end], end + 8 - (end - start) % 8
        yield name.decode("utf-8", "surrogateescape"), mode


def _number(index: bytes, start: int) -> tuple[int, int]:
    """Return a variable-length integer, and the position after it."""
    value = -1
    for position in range(start, start + 4):
        value = (value + 1) << 7 | index[position] & 0x7F
        if index[position] < 0x80:
            return value, position + 1
    raise ValueError("the length of a name is too large")
