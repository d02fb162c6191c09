"""Seeded simulations of whole clusters, which check the log's guarantees during and after faults.

The seed alone reproduces a failure: run `World(seed, …).run(…)`.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.raftbbs.raft import journal
from diegod.raftbbs.raft.api import LogLimits
from tests.sim.raft.faults import STORM_FAULTS, STORM_LIMITS, STORM_TIMING, Faults
from tests.sim.raft.member import disks
from tests.sim.raft.world import World

pytestmark = pytest.mark.long

SECONDS = 15.0
SEEDS_OF_3, SEEDS_OF_5, SEEDS_WITH_NARROW_BOUNDS = range(6), range(3), range(100, 106)
STORMS = [range(first, first + 10) for first in (200, 220, 230)]


@pytest.fixture
def directory() -> Iterator[Path]:
    with disks() as directory:
        yield directory


def _check(world: World, at_least: int) -> None:
    promises = world.promises
    assert world.violations == []
    assert len(promises.acknowledged) >= at_least
    assert promises.reads_ok > 0
    assert promises.confirmations_ok > 0


@pytest.mark.parametrize("seed", SEEDS_OF_3)
def test_three_members_stay_safe_under_faults(directory: Path, seed: int) -> None:
    _check(World(seed, directory).run(SECONDS), at_least=20)


@pytest.mark.parametrize("seed", SEEDS_OF_5)
def test_five_members_stay_safe_under_faults(directory: Path, seed: int) -> None:
    _check(World(seed, directory, members=5).run(SECONDS), at_least=20)


@pytest.mark.parametrize("seed", SEEDS_WITH_NARROW_BOUNDS)
def test_cluster_stays_safe_with_small_limits(
    directory: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    """Use small limits for reading, caching, sending and applying entries."""
    monkeypatch.setattr(journal, "_READ_ENTRIES_MAX", 6)
    monkeypatch.setattr(journal, "_RECENT_ENTRIES_MAX", 12)
    limits = LogLimits(in_flight_bytes=150, apply_entries=3)
    _check(World(seed, directory, limits=limits).run(SECONDS), at_least=20)


@pytest.mark.parametrize("seeds", STORMS, ids=lambda seeds: f"{seeds[0]}..{seeds[-1]}")
def test_cluster_stays_safe_with_frequent_compaction_and_snapshots(seeds: range) -> None:
    """A briefly absent member needs a snapshot, and its downloads are interrupted."""
    snapshots = resumed = 0
    for seed in seeds:
        faults = STORM_FAULTS if seed % 2 else Faults()
        with disks() as directory:
            world = World(seed, directory, limits=STORM_LIMITS, timing=STORM_TIMING)
            world.run(SECONDS, faults)
        assert world.violations == [], f"seed {seed}"
        assert len(world.promises.acknowledged) >= 20
        assert world.cut_logs == set(world.members)
        snapshots += world.snapshots
        resumed += world.resumed
    assert snapshots >= 10
    assert resumed > 0


@pytest.mark.parametrize("seed", range(4))
def test_five_members_stay_safe_with_frequent_snapshots(directory: Path, seed: int) -> None:
    world = World(seed, directory, members=5, limits=STORM_LIMITS, timing=STORM_TIMING)
    _check(world.run(SECONDS, STORM_FAULTS), at_least=20)
    assert world.snapshots > 0


@pytest.mark.parametrize("members", [1, 2, 4])
def test_one_two_and_four_members_stay_safe_under_faults(directory: Path, members: int) -> None:
    world = World(members, directory, members=members).run(SECONDS)
    assert world.violations == []
    assert world.promises.acknowledged


def test_crashes_lose_no_acknowledged_writes(directory: Path) -> None:
    """Half of the crashes occur before a step commits, and half after it but before sending."""
    faults = Faults(0, 0, 0, 0, 0, crash_before_commit=0.02, crash_after_commit=0.02)
    world = World("crashes", directory).run(SECONDS, faults)
    _check(world, at_least=20)
    assert world.crashes > 20


def test_fault_free_cluster_has_one_leader_and_acknowledges_writes(directory: Path) -> None:
    world = World("calm", directory).run(SECONDS, Faults(0, 0, 0, 0, 0, 0, 0))
    promises = world.promises
    assert world.violations == []
    # The two final phases may add terms. The fault-free run itself has one leader.
    assert min(since for _, since in promises.leaders.values()) < 3
    assert sum(1 for _, since in promises.leaders.values() if since < SECONDS) == 1
    assert len(promises.acknowledged) > 200


def test_simulation_is_deterministic_for_a_seed() -> None:
    """The same seed gives the same history, regardless of the iteration order of sets."""
    histories = []
    for _ in range(2):
        with disks() as directory:
            world = World(3, directory, limits=STORM_LIMITS, timing=STORM_TIMING).run(5.0)
            histories.append((world.promises, world.crashes, world.snapshots, world.now))
    assert histories[0] == histories[1]
