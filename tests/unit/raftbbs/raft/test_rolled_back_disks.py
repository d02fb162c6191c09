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


def copy_disks(cluster, names):
    for each in names:
        shutil.copytree(
            cluster.directory / each, cluster.directory / f"{each}.copy", dirs_exist_ok=True
        )


def roll_back(cluster, names):
    """Stop all members and restore the copied stores, so no member remembers any start count."""
    cluster.crash(*list(cluster.members))
    for each in names:
        shutil.copytree(
            cluster.directory / f"{each}.copy", cluster.directory / each, dirs_exist_ok=True
        )


def write(cluster, leader, among, count, prefix):
    for number in range(count):
        cluster.step(leader, b"%s %d" % (prefix, number))
        cluster.settle(among, rounds=1)
    cluster.settle(among)


@pytest.mark.integration
@pytest.mark.parametrize("seed", range(24))
def test_member_stops_and_retains_committed_entries_that_the_majority_lost(seed):
    """The random lengths decide whether A gets new entries, compacted ones, or a snapshot."""
    rng = random.Random(seed)
    with lab(limits=SMALL) as cluster:
        cluster.elect("A", "BC")
        write(cluster, "A", "ABC", rng.randint(1, 9), b"common")
        copy_disks(cluster, "BC")
        write(cluster, "A", "ABC", rng.choice((1, 3, 20)), b"lost")
        committed = cluster.applied("A")
        roll_back(cluster, "BC")
        cluster.start("B", "C")
        cluster.elect("B", "C")
        write(cluster, "B", "BC", rng.choice((0, 2, 10, 40)), b"new")
        with pytest.raises(Diverged):  # noqa: PT012
            cluster.start("A")
            cluster.settle(rounds=80)
        assert (cluster.applied("A"), cluster.replaced) == (committed, [])


@pytest.mark.parametrize("seed", range(8))
def test_single_member_with_a_rolled_back_disk_catches_up(seed):
    rng = random.Random(seed)
    with lab(limits=SMALL) as cluster:
        cluster.elect("A", "BC")
        write(cluster, "A", "ABC", 3, b"common")
        copy_disks(cluster, "C")
        for leader in rng.choices("AB", k=3):
            cluster.crash(leader)
            cluster.start(leader)
            cluster.elect(leader, "ABC".replace(leader, ""))
            write(cluster, leader, "ABC", rng.choice((1, 12)), b"later")
        committed = cluster.applied("A")
        roll_back(cluster, "C")
        cluster.start("A", "B", "C")
        cluster.elect("A", "BC")
        cluster.settle(rounds=80)
        assert cluster.applied("C") == committed


def test_term_history_shows_that_a_log_lacks_a_given_entry():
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


def test_quarantine_error_names_the_rolled_back_disk_as_the_cause(tmp_path):
    assert issubclass(Diverged, Fatal)  # the simulations count it as a violation
    quarantine.put(tmp_path, quarantine.Mark.of(7, b"", b"", 0.0))
    with pytest.raises(StoreRefused, match=r"lacked entry 7.*rolled back"):
        quarantine.reject_if_marked(tmp_path)
