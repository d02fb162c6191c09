"""Encryption at rest: reads keys from files, and encrypts and decrypts single values.

A master key (32 bytes, in its own file) never encrypts data directly. Each time a store is opened,
it generates a random salt, derives a data key from the master key and the salt with HKDF, and
numbers the values that it encrypts. That number is the AES-256-GCM nonce. So a pair of data key and
nonce is never reused, even if data is lost in a crash, a store is copied, or two processes open it
at once. An encrypted value consists of

    salt (16 bytes), number (8), ciphertext and tag (16 more than the payload)

and GCM's associated data binds it to its location. `raftbbs.store` names the locations, and records
which keys a store needs.
"""

import base64
import binascii
import os
import re
import shlex
import stat
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from types import MappingProxyType

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from diegod.security.errors import SecurityError
from diegod.world.text_files import TextError, decoded

KEY_BYTES = 32
SALT_BYTES = 16
_NUMBER_BYTES = 8
_TAG_BYTES = 16
OVERHEAD_BYTES = SALT_BYTES + _NUMBER_BYTES + _TAG_BYTES

_NONCE_PREFIX = bytes(12 - _NUMBER_BYTES)
_DATA_KEY = b"diegod at rest: data key"
_CHECK = b"diegod at rest: check value"
_CHECK_BYTES = 16
_DATA_KEYS_MAX = 1024  # the size of the cache of derived keys; each opening of a store adds one
_FILE_BYTES_MAX = 4096
_HEX = re.compile(rb"[0-9a-fA-F]{64}")
#: `set -C` prevents overwriting a file, because the user may run this on their only key.
_CREATE_KEY_COMMAND = "(umask 077; set -C; head -c 32 /dev/urandom | base64 > FILE)"
_RESTORE_HINT = (
    "Restore the file from your copy: without this key, the data that it encrypted is lost. Create "
    f"a new key only if this one was never used: {_CREATE_KEY_COMMAND}"
)


class NotOpened(Exception):  # noqa: N818  # named for the condition
    """A value cannot be decrypted with its key, because it was modified or moved."""


class KeysUnusable(SecurityError):  # noqa: N818  # named for the condition
    """Some key files cannot be used. The message has one line for each problem."""

    def __init__(self, problems: list[str]) -> None:
        super().__init__("\n".join(problems))
        self.problems = tuple(problems)


@dataclass(frozen=True)
class MasterKey:
    """A key and its name in the settings."""

    name: str
    secret: bytes = field(repr=False)

    @property
    def check(self) -> str:
        """A check value that identifies the key without revealing anything about it."""
        return _derived(self.secret, None, _CHECK, _CHECK_BYTES).hex()


@dataclass(frozen=True)
class Keyring:
    """The available keys, and the name of the one that encrypts (empty for no encryption)."""

    active: str = ""
    keys: Mapping[str, MasterKey] = field(default_factory=lambda: MappingProxyType({}))


NO_KEYS = Keyring()


def new_key() -> bytes:
    return os.urandom(KEY_BYTES)


def load_keyring(active: str, files: Mapping[str, Path]) -> Keyring:
    """Load the keys in these files. Raise KeysUnusable with all problems at once."""
    keys: dict[str, MasterKey] = {}
    problems: list[str] = []
    for name, path in files.items():
        try:
            keys[name] = MasterKey(name, read_key(path))
        except SecurityError as error:
            problems.append(f'the encryption key "{name}": {error.message}')
    names: dict[bytes, str] = {}
    for name, key in keys.items():
        if (other := names.setdefault(key.secret, name)) != name:
            problems.append(
                f'the encryption keys "{other}" and "{name}" are identical. '
                f"Create a different key for each name, in its own file: {_CREATE_KEY_COMMAND}"
            )
    if active and active not in files:
        problems.append(f'the encryption key "{active}" is active, but no file is set for it.')
    if problems:
        raise KeysUnusable(problems)
    return Keyring(active, MappingProxyType(keys))


def read_key(path: Path) -> bytes:
    """Read a key of 64 hex digits, or 32 bytes in base64. Reject a file that others can read."""
    try:
        with path.open("rb") as file:
            mode = os.fstat(file.fileno()).st_mode
            text = decoded(file.read(_FILE_BYTES_MAX)).strip().encode()
    except TextError as error:
        raise SecurityError(
            f"{path} does not contain a key: {error.message}. {_RESTORE_HINT}"
        ) from None
    except OSError as error:
        why = (error.strerror or str(error)).lower()
        raise SecurityError(f"{path} cannot be read ({why}). {_RESTORE_HINT}") from None
    if stat.S_IMODE(mode) & 0o027:
        raise SecurityError(
            f"{path} has mode {stat.S_IMODE(mode):04o}: other users can access it, or its "
            f"group can write to it. Run: chmod 600 {shlex.quote(str(path))}"
        )
    secret = _decode_key(text)
    if len(secret) != KEY_BYTES:
        raise SecurityError(
            f"{path} does not contain 32 bytes in base64 or 64 hex digits. {_RESTORE_HINT}"
        )
    return secret


class Sealer:
    """Encrypts values with one master key, for one opening of a store. Thread-safe."""

    def __init__(self, key: MasterKey) -> None:
        self._salt = os.urandom(SALT_BYTES)
        self._cipher = _cipher(key, self._salt)
        self._numbers = count(1)  # `next` on it is atomic

    def seal(self, place: bytes, payload: bytes) -> bytes:
        number = next(self._numbers).to_bytes(_NUMBER_BYTES, "big")
        sealed = self._cipher.encrypt(_NONCE_PREFIX + number, payload, place)
        return self._salt + number + sealed


class Opener:
    """Decrypts the values of any `Sealer` with the same master key. Thread-safe."""

    def __init__(self, key: MasterKey) -> None:
        self._key = key
        self._ciphers: dict[bytes, AESGCM] = {}
        self._deriving = threading.Lock()

    def open(self, place: bytes, sealed: bytes) -> bytes:
        """Decrypt a value. Raise NotOpened if it is damaged or belongs to another key or place."""
        if len(sealed) < OVERHEAD_BYTES:
            raise NotOpened
        salt, number = sealed[:SALT_BYTES], sealed[SALT_BYTES : SALT_BYTES + _NUMBER_BYTES]
        cipher = self._ciphers.get(salt) or self._derive(salt)
        try:
            return cipher.decrypt(
                _NONCE_PREFIX + number, sealed[SALT_BYTES + _NUMBER_BYTES :], place
            )
        except InvalidTag:
            raise NotOpened from None

    def _derive(self, salt: bytes) -> AESGCM:
        with self._deriving:
            while len(self._ciphers) >= _DATA_KEYS_MAX:
                del self._ciphers[next(iter(self._ciphers))]
            return self._ciphers.setdefault(salt, _cipher(self._key, salt))


def _cipher(key: MasterKey, salt: bytes) -> AESGCM:
    return AESGCM(_derived(key.secret, salt, _DATA_KEY, KEY_BYTES))


def _derived(secret: bytes, salt: bytes | None, purpose: bytes, length: int) -> bytes:
    return HKDF(SHA256(), length, salt, purpose).derive(secret)


def _decode_key(text: bytes) -> bytes:
    if _HEX.fullmatch(text):
        return bytes.fromhex(text.decode())
    try:
        return base64.b64decode(text, validate=True)
    except binascii.Error:
        return b""
