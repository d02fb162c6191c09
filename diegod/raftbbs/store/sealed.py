"""Encrypted envelopes for stored values.

    sealed      format (1 byte), key label (1), and the payload as `security.at_rest` encrypts it

The store's table of keys (`key_registry`) lists the valid labels, and an envelope accepts only
those. So a plain value in a fully encrypted store is rejected like a value from another store. The
cryptography is in `security.at_rest`, and re-encryption is in `rekeying`.
"""

from collections.abc import Mapping

from diegod.raftbbs.store.envelope import (
    FORMAT,
    PLAIN,
    PLAIN_ENVELOPE,
    EnvelopeError,
    describe_damage,
)
from diegod.security.at_rest import MasterKey, NotOpened, Opener, Sealer


class SealedEnvelope:
    """Encrypts with the active key, and decrypts with the key that a value's label selects.

    Label 0 means that the value is not encrypted.
    """

    def __init__(self, active: int, keys: Mapping[int, MasterKey], *, opens_plain: bool) -> None:
        self._header = bytes([FORMAT, active])
        self._active = active
        self._sealer = None if active == PLAIN else Sealer(keys[active])
        self._openers = {label: Opener(key) for label, key in keys.items()}
        self._opens_plain = opens_plain

    def wrap(self, place: bytes, payload: bytes) -> bytes:
        if self._sealer is None:
            return PLAIN_ENVELOPE.wrap(place, payload)
        return self._header + self._sealer.seal(place, payload)

    def unwrap(self, place: bytes, stored: bytes) -> bytes:
        label = stored[1] if len(stored) > 1 and stored[0] == FORMAT else PLAIN
        if label == PLAIN:
            payload = PLAIN_ENVELOPE.unwrap(place, stored)
            if not self._opens_plain:
                raise EnvelopeError(_damage_message(place, "is not encrypted, but all others are"))
            return payload
        opener = self._openers.get(label)
        if opener is None:
            raise EnvelopeError(describe_damage(place, stored))
        try:
            return opener.open(place, stored[2:])
        except NotOpened:
            raise EnvelopeError(
                _damage_message(place, "failed the integrity check during decryption")
            ) from None

    def of_active_key_only(self) -> "SealedEnvelope":
        """Return a copy that decrypts only with the active key, for use after re-encryption."""
        narrowed = object.__new__(SealedEnvelope)
        narrowed._header, narrowed._active = self._header, self._active
        # Share the sealer and its nonce counter, because both envelopes may be in use for a while.
        narrowed._sealer = self._sealer
        narrowed._openers = {
            label: opener for label, opener in self._openers.items() if label == self._active
        }
        narrowed._opens_plain = self._active == PLAIN
        return narrowed


def _damage_message(place: bytes, problem: str) -> str:
    table = place.split(b"\0", 1)[0].decode(errors="replace")
    return f"a value in {table} {problem}: the store is damaged"
