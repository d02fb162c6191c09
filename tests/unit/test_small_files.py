"""Keys, addresses, passwords and certificates are read however they were saved."""

import io
from collections.abc import Callable
from pathlib import Path

import pytest

from diegod.cli.registry import _password
from diegod.config.schema import AlertsSettings
from diegod.node.roles.alerts import addresses_of
from diegod.process.statuses import StartError
from diegod.router.certificates import read_directory
from diegod.security.at_rest import read_key
from diegod.security.authority import create_authority
from diegod.security.errors import SecurityError
from diegod.security.trust import _authorities
from tests.unit.saved_text import ENCODED, MARKDOWN

Saved = Callable[[str], bytes]
each_encoding = pytest.mark.parametrize("saved", ENCODED.values(), ids=ENCODED)


@each_encoding
def test_an_encryption_key_is_read_however_it_was_saved(tmp_path: Path, saved: Saved) -> None:
    (tmp_path / "key").write_bytes(saved("ab" * 32))
    (tmp_path / "key").chmod(0o600)
    assert read_key(tmp_path / "key") == b"\xab" * 32


@each_encoding
def test_alert_addresses_are_read_however_they_were_saved(tmp_path: Path, saved: Saved) -> None:
    (tmp_path / "to").write_bytes(saved("# on call\nmailto:a@example.test"))
    assert addresses_of(AlertsSettings(to_file=str(tmp_path / "to"))) == ["mailto:a@example.test"]


@pytest.mark.parametrize("saved", MARKDOWN.values(), ids=MARKDOWN)
def test_markdown_around_a_key_or_an_address_is_named_in_the_error(tmp_path, saved):
    (file := tmp_path / "file").write_bytes(saved("ab" * 32))
    with pytest.raises(SecurityError, match="Markdown"):
        read_key(file)
    with pytest.raises(StartError, match="Markdown"):
        addresses_of(AlertsSettings(to_file=str(file)))


@each_encoding
def test_a_registry_password_is_read_however_it_was_saved(
    monkeypatch: pytest.MonkeyPatch, saved: Saved
) -> None:
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(saved("`pä ss` "))))
    assert _password("host", "user") == "`pä ss` "


@each_encoding
def test_certificates_are_read_however_they_were_saved(tmp_path: Path, saved: Saved) -> None:
    create_authority("prod", tmp_path, 1_800_000_000.0)
    for name in ("ca.crt", "ca.key"):
        text = (tmp_path / name).read_text()
        (tmp_path / name).unlink()
        (tmp_path / name).write_bytes(saved(text))
    found = read_directory(tmp_path)
    assert (len(found.certificates), found.problems) == (1, ())
    assert found.certificates[0].pem.isascii()
    assert len(_authorities(tmp_path / "ca.crt")) == 1
