"""Encoding and decoding join tokens, and rejecting damaged or expired ones."""

from pathlib import Path

import pytest

from diegod.security.authority import create_authority, sign
from diegod.security.errors import SecurityError
from diegod.security.identity import Role
from diegod.security.request import new_request
from diegod.security.tokens import Token, decode, encode, make_token

NOW = 1_800_000_000.0


def _token(directory: Path) -> Token:
    authority = create_authority("prod", directory, NOW)
    key, csr = new_request(Role.JOIN, "4f1c9a2b00", ())
    return make_token(
        [Role.BBS, Role.BRAIN], authority.certificate_pem, sign(authority, csr, NOW, 1), key
    )


def test_line_wrapped_token_is_decoded(tmp_path: Path) -> None:
    token = _token(tmp_path)
    word = encode(token)
    assert word.startswith("DGJ1-bbs.brain-")
    assert len(word) < 1000  # a terminal accepts 4095 characters per line
    wrapped = "\n".join(word[at : at + 70] for at in range(0, len(word), 70)) + "\r\n"
    read = decode(wrapped)
    assert (read.roles, read.authority_sha256) == (token.roles, token.authority_sha256)
    assert str(read.identity(NOW).principal) == "join/4f1c9a2b00"


def test_damaged_token_is_rejected_without_being_echoed(tmp_path: Path) -> None:
    word = encode(_token(tmp_path))
    middle = len(word) // 2
    other = "A" if word[middle] != "A" else "B"
    damaged = [
        word[:-9],
        word[:middle] + other + word[middle + 1 :],
        "DGJ1-cell-AAAA",
        "",
        "hunter2",
    ]
    for text in damaged:
        with pytest.raises(SecurityError) as raised:
            decode(text)
        assert "diegod token create" in raised.value.message
        assert text[20:60] not in raised.value.message or not text[20:60]


def test_decompression_bomb_is_rejected() -> None:
    import base64
    import zlib

    bomb = base64.urlsafe_b64encode(zlib.compress(bytes(50_000_000))).decode().rstrip("=")
    with pytest.raises(SecurityError, match="damaged"):
        decode(f"DGJ1-cell-{bomb}")


def test_expired_token_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(SecurityError, match="expired"):
        _token(tmp_path).identity(NOW + 86_401)
