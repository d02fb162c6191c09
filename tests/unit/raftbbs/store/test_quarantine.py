"""The marker file that quarantines a store whose state was found to be wrong."""

import json
from pathlib import Path

import pytest

from diegod.raftbbs.store import quarantine
from diegod.raftbbs.store.identity import StoreRefused
from diegod.raftbbs.store.quarantine import MARK_FILE, Mark

MARK = Mark.of(3000, b"\xaa" * 32, b"\xbb" * 32, 1_800_000_000.0)


def test_store_without_a_quarantine_file_is_accepted(tmp_path: Path) -> None:
    quarantine.reject_if_marked(tmp_path)
    quarantine.reject_if_marked(tmp_path / "nowhere")


def test_quarantine_error_gives_the_cause_and_the_fix(tmp_path: Path) -> None:
    quarantine.put(tmp_path, MARK)
    with pytest.raises(StoreRefused) as raised:
        quarantine.reject_if_marked(tmp_path)
    assert str(raised.value) == (
        f"the store in {tmp_path} is quarantined: at 2027-01-15T08:00:00+00:00, its state hash "
        "at log entry "
        "3000 was aaaaaaaaaaaa, but a majority of the members had bbbbbbbbbbbb. It cannot be used "
        f"again. Move {tmp_path} away, keep it to investigate the cause, and replace this "
        "member with `diegod bbs join ADDRESS --replace`"
    )


def test_quarantine_file_contains_json(tmp_path: Path) -> None:
    quarantine.put(tmp_path, MARK)
    quarantine.put(tmp_path, MARK)
    assert json.loads((tmp_path / MARK_FILE).read_text()) == {
        "index": 3000,
        "own_hash": "aa" * 32,
        "agreed_hash": "bb" * 32,
        "at": "2027-01-15T08:00:00+00:00",
    }


@pytest.mark.parametrize("content", [b"", b"rubbish", b"[]", b'{"index": 1}'])
def test_unreadable_quarantine_file_still_quarantines_the_store(
    tmp_path: Path, content: bytes
) -> None:
    (tmp_path / MARK_FILE).write_bytes(content)
    with pytest.raises(StoreRefused, match="does not contain a readable reason"):
        quarantine.reject_if_marked(tmp_path)
