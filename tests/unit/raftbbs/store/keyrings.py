"""Encryption keys for tests, derived from their names."""

import hashlib

from diegod.security.at_rest import Keyring, MasterKey


def ring(active: str, *others: str) -> Keyring:
    """Return a keyring with these keys. An empty `active` disables encryption."""
    names = [name for name in (active, *others) if name]
    return Keyring(active, {name: key(name) for name in names})


def key(name: str, secret_of: str = "") -> MasterKey:
    """Return the key with this name. Its bytes are derived from `secret_of`, if that is given."""
    return MasterKey(name, hashlib.sha256((secret_of or name).encode()).digest())
