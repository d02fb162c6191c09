"""A recovery file survives the ways in which users store it, and damage is always detected."""

import json
import random
import textwrap

import pytest

from diegod.cli.record.recovery_files import read_recovery, require_writable, write_recovery
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models.backups.recovery_file import decode_recovery, encode_recovery
from diegod.v1.backup_pb2 import BackupDestination, RecoveryData, StoreKey

RECOVERY = RecoveryData(
    cluster_name="prod",
    destination=BackupDestination(address="rest:https://ann:hush@example.com/büro", password="p"),
    keys=[StoreKey(name="first", key=bytes(range(32)))],
)
TEXT = encode_recovery(RECOVERY)
SAVED = {
    "Notepad": TEXT.replace("\n", "\r\n").encode("utf-8-sig"),
    "PowerShell": TEXT.encode("utf-16"),
    "a password field": TEXT.replace("\n", "").encode(),
    "a web form": TEXT.replace("\n", " ").replace(" ", "\u00a0\u200b").encode(),
    "a JSON export": json.dumps({"notes": TEXT}).encode(),
    "a wiki": f"Our file:\n```\n{TEXT}```\nThanks".encode(),
    "a quoted mail": textwrap.indent(textwrap.fill(TEXT, 30), "> ").encode(),
}


@pytest.mark.parametrize("how", SAVED)
def test_a_recovery_file_is_read_however_it_was_saved(tmp_path, how):
    (tmp_path / "file").write_bytes(SAVED[how])
    assert read_recovery(tmp_path / "file") == RECOVERY


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("", "not a recovery file"),
        (TEXT[:-60], "truncated"),
        (TEXT.replace("\neyJ", "\neyj"), "checksum"),
        (TEXT * 2, "several"),
        (TEXT.replace("RECOVERY 1", "RECOVERY 2"), "newer version"),
    ],
    ids=lambda each: each[:20],
)
def test_the_error_names_the_damage(tmp_path, text, why):
    (tmp_path / "file").write_text(text)
    with pytest.raises(CliError, match=why) as raised:
        read_recovery(tmp_path / "file")
    assert raised.value.status == USAGE


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16-le", "utf-32"])
def test_the_error_names_a_wrong_encoding(tmp_path, encoding):
    (tmp_path / "file").write_bytes(TEXT.encode(encoding))
    with pytest.raises(CliError, match=r"file line 1: .* save it as UTF-8"):
        read_recovery(tmp_path / "file")


def test_a_random_edit_never_gives_other_data():
    randomness, rejected = random.Random(1), 0
    for _ in range(1000):
        at, length = randomness.randrange(len(TEXT)), randomness.randrange(4)
        edited = TEXT[:at] + chr(randomness.randrange(200)) + TEXT[at + length :]
        try:
            assert decode_recovery(edited) == RECOVERY
        except ValueError:
            rejected += 1
    assert rejected > 300


def test_the_name_of_a_key_cannot_be_a_path():
    recovery = RecoveryData(destination=RECOVERY.destination, keys=[StoreKey(name="../key")])
    with pytest.raises(ValueError, match="invalid name"):
        decode_recovery(encode_recovery(recovery))


def test_a_recovery_file_is_private_and_never_overwritten(tmp_path):
    write_recovery(tmp_path / "file", RECOVERY)
    assert (tmp_path / "file").stat().st_mode & 0o777 == 0o600
    assert "hush" not in TEXT
    with pytest.raises(CliError, match="already exists"):
        require_writable(tmp_path / "file")
