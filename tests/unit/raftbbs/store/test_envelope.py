"""The envelope of every stored value."""

import pytest

from diegod.raftbbs.store.envelope import PLAIN_ENVELOPE, EnvelopeError

PLACE = b"task\x00key"
wrap, unwrap = PLAIN_ENVELOPE.wrap, PLAIN_ENVELOPE.unwrap


@pytest.mark.parametrize("payload", [b"", b"x", b"\x00" * 1000])
def test_unwrap_returns_the_wrapped_payload(payload: bytes) -> None:
    stored = wrap(PLACE, payload)
    assert stored[:2] == b"\x02\x00"
    assert unwrap(PLACE, stored) == payload


@pytest.mark.parametrize(
    ("stored", "pattern"),
    [
        (b"", r"a value in task is too short \(0 bytes\): the store is damaged"),
        (b"\x02\x00xxx", r"is too short \(5 bytes\): the store is damaged"),
        (b"\x00\x00xxxxx", "has format 0, but this version reads format 2"),
        (b"\x03\x00xxxxx", "was written by a later version"),
        (b"\x02\x07xxxxx", "encrypted with key 7, which is not available"),
        (b"\x02\x00xxxxx", "has a wrong checksum: the store is damaged"),
    ],
)
def test_invalid_envelope_is_rejected_with_the_reason(stored: bytes, pattern: str) -> None:
    with pytest.raises(EnvelopeError, match=pattern):
        unwrap(PLACE, stored)


def test_every_flipped_bit_is_detected() -> None:
    stored = wrap(PLACE, b"a payload")
    for bit in range(8 * len(stored)):
        flipped = bytearray(stored)
        flipped[bit // 8] ^= 1 << bit % 8
        with pytest.raises(EnvelopeError):
            unwrap(PLACE, bytes(flipped))


@pytest.mark.parametrize("elsewhere", [b"task\x00kez", b"tasl\x00key", b"task\x00"])
def test_value_copied_to_another_table_or_key_is_rejected(elsewhere: bytes) -> None:
    with pytest.raises(EnvelopeError, match="wrong checksum"):
        unwrap(elsewhere, wrap(PLACE, b"a payload"))
