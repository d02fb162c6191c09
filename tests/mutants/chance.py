"""`python -m tests.mutants.chance NAME WORLD SEEDS` finds the first seed that detects a mutant.

It prints one line of JSON with the number of seeds needed (null if none detected it), the
violation, how often the mutant was reached, and the seeds that were ignored because they also fail
without the mutant.
"""

import json
import sys
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass

from tests.mutants.mutant import Mutant
from tests.mutants.surgery import Surgery
from tests.mutants.table import MUTANTS
from tests.sim import ambush
from tests.sim.bbs import run as bbs
from tests.sim.nemesis import Weather
from tests.sim.raft.faults import STORM_FAULTS, STORM_LIMITS, STORM_TIMING, Faults
from tests.sim.raft.member import disks
from tests.sim.raft.world import World
from tests.sim.ring import simulate

_SECONDS = 15.0


@dataclass(frozen=True)
class Hunt:
    """The result of running simulation seeds against one mutant."""

    needed: int | None
    says: str
    reached: int
    unsound: list[int]


def _raft(seed: int) -> list[str]:
    """Run the Raft simulation with three members, or five for every fourth seed."""
    with disks() as folder:
        members = 5 if seed % 4 == 0 else 3
        return World(seed, folder, members=members).run(_SECONDS).violations


def _storms(seed: int) -> list[str]:
    """Run the simulation with logs so short that members constantly fall behind them."""
    with disks() as folder:
        world = World(seed, folder, limits=STORM_LIMITS, timing=STORM_TIMING)
        return world.run(_SECONDS, STORM_FAULTS if seed % 2 else Faults()).violations


def _ring(seed: int) -> list[str]:
    return simulate(seed).violations


def _ring_with(fault: str, pause_s: tuple[float, float]) -> Callable[[int], list[str]]:
    """Repeat one fault, for a mutant that the usual mix of faults rarely exposes."""
    return lambda seed: simulate(seed, weather=Weather({fault: 1}, pause_s)).violations


def _bbs(seed: int) -> list[str]:
    """Simulate only the BBS, with scripted clients."""
    return bbs.simulate(seed).violations


def _bbs_with_a_wrong_clock(seed: int) -> list[str]:
    """Change the leader often, so that the member with the wrong clock leads."""
    weather = Weather({"jump clock": 2, "crash leader": 1}, (0.5, 1.5))
    return bbs.simulate(seed, weather=weather).violations


WORLDS: dict[str, Callable[[int], list[str]]] = {
    "raft": _raft,
    "storms": _storms,
    "ring": _ring,
    "late-starts": _ring_with(ambush.QUESTION_HELD, (0.1, 0.5)),
    "late-slots": _ring_with(ambush.SLOT_HELD, (60.0, 60.0)),
    "late-brains": _ring_with(ambush.BRAIN_HELD, (15.0, 25.0)),
    "outages": _ring_with("stand still", (8.0, 16.0)),
    "bbs": _bbs,
    "bbs-clocks": _bbs_with_a_wrong_clock,
}


def search(world: str, seeds: Iterable[int]) -> tuple[int | None, str]:
    """Return the first seed that finds a violation, and that violation."""
    for seed in seeds:
        if violations := WORLDS[world](seed):
            return seed, violations[0]
    return None, ""


def hunt(mutant: Mutant, world: str, seeds: int) -> Hunt:
    """Find a seed that detects the mutant.

    Seeds that also fail without it are listed separately.
    """
    surgery, tried = Surgery(), 0
    unsound: list[int] = []
    while True:
        mutant.install(surgery)
        try:
            needed, what = search(world, range(tried + 1, seeds + 1))
        finally:
            surgery.undo()
        if needed is None or not WORLDS[world](needed):
            return Hunt(needed, what, surgery.reached, unsound)
        unsound.append(needed)
        tried = needed


def main(name: str, world: str, seeds: str) -> None:
    found = hunt(MUTANTS[name], world, int(seeds))
    print(json.dumps(asdict(found) | {"says": found.says[:300]}))


if __name__ == "__main__":
    main(*sys.argv[1:])
