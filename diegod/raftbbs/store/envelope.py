"""The envelope of every stored value: its format, its key label and an integrity check.

    plain       format (1 byte), label 0, CRC-32 of the location and the payload (4), payload

The location (`place` in the code) is the value's table and key. It is part of the checksum, so that
a misplaced value or a damaged key is detected. Label 0 means not encrypted; any other label
identifies the encryption key. Code that reads and writes rows never sees an envelope: the
transactions of `environment` add and remove it.
"""

import struct
import zlib
from typing import Protocol

FORMAT = 2
PLAIN = 0
_HEADER = struct.Struct(">BBI")


class EnvelopeError(ValueError):
    """A stored value is damaged, has an unsupported format, or needs an unavailable key."""


class Envelope(Protocol):
    """Wraps and unwraps stored values."""

    def wrap(self, place: bytes, payload: bytes) -> bytes:
        """Return the stored form of a payload."""

    def unwrap(self, place: bytes, stored: bytes) -> bytes:
        """Return the payload of a stored value. Raises EnvelopeError."""


class PlainEnvelope:
    """An envelope with a checksum and no encryption."""

    def wrap(self, place: bytes, payload: bytes) -> bytes:
        return _HEADER.pack(FORMAT, PLAIN, zlib.crc32(payload, zlib.crc32(place))) + payload

    def unwrap(self, place: bytes, stored: bytes) -> bytes:
        payload = stored[_HEADER.size :]
        if stored[: _HEADER.size] != _HEADER.pack(
            FORMAT, PLAIN, zlib.crc32(payload, zlib.crc32(place))
        ):
            raise EnvelopeError(describe_damage(place, stored))
        return payload


PLAIN_ENVELOPE = PlainEnvelope()


def describe_damage(place: bytes, stored: bytes) -> str:
    """Return an error message that explains why a stored value cannot be read."""
    table = place.split(b"\0", 1)[0].decode(errors="replace")
    if len(stored) < _HEADER.size:
        return f"a value in {table} is too short ({len(stored)} bytes): the store is damaged"
    if stored[0] != FORMAT:
        return (
            f"a value in {table} has format {stored[0]}, but this version reads format {FORMAT}: "
            "the store is damaged or was written by a later version of diegod"
        )
    if stored[1] != PLAIN:
        return f"a value in {table} is encrypted with key {stored[1]}, which is not available"
    return f"a value in {table} has a wrong checksum: the store is damaged"
