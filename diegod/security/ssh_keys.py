"""Generates and inspects SSH keys."""

import base64

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
)

#: An OpenSSH key starts with its format and the name of its cipher.
_NO_CIPHER = base64.b64encode(b"openssh-key-v1\0\0\0\0\4none\0").decode()


def has_passphrase(private_key: str) -> bool:
    if "BEGIN OPENSSH PRIVATE KEY" in private_key:
        return _NO_CIPHER not in private_key
    return "4,ENCRYPTED" in private_key or "BEGIN ENCRYPTED" in private_key


def new_key_pair() -> tuple[str, str]:
    """Return a private and a public key, in the formats of OpenSSH."""
    key = Ed25519PrivateKey.generate()
    private = key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption())
    public = key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH)
    return private.decode(), public.decode()
