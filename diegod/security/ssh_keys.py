"""Inspects private SSH keys."""

import base64

#: An OpenSSH key starts with its format and the name of its cipher.
_NO_CIPHER = base64.b64encode(b"openssh-key-v1\0\0\0\0\4none\0").decode()


def has_passphrase(private_key: str) -> bool:
    if "BEGIN OPENSSH PRIVATE KEY" in private_key:
        return _NO_CIPHER not in private_key
    return "4,ENCRYPTED" in private_key or "BEGIN ENCRYPTED" in private_key
