"""Simulations with faults in which one member's state diverges. Only that member is quarantined.

Each member has the simulation's state plus a hash chain like that of the BBS. From a random time
on, one member applies every entry incorrectly, even after it installs a snapshot. After the faults,
a majority of the others must make progress and all of them must agree, as in every simulation.
"""

import hashlib
import random
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from diegod.raftbbs.core.cluster.agreement import Comparison
from diegod.raftbbs.raft.engine import Engine
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.environment import Environment, ReadTransaction, WriteTransaction
from diegod.raftbbs.store.identity import StoreIdentity
from tests.sim.raft.faults import Faults
from tests.sim.raft.member import Member, disks
from tests.sim.raft.world import World

pytestmark = pytest.mark.integration

SECONDS = 15.0
EVERY = 20
_LAST = b"last"


class Chain:
    """A `ReplicatedState` in which each hash covers the previous hash and the entry."""

    def __init__(self, environment: Environment) -> None:
        self._table = environment.table("chain")

    def extend(self, transaction: WriteTransaction, index: int, command: bytes) -> None:
        before = transaction.get(self._table, _LAST) or b""
        digest = hashlib.blake2b(before + b"%d " % index + command, digest_size=32).digest()
        transaction.put(self._table, _LAST, digest)
        if index // EVERY > self._index(transaction) // EVERY:
            transaction.put(self._table, index.to_bytes(8, "big"), digest)

    def cluster_format(self, transaction: ReadTransaction) -> int:
        return CLUSTER_FORMAT

    def last_comparison(self, transaction: ReadTransaction) -> Comparison | None:
        index = self._index(transaction)
        return self.comparison(transaction, index) if index else None

    def comparison(self, transaction: ReadTransaction, index: int) -> Comparison | None:
        found = transaction.get(self._table, index.to_bytes(8, "big"))
        return Comparison(index, found) if found is not None else None

    def _index(self, transaction: ReadTransaction) -> int:
        keys = [key for key, _ in transaction.scan(self._table, stop=_LAST)]
        return int.from_bytes(keys[-1], "big") if keys else 0


class ComparingWorld(World):
    """A simulated cluster whose members compare state hashes."""

    def __init__(self, seed: int, directory: Path, members: int = 3) -> None:
        self.chains: dict[Environment, Chain] = {}
        self.wrong = ""
        """The member that applies entries incorrectly, or "" while there is none."""
        super().__init__(seed, directory, members=members, engine_class=self._engine)  # type: ignore[arg-type]

    def _engine(
        self, environment: Environment, store_identity: StoreIdentity, *rest: Any, **options: Any
    ) -> Engine:
        chain = self.chains[environment] = Chain(environment)
        return Engine(environment, store_identity, *rest, state=chain, **options)

    def _applier(self, member: Member) -> Callable[[WriteTransaction, int, bytes], bytes]:
        apply = super()._applier(member)

        def applied(transaction: WriteTransaction, index: int, command: bytes) -> bytes:
            assert member.environment is not None
            is_wrong = member is self.members.get(self.wrong)
            seen = command + b"altered" if is_wrong else command
            self.chains[member.environment].extend(transaction, index, seen)
            return apply(transaction, index, command)

        return applied

    def diverge(self, who: str) -> None:
        self.wrong = who

    def check_agreement(self) -> None:
        """Keep writing until a quarantine occurs: a member that was down has applied too little."""
        self.heal(tuple(sorted(self.members)))
        self._try_until(lambda: bool(self.quarantined), self._propose_to_leader)
        super().check_agreement()


@pytest.fixture
def directory() -> Iterator[Path]:
    with disks() as directory:
        yield directory


def seeds(quick: int, *all_seeds: int) -> list[object]:
    """Return the seeds as parameters. All but the first `quick` ones are marked `long`."""
    others = (pytest.param(seed, marks=pytest.mark.long) for seed in all_seeds[quick:])
    return [*all_seeds[:quick], *others]


@pytest.mark.parametrize("seed", seeds(3, *range(10)))
def test_only_the_diverged_member_is_quarantined(directory: Path, seed: int) -> None:
    rng = random.Random(seed)
    world = ComparingWorld(seed, directory, members=rng.choice((3, 5)))
    wrong = rng.choice(sorted(world.members))
    world.at(rng.uniform(1.0, SECONDS / 2), lambda: world.diverge(wrong))
    world.run(SECONDS)
    assert world.violations == []
    assert list(world.quarantined) == [wrong]
    assert len(world.promises.acknowledged) >= 20


@pytest.mark.parametrize("seed", seeds(1, *range(100, 106)))
def test_members_with_equal_states_are_never_quarantined(directory: Path, seed: int) -> None:
    world = ComparingWorld(seed, directory).run(SECONDS, Faults())
    assert world.violations == []
    assert world.quarantined == {}
    assert world.chains
