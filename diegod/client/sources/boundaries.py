"""Chooses where the archive of a source directory is cut into blobs.

Each candidate position has a strength that depends only on the bytes or the file next to it. The
archive is cut where the strength reaches a threshold, so an edit changes only the blobs that
contain it. The strength is a size divided by a hash between 0 and 1, which makes the threshold the
average size of a blob.
"""

import hashlib
import stat
from collections.abc import Iterable, Iterator, Sequence

from diegod.client.file_layers import LayerEntry, entry_content, entry_header, padding
from diegod.models.definitions.file_layers import BLOBS_MAX

_THRESHOLD_MIN = 32 << 10
#: A larger file is cut inside if it is text. Other files are usually replaced, not edited.
_LARGE_BYTES = 64 << 10
#: Binary files get fewer blobs, so that they leave enough for the code.
_BINARY_DISCOUNT = 16
#: A rolling hash is slow in Python. Instead, each byte is mapped to a bit, and a candidate position
#: follows each occurrence of a bit pattern.
_BITS = bytes((byte * 157 >> 3 ^ byte) & 1 for byte in range(256))
_ANCHOR = bytes((0, 1, 1, 0, 1, 0, 0, 0, 1, 1))
_SEGMENT_BYTES_MIN, _SEGMENT_BYTES_MAX = 256, 64 << 10


def cut_offsets(entries: Sequence[LayerEntry]) -> list[int]:
    """Return the ascending offsets in the archive at which a blob ends. Raises PackingError."""
    strengths: dict[int, float] = {}
    for offset, strength in _candidates(entries):
        if offset and strength >= max(_THRESHOLD_MIN, strengths.get(offset, 0)):
            strengths[offset] = strength
    threshold = _THRESHOLD_MIN
    while len(strengths) >= BLOBS_MAX:
        threshold += threshold // 2
        strengths = {at: strength for at, strength in strengths.items() if strength >= threshold}
    return sorted(strengths)


def _candidates(entries: Sequence[LayerEntry]) -> Iterator[tuple[int, float]]:
    start = 0
    for entry in entries:
        content_start = start + len(entry_header(entry))
        end = content_start + entry.size + len(padding(entry))
        name = entry.name.encode("utf-8", "surrogateescape")
        if not stat.S_ISREG(entry.mode) or entry.size < _LARGE_BYTES:
            # The size is rounded, so that an edit rarely moves the boundary.
            yield end, _strength(1 << (end - start).bit_length() - 1, name)
        elif b"\0" in next(entry_content(entry, 4096)):
            strength = _strength(entry.size // _BINARY_DISCOUNT, name)
            yield from ((start, strength), (end, strength))
        else:
            yield start, _strength(_LARGE_BYTES, name)
            for segment in _segments(entry_content(entry)):
                content_start += len(segment)
                yield content_start, _strength(len(segment), segment)
        start = end


def _segments(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the content up to its last candidate position."""
    data = b""
    for chunk in chunks:
        data += chunk
        bits, start = data.translate(_BITS), 0
        while True:
            found = bits.find(_ANCHOR, start + _SEGMENT_BYTES_MIN, start + _SEGMENT_BYTES_MAX)
            end = found + len(_ANCHOR) if found >= 0 else start + _SEGMENT_BYTES_MAX
            if end > len(data):
                break
            yield data[start:end]
            start = end
        data = data[start:]


def _strength(size: int, key: bytes) -> float:
    return size * 2**32 / (int.from_bytes(hashlib.sha256(key).digest()[:4]) + 1)
