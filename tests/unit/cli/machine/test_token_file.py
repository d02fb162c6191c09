"""`join --token-file` reads a token however it was saved."""

import io
from collections.abc import Callable
from pathlib import Path

import pytest

from diegod.cli.machine.join import _read_token
from diegod.security.errors import SecurityError
from diegod.security.tokens import decode, encode
from tests.unit.saved_text import ENCODED, MARKDOWN
from tests.unit.security.test_tokens import _token


@pytest.mark.parametrize("saved", ENCODED.values(), ids=ENCODED)
def test_the_token_is_read_from_a_file_or_standard_input(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, saved: Callable[[str], bytes]
) -> None:
    word = encode(_token(tmp_path))
    (tmp_path / "token").write_bytes(saved(word))
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(saved(word))))
    for file in (str(tmp_path / "token"), "-"):
        assert encode(decode(_read_token(file))) == word


@pytest.mark.parametrize("is_terminal", [False, True])
@pytest.mark.parametrize("how", ["fence", "tildes", "code span"])
def test_markdown_around_a_token_is_named_in_the_error(monkeypatch, how, is_terminal):
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(b"\n" + MARKDOWN[how]("DGJ1-x"))))
    monkeypatch.setattr("sys.stdin.isatty", lambda: is_terminal)
    with pytest.raises(SecurityError, match="Markdown"):
        _read_token("-")


def test_a_file_that_is_not_text_is_rejected_with_the_cause(tmp_path: Path) -> None:
    (tmp_path / "token").write_bytes("DGJ1-cell-AAAA".encode("utf-16-le"))
    with pytest.raises(SecurityError, match="UTF-16 without a BOM"):
        _read_token(str(tmp_path / "token"))
