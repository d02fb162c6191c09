"""After one byte of its store is damaged, a member rejects the store, exits, or answers correctly.

`DIEGOD_FLIPS=5000 pytest …` tries more flips. A flip is harmless if its byte is never read: in the
free space of a page, in the remains of a removed row, or in a free page.
"""

import json
import os
import random
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import pytest

from diegod.raftbbs.store import structure
from diegod.raftbbs.store.environment import DATA_FILE
from diegod.raftbbs.store.pages import PagesDamaged
from tests.unit.raftbbs.store import flipped
from tests.unit.raftbbs.store.stores import write_store

pytestmark = pytest.mark.long

FLIPS = int(os.environ.get("DIEGOD_FLIPS", "100"))
GROUPS = 4
PAGE_BYTES = 4096
META_BYTES = 152
NO_FLIP = (0, 0)

Flip = tuple[int, int]


@dataclass(frozen=True)
class Started:
    """The result of starting a member on a damaged store."""

    flip: Flip
    refused: str = ""
    answers: str = ""
    exit_status: int = 0  # the exit status, if the process died before it answered


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("flips") / "store"
    write_store(directory)
    return directory


@pytest.fixture
def small(tmp_path: Path) -> Path:
    write_store(tmp_path / "store", lrps=3)
    return tmp_path / "store"


@pytest.fixture(scope="module")
def expected(store: Path) -> str:
    """Return the digest of the member's answers on the intact store."""
    first, again = _start(store, [NO_FLIP, NO_FLIP])
    assert first.answers == again.answers != ""
    return first.answers


def _start(store: Path, flips: Sequence[Flip]) -> list[Started]:
    """Start a member for each flip. If the process crashes, record its status and restart it."""
    results: list[Started] = []
    while len(results) < len(flips):
        ahead = flips[len(results) :]
        lines = [str(store), *(f"{offset} {mask}" for offset, mask in ahead)]
        done = subprocess.run(
            [sys.executable, "-m", flipped.__name__],
            input="\n".join(lines) + "\n",
            capture_output=True,
            text=True,
            check=False,
        )
        reports = [json.loads(line) for line in done.stdout.splitlines()]
        results += [
            Started(flip, each.get("refused", ""), each.get("answers", ""))
            for flip, each in zip(ahead, reports, strict=False)
        ]
        if len(reports) < len(ahead):
            assert done.returncode < 0, f"{ahead[len(reports)]}: {done.stderr}"
            results.append(Started(ahead[len(reports)], exit_status=done.returncode))
    return results


def _check(results: Sequence[Started], expected: str) -> int:
    """Check that no answer is wrong and each error is one line. Return how many starts failed."""
    wrong = [each.flip for each in results if each.answers not in ("", expected)]
    assert wrong == [], "served wrongly"
    for each in results:
        assert "\n" not in each.refused, each
        assert each.refused.startswith("the ") or not each.refused, each
    return sum(not each.answers for each in results)


def _flips_of_used_pages(store: Path, group: int) -> list[Flip]:
    rng = random.Random(f"flips {group}")
    found = structure.check(store)
    used = sorted(set(range(found.pages)) - set(found.free_pages))
    flips = []
    for _ in range(FLIPS // GROUPS):
        offset = rng.choice(used) * PAGE_BYTES + rng.randrange(PAGE_BYTES)
        one_bit = rng.random() < 0.5
        flips.append((offset, 1 << rng.randrange(8) if one_bit else rng.randrange(1, 256)))
    return flips


@pytest.mark.parametrize("group", range(GROUPS))
def test_corrupt_byte_in_a_used_page_never_causes_a_wrong_read(
    store: Path, expected: str, group: int
) -> None:
    flips = _flips_of_used_pages(store, group)
    assert _check(_start(store, flips), expected) > len(flips) // 4


def test_flipped_bit_in_a_meta_page_never_causes_a_wrong_read(small: Path) -> None:
    """A flip in the later meta page could restore the previous transaction.

    That would lose a vote or an acknowledged entry. A member is started for each flip that passes
    the page check. For the earlier meta page, which LMDB overwrites next and does not read, one bit
    of each byte is enough.
    """
    data = small / DATA_FILE
    original = data.read_bytes()
    later = structure.check(small).transaction & 1
    passed = [
        (offset, 1 << bit)
        for offset in [*range(META_BYTES), *range(PAGE_BYTES, PAGE_BYTES + META_BYTES)]
        for bit in range(8)
        if _passes(small, original, (offset, 1 << bit))
    ]
    data.write_bytes(original)
    started = [
        (offset, mask)
        for offset, mask in passed
        if offset // PAGE_BYTES == later or mask == 1 << offset % 8
    ]
    [expected, *results] = _start(small, [NO_FLIP, *started])
    _check(results, expected.answers)
    in_meta = {offset % PAGE_BYTES for offset, _ in passed}
    assert not in_meta & {*range(16, 24), *range(META_BYTES - 8, META_BYTES)}, "magic, transaction"
    in_later = {offset % PAGE_BYTES for offset, _ in passed if offset // PAGE_BYTES == later}
    assert len(in_later) < 30


def _passes(store: Path, original: bytes, flip: Flip) -> bool:
    offset, mask = flip
    changed = bytearray(original)
    changed[offset] ^= mask
    (store / DATA_FILE).write_bytes(changed)
    try:
        structure.check(store)
    except PagesDamaged:
        return False
    return True


def test_meta_page_with_an_earlier_transaction_number_is_rejected(small: Path) -> None:
    """Try every earlier number in the later meta page."""
    data = small / DATA_FILE
    original = data.read_bytes()
    transaction = structure.check(small).transaction
    begin = (transaction & 1) * PAGE_BYTES + META_BYTES - 8
    assert int.from_bytes(original[begin : begin + 8], "little") == transaction
    try:
        for earlier in range(transaction):
            data.write_bytes(
                original[:begin] + earlier.to_bytes(8, "little") + original[begin + 8 :]
            )
            with pytest.raises(PagesDamaged):
                structure.check(small)
    finally:
        data.write_bytes(original)
