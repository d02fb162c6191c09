"""Tests the BBS simulation with fixed seeds, and checks that it is deterministic.

`python -m tests.sim bbs SEED --story` prints the full trace of a failing seed.
"""

import os
import subprocess
import sys

import pytest

from tests.mutants.chance import hunt
from tests.mutants.table import MUTANTS
from tests.sim.__main__ import SIMULATIONS, Tally, main
from tests.sim.bbs.run import FAULTS_S, simulate

pytestmark = pytest.mark.long

#: Enough seeds for every event to occur several times. `make sim` runs more.
SEEDS = range(1, 25)
#: Mutants that this simulation has to find (tests/mutants).
SEEN = sorted(
    mutant.name
    for mutant in MUTANTS.values()
    if mutant.chance and mutant.chance.world.startswith("bbs") and mutant.chance.must
)


@pytest.mark.timeout(600)  # about 30 s on an idle machine
def test_the_bbs_invariants_hold_under_faults() -> None:
    """Every kind of fault must occur, because it would otherwise be untested."""
    tally = Tally()
    for seed in SEEDS:
        report = simulate(seed)
        assert report.violations == [], f"make sim SIM=bbs SEEDS={seed}..{seed}"
        assert report.simulated_s >= FAULTS_S[0]
        tally.add(report)
    assert tally.missing(SIMULATIONS["bbs"].needed) == []


@pytest.mark.parametrize("seed", [32, 53, 65, 91, 92])
def test_the_invariants_hold_with_retried_writes_and_failed_snapshots(seed):
    assert simulate(seed).violations == [], f"make sim SIM=bbs SEEDS={seed}..{seed}"


def test_a_seed_has_the_same_history_regardless_of_earlier_runs() -> None:
    first, other, again = simulate(3), simulate(4), simulate(3)
    assert first.digest == again.digest
    assert first.digest != other.digest


def test_a_seed_has_the_same_history_in_another_process() -> None:
    told = subprocess.run(
        [sys.executable, "-m", "tests.sim", "bbs", "3", "--story"],
        env={**os.environ, "PYTHONHASHSEED": "4294967295"},
        capture_output=True,
        text=True,
        check=True,
        timeout=100,
    )
    assert told.stdout.splitlines()[-1] == f"digest {simulate(3, verbose=True).digest}"


@pytest.mark.parametrize("name", SEEN)
def test_each_mutant_violates_an_invariant(name: str) -> None:
    chance = MUTANTS[name].chance
    assert chance is not None
    found = hunt(MUTANTS[name], chance.world, chance.seeds)
    assert found.unsound == []
    assert found.needed, f"{name} went unseen"
    assert found.says


def test_the_selected_mutants_cover_several_areas() -> None:
    assert {MUTANTS[name].of for name in SEEN} >= {"M4", "M8", "leases", "feed"}


def test_the_command_prints_a_count_for_every_required_event(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert main(["bbs", "5..6"]) == 0
    said = capsys.readouterr().out
    assert all(f"× {name}" in said for name in SIMULATIONS["bbs"].needed)
    assert "bbs: 2 seeds (5..6)" in said
    assert "no invariant was violated" in said
    assert main(["bbs", "6..5"]) == 2


def test_the_command_fails_when_a_seed_block_lacks_a_required_event(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    short = SIMULATIONS["bbs"].__class__("bbs", simulate, ("rain of frogs",), 2)
    monkeypatch.setitem(SIMULATIONS, "bbs", short)
    assert main(["bbs", "5..6"]) == 1
    assert "in the seeds 5..6 these did not occur: rain of frogs" in capsys.readouterr().out
