"""Recognizes files with secrets by the start of their content, whatever their names are."""

import base64
import binascii
import codecs
import re
import zlib
from contextlib import suppress
from pathlib import Path

from diegod.client.sources.local_files import TEMPLATE_SUFFIXES
from diegod.security.files import KEY_MARK

START_BYTES = 4096
#: A snapshot, a debug bundle, and a file with only a CI credential or a join token.
_OWN_START = re.compile(
    rb"diegod backup \d+\n|diegod-debug-\d{8}-\d{6}/|\s*(export )?(\w+=)?[\"']?DG[CJ]1-[\w.-]{100}"
)
_RECOVERY = re.compile(rb"BEGIN\s+DIEGOD\s+RECOVERY\s+\d+:.{0,16}eyJ", re.DOTALL)
_PEM = re.compile(rb"-----BEGIN [A-Z ]+-----([\w+/=\s]+)-----END ")
_PUBLIC_KEY_BYTES = 64  # the end of a P-256 key in PKCS #8

#: A site needs its pages and code, which can quote a key or look like an env file.
_CODE_SUFFIXES = (".html", ".htm", ".js", ".mjs", ".cjs", ".map", ".css", ".php", ".py", ".sh")
_PRIVATE_NAME = re.compile(
    r".*\.(p12|pfx|jks|keystore|(sql|dump|rdb|sqlite3?)(\.(gz|bz2|xz|zst|zip))?)"
)
_PRIVATE_START = re.compile(
    rb"PGDMP|REDIS\d{4}|VALKEY\d{3}|SQLite format 3\0|(toc\.dat|diegod-export\.json)\0"
    rb"|PuTTY-User-Key-File-"
)
_PRIVATE_TEXT = re.compile(
    rb"-----BEGIN [A-Z ]*PRIVATE KEY[A-Z ]*-----|AGE-SECRET-KEY-1"
    rb"|\n-- (PostgreSQL database|MySQL|MariaDB|phpMyAdmin SQL|Adminer) [^\n]{0,80}[Dd]ump"
)
#: The store's encryption key, or the master key of Rails.
_BARE_KEY = re.compile(rb"[\w+/=]{32,128}\s*")
_ENV_NAME = re.compile(r"(.*\.)?env(\..*)?")
_ASSIGNMENT = re.compile(rb"(?:export[ \t]+)?([\w.-]+)[ \t]*=")
_SECRET_VARIABLE = re.compile(rb"[A-Z0-9_]*(SECRET|PASS|TOKEN|KEY|DATABASE_URL)[A-Z0-9_]*")


def is_own_secret(path: str, start: bytes) -> bool:
    """Whether diegod has written this file, and it gives access to a cluster or describes one."""
    start = _decoded(start)
    if _OWN_START.match(start) or _RECOVERY.search(start):
        return True
    is_key = b"-----BEGIN PRIVATE KEY-----" in start
    return is_key and (KEY_MARK in start or _has_own_certificate(Path(path), start))


def is_own_secret_file(path: str) -> bool:
    """As `is_own_secret`, for a regular file. The caller's own read reports an unreadable one."""
    return is_own_secret(path, _start_of(path))


def is_private_data(name: str, start: bytes) -> bool:
    """Whether this is an env file, a private key or a database's dump, which no site serves."""
    name = name.lower()
    if name.endswith(_CODE_SUFFIXES + TEMPLATE_SUFFIXES):
        return False
    start = _decoded(start)
    return bool(
        _PRIVATE_NAME.fullmatch(name)
        or _PRIVATE_START.match(start)
        or _PRIVATE_TEXT.search(b"\n" + start)
        or (name.endswith(".key") and _BARE_KEY.fullmatch(start))
        or _is_env_file(name, start)
    )


def _is_env_file(name: str, start: bytes) -> bool:
    """The name is not sufficient: a 3D scene's `*.env` is a texture."""
    if b"\0" in start or b"=" not in start:
        return False
    lines = (line.strip() for line in start.splitlines())
    found = [_ASSIGNMENT.match(line) for line in lines if line and not line.startswith(b"#")]
    if _ENV_NAME.fullmatch(name):
        return any(found)
    return any(found[:1]) and any(each and _SECRET_VARIABLE.fullmatch(each[1]) for each in found)


def _has_own_certificate(key_file: Path, start: bytes) -> bool:
    """Recognize a key without `KEY_MARK` by a certificate or a request in its directory."""
    keys = [each[-_PUBLIC_KEY_BYTES:] for each in _pem_blocks(start)]
    return any(
        (b"diegod CA" in block or b"spiffe:///" in block) and any(key in block for key in keys)
        for file in key_file.parent.glob("*.c[rs][tr]")
        if file.is_file()
        for block in _pem_blocks(_decoded(_start_of(str(file))))
    )


def _pem_blocks(text: bytes) -> list[bytes]:
    try:
        return [base64.b64decode(each) for each in _PEM.findall(text)]
    except binascii.Error:
        return []


def _start_of(path: str) -> bytes:
    with suppress(OSError), open(path, "rb", buffering=0) as file:
        return file.read(START_BYTES)
    return b""


def _decoded(start: bytes) -> bytes:
    """Undo gzip, and the UTF-16 of PowerShell's `>`."""
    if start.startswith(b"\x1f\x8b"):
        with suppress(zlib.error):
            return zlib.decompressobj(wbits=31).decompress(start, START_BYTES)
    if start.startswith(codecs.BOM_UTF16_LE):
        return start.decode("utf-16", "ignore").encode()
    return start.removeprefix(codecs.BOM_UTF8)
