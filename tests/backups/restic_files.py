"""Writes repository files that no restic option can produce.

The format is in restic's design document ("Keys, Encryption and MAC"; "Locks").
"""

import hashlib
import json
import os
import subprocess
from base64 import b64decode, b64encode
from datetime import datetime
from pathlib import Path

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.poly1305 import Poly1305

_NO_PID = 2**22 + 1  # above the kernel's limit


def create_repository(path: Path, password: str) -> None:
    """Create a repository whose key uses the smallest scrypt parameters.

    It opens in milliseconds instead of half a second.
    """
    _restic(path, password, "init")
    use_cheap_key(path, password)
    for directory in (path / "data").iterdir():
        directory.rmdir()  # restic creates them as needed; 256 of them are slow to copy


def use_cheap_key(path: Path, password: str) -> None:
    [old] = (path / "keys").iterdir()
    if json.loads(old.read_bytes())["N"] == 2:
        return
    master = _restic(path, password, "cat", "masterkey", "--no-lock")
    salt = os.urandom(64)
    derived = hashlib.scrypt(password.encode(), salt=salt, n=2, r=1, p=1, dklen=64)
    data = _encrypted(master, derived[:32], derived[32:48], derived[48:])
    key = json.loads(old.read_bytes()) | {"N": 2, "r": 1, "p": 1}
    key |= {"salt": b64encode(salt).decode(), "data": b64encode(data).decode()}
    old.unlink()
    _store(path / "keys", json.dumps(key).encode())


def add_exclusive_lock(path: Path, password: str, at: datetime, host: str = "lost-machine") -> None:
    master = json.loads(_restic(path, password, "cat", "masterkey", "--no-lock"))
    keys = map(b64decode, (master["encrypt"], master["mac"]["k"], master["mac"]["r"]))
    lock = {"time": at.isoformat(), "exclusive": True, "hostname": host, "pid": _NO_PID}
    _store(path / "locks", _encrypted(json.dumps(lock).encode(), *keys))


def _encrypted(plain: bytes, key: bytes, mac_k: bytes, mac_r: bytes) -> bytes:
    nonce = os.urandom(16)
    encrypted = Cipher(algorithms.AES(key), modes.CTR(nonce)).encryptor().update(plain)
    # Poly1305-AES: the second half of the one-time key is the nonce, encrypted as a single block.
    pad = Cipher(algorithms.AES(mac_k), modes.CTR(nonce)).encryptor().update(bytes(16))
    return nonce + encrypted + Poly1305.generate_tag(mac_r + pad, encrypted)


def _store(directory: Path, content: bytes) -> None:
    (directory / hashlib.sha256(content).hexdigest()).write_bytes(content)


def _restic(path: Path, password: str, *arguments: str) -> bytes:
    command = ["restic", "--repo", str(path), "--no-cache", "--quiet", *arguments]
    environment = {"PATH": os.environ["PATH"], "RESTIC_PASSWORD": password}
    return subprocess.run(command, env=environment, capture_output=True, check=True).stdout
