"""Members start from old copies of their disks. No other member may lose a committed entry."""

import random
import shutil

import pytest

from diegod.raftbbs.raft.api import Diverged, Fatal
from diegod.raftbbs.raft.term_history import TermStart, decode_history, encode_history, may_contain
from diegod.raftbbs.store import quarantine
from diegod.raftbbs.store.identity import StoreRefused
from tests.unit.raftbbs.raft.behind import SMALL
from tests.unit.raftbbs.raft.lab import lab


def copy_disks(table, names):
    for each in names:
        shutil.copytree(table.folder / each, table.folder / f"{each}.copy", dirs_exist_ok=True)


def roll_back(table, names):
    """All machines were off, so no member remembers how often a store has started."""
    table.crash(*list(table.members))
    for each in names:
        shutil.copytree(table.folder / f"{each}.copy", table.folder / each, dirs_exist_ok=True)


def write(table, leader, among, count, prefix):
    for number in range(count):
        table.step(leader, b"%s %d" % (prefix, number))
        table.settle(among, rounds=1)
    table.settle(among)


@pytest.mark.parametrize("seed", range(24))
def test_a_member_with_lost_entries_stops_and_retains_them(seed):
    """The lengths decide whether it gets entries, entries before its log, or a snapshot."""
    chance = random.Random(seed)
    with lab(limits=SMALL) as table:
        table.elect("A", "BC")
        write(table, "A", "ABC", chance.randint(1, 9), b"common")
        copy_disks(table, "BC")
        write(table, "A", "ABC", chance.choice((1, 3, 20)), b"lost")
        committed = table.applied("A")
        roll_back(table, "BC")
        table.start("B", "C")
        table.elect("B", "C")
        write(table, "B", "BC", chance.choice((0, 2, 10, 40)), b"new")
        with pytest.raises(Diverged):  # noqa: PT012
            table.start("A")
            table.settle(rounds=80)
        assert (table.applied("A"), table.replaced) == (committed, [])


@pytest.mark.parametrize("seed", range(8))
def test_one_member_that_is_rolled_back_catches_up(seed):
    chance = random.Random(seed)
    with lab(limits=SMALL) as table:
        table.elect("A", "BC")
        write(table, "A", "ABC", 3, b"common")
        copy_disks(table, "C")
        for leader in chance.choices("AB", k=3):
            table.crash(leader)
            table.start(leader)
            table.elect(leader, "ABC".replace(leader, ""))
            write(table, leader, "ABC", chance.choice((1, 12)), b"later")
        committed = table.applied("A")
        roll_back(table, "C")
        table.start("A", "B", "C")
        table.elect("A", "BC")
        table.settle(rounds=80)
        assert table.applied("C") == committed


def test_the_history_of_terms():
    own = TermStart(2, 1), TermStart(50, 2)
    assert may_contain((*own, TermStart(61, 5)), own, 60, 2)
    assert not may_contain((*own, TermStart(60, 5)), own, 60, 2)
    assert not may_contain((TermStart(2, 1), TermStart(30, 2)), own, 60, 2)
    # Release 0.3 has recorded no terms, so a history can begin later.
    assert may_contain((), own, 60, 2)
    assert may_contain((TermStart(70, 3),), own, 60, 2)
    assert not may_contain((TermStart(70, 2),), own, 60, 2)
    assert decode_history(encode_history(own), 99, 2) == own
    assert decode_history(encode_history(own), 99, 3) == ()


def test_the_quarantine_names_the_cause(tmp_path):
    assert issubclass(Diverged, Fatal)  # the simulations count it as a violation
    quarantine.put(tmp_path, quarantine.Mark.of(7, b"", b"", 0.0))
    with pytest.raises(StoreRefused, match=r"lacked entry 7.*rolled back"):
        quarantine.refuse_marked(tmp_path)
