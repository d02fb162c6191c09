"""Tests the whole-cluster simulation with fixed seeds, and checks that it is deterministic.

`python -m tests.sim ring SEED --story` prints the full trace of a failing seed.
"""

import os
import subprocess
import sys
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

import pytest

from tests.sim import large_ring
from tests.sim.__main__ import main
from tests.sim.ambush import BRAIN_HELD
from tests.sim.nemesis import Weather
from tests.sim.ring import Ring, simulate
from tests.sim.ring_faults import COMMON, KINDS

pytestmark = pytest.mark.long

#: The first seeds, which detect the mutants in `tests/mutants/system.py`, and seeds that have found
#: bugs. They are split into chunks for parallel workers. `make sim` runs many more.
CHUNKS = [(1, 2, 3, 4), (182, 196, 212, 50022), (52043,)]
#: Faults in such quick succession that a few seeds have every kind.
DENSE = Weather(COMMON.weights, pause_s=(0.1, 1.0))


@pytest.mark.timeout(600)  # tens of seconds on an idle machine
@pytest.mark.parametrize("seeds", CHUNKS, ids=lambda seeds: f"{seeds[0]}..{seeds[-1]}")
def test_the_cluster_invariants_hold_under_faults(seeds: Sequence[int]) -> None:
    for seed in seeds:
        report = simulate(seed)
        assert report.violations == [], f"make sim SIM=ring SEEDS={seed}..{seed}"
        assert report.simulated_s >= 60.0
        assert report.faults.total() >= 10


@pytest.mark.parametrize(
    "seed",
    [
        *(1, 2, 3),
        pytest.param(531119, id="the cells are full"),
        pytest.param(531169, id="a first version waits for a missing LRP"),
        pytest.param(531284, id="the start deadline of a task starts late"),
        pytest.param(532106, id="a drain meets an outdated finished instance"),
        pytest.param(532117, id="an array waits for memory"),
        pytest.param(60087, id="two entries have the same time and revision"),
    ],
)
def test_the_invariants_hold_with_the_behavior_of_a_large_cluster(seed):
    assert large_ring.simulate(seed).violations == [], f"make sim SIM=large SEEDS={seed}..{seed}"


def test_a_row_that_only_one_member_has_is_a_violation(monkeypatch):
    def start_with_a_stray_row(ring):
        start(ring)
        member = ring.members[0]
        with member.environment.begin_write() as transaction:
            transaction.put(member.tables.routes, b"stray", b"row")

    start = Ring.start
    monkeypatch.setattr(Ring, "start", start_with_a_stray_row)
    assert any("differ at entry" in each for each in simulate(5).violations)


def test_a_rollout_waits_for_a_request_that_outlasts_the_drain_timeout():
    assert simulate(60083).violations == [], "make sim SIM=ring SEEDS=60083..60083"


def test_a_broken_version_restarts_while_the_next_one_waits():
    assert simulate(532134).violations == [], "make sim SIM=ring SEEDS=532134..532134"


def test_the_invariants_hold_under_frequent_faults_of_every_kind() -> None:
    faults: Counter[str] = Counter()
    for seed in range(1, 9):
        # Later in such a run, a brain rarely holds the lock long enough for this fault.
        weather = replace(DENSE, armed=(BRAIN_HELD,)) if seed == 8 else DENSE
        report = simulate(seed, weather=weather)
        assert report.violations == [], f"seed {seed}, dense"
        faults.update(report.faults)
    assert [kind for kind in KINDS if not faults[kind]] == []


def test_a_seed_has_the_same_history_regardless_of_earlier_runs() -> None:
    first, other, again = simulate(3), simulate(4), simulate(3)
    assert first.digest == again.digest
    assert first.digest != other.digest


def test_a_seed_has_the_same_history_in_another_process() -> None:
    told = subprocess.run(
        [sys.executable, "-m", "tests.sim", "ring", "3", "--story"],
        env={**os.environ, "PYTHONHASHSEED": "4294967295"},
        capture_output=True,
        text=True,
        check=True,
        timeout=100,
    )
    assert told.stdout.splitlines()[-1] == f"digest {simulate(3, verbose=True).digest}"


def test_the_command_prints_the_fault_counts_and_the_seed_range(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert main(["ring", "5..6"]) == 0
    said = capsys.readouterr().out
    assert all(f"× {kind}" in said for kind in KINDS)
    assert "ring: 2 seeds (5..6)" in said
    assert "no invariant was violated" in said
    assert main(["ring", "6..5"]) == 2


def test_the_command_prints_the_seed_that_failed(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tests.sim.ring.CONVERGED_WITHIN_S", 0.1)
    assert main(["ring", "5..5"]) == 1
    said = capsys.readouterr().out
    assert "seed 5 violated an invariant: make sim SIM=ring SEEDS=5..5" in said
    assert "not as desired after 0.1 s" in said
