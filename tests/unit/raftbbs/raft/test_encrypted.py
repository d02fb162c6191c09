"""Members with encrypted stores: the log, snapshots and key rotation."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import count

import pytest

from diegod.raftbbs.raft.engine import Engine
from diegod.raftbbs.raft.snapshot import INCOMING_DIRECTORY
from diegod.raftbbs.store import rekeying
from diegod.raftbbs.store.environment import DATA_FILE
from diegod.raftbbs.store.rekeying import NEVER, RekeyingProgress, Slice
from diegod.security.at_rest import NO_KEYS, Keyring
from tests.unit.raftbbs.raft.behind import SMALL, WRITTEN, DeferredBackground, leave_behind
from tests.unit.raftbbs.raft.lab import Lab, lab
from tests.unit.raftbbs.store.keyrings import ring

A, B = ring("A"), ring("B", "A")
PAUSE_S = Slice().pause_s


@contextmanager
def lagging(**keyrings: Keyring) -> Iterator[Lab]:
    """Yield a cluster in which C is isolated and needs a snapshot. Each member has its own keys."""
    with lab(limits=SMALL, keyrings=keyrings) as cluster:
        leave_behind(cluster)
        yield cluster


def on_disk(cluster: Lab, who: str) -> bytes:
    return (cluster.directory / who / DATA_FILE).read_bytes()


def restart(cluster: Lab, who: str, keyring: Keyring) -> None:
    cluster.crash(who)
    cluster.keyrings[who] = keyring
    cluster.start(who)


def test_encrypted_store_contains_no_plaintext_commands() -> None:
    for keyring, is_found in ((A, False), (NO_KEYS, True)):
        with lab(keyrings=dict.fromkeys("ABC", keyring)) as cluster:
            cluster.elect("A", "BC")
            cluster.step("A", b"a canary in the log and in the state")
            cluster.settle()
            assert cluster.applied("B")[-1] == b"a canary in the log and in the state"
            for each in "ABC":
                assert (b"canary in the log" in on_disk(cluster, each)) == is_found


def test_members_with_different_keys_replicate_to_each_other() -> None:
    with lab(keyrings={"A": A, "B": B}) as cluster:
        cluster.elect("A", "BC")
        cluster.step("A", b"one")
        cluster.settle()
        for who, keyring in (("B", ring("B")), ("C", A)):
            restart(cluster, who, keyring)
        cluster.settle()
        cluster.step("A", b"two")
        cluster.settle()
        for each in "ABC":
            assert cluster.applied(each) == [b"one", b"two"]


@pytest.mark.parametrize(
    ("maker", "receiver", "needed"),
    [
        (A, A, ("A",)),
        (A, B, ("B",)),
        (NO_KEYS, A, ("A",)),
        (A, ring("", "A"), ()),
        (ring("B"), ring("A", "B"), ("A",)),
    ],
)
def test_installed_snapshot_is_reencrypted_with_the_receivers_key(
    maker: Keyring, receiver: Keyring, needed: tuple[str, ...]
) -> None:
    with lagging(A=maker, B=maker, C=receiver) as cluster:
        cluster.join("C")
        cluster.settle(rounds=60)
        assert cluster.replaced == ["C"]
        assert cluster.applied("C") == WRITTEN
        assert cluster["C"].rekeying.progress == RekeyingProgress(100, receiver.active, needed)
        restart(cluster, "C", ring(receiver.active))
        cluster.step("A", b"after")
        cluster.settle()
        assert cluster.applied("C") == [*WRITTEN, b"after"]


@pytest.mark.parametrize("receiver", [NO_KEYS, ring("B")])
def test_snapshot_encrypted_with_an_unknown_key_is_rejected(receiver: Keyring) -> None:
    with lagging(A=A, B=A, C=receiver) as cluster:
        cluster.join("C")
        cluster.settle(rounds=60)
        assert cluster.replaced == []
        expected = 'it cannot be read: the store is encrypted with the key "A"'
        assert any(expected in notice for notice in cluster.notices)
        assert not (cluster.directory / "C" / INCOMING_DIRECTORY / DATA_FILE).exists()
        restart(cluster, "C", ring(receiver.active, "A"))
        cluster.settle(rounds=60)
        assert cluster.replaced == ["C"]
        assert cluster.applied("C") == WRITTEN


def test_snapshot_with_an_old_key_is_not_served_after_rotation() -> None:
    """The leader rotates from key A to key B. Member C never had key A."""
    with lagging(A=A, B=A, C=ring("B")) as cluster:
        cluster.join("C")
        cluster.settle("AC", rounds=4)
        assert cluster["A"]._upload._snapshot is not None
        cluster.isolate("C")
        restart(cluster, "A", B)
        cluster.elect("A", "B")
        cluster.join("C")
        cluster.settle(rounds=60)
        assert cluster.replaced == ["C"]
        assert cluster.applied("C") == WRITTEN


@pytest.mark.parametrize("is_made_before_the_end", [False, True])
def test_snapshot_started_during_key_rotation_is_dropped_afterwards(
    monkeypatch: pytest.MonkeyPatch, is_made_before_the_end: bool
) -> None:
    monkeypatch.setattr(rekeying, "Slice", lambda: Slice(values=3, pause_s=0.3))
    later = DeferredBackground()
    with lab(limits=SMALL, keyrings={"A": A, "B": A, "C": ring("B")}, background=later) as cluster:
        leave_behind(cluster)
        restart(cluster, "A", B)
        cluster.elect("A", "B")
        cluster.join("C")
        cluster.settle("AC", rounds=2)
        assert later.waiting
        if is_made_before_the_end:
            later.finish()
            cluster.settle("AB", rounds=1)
            assert cluster["A"]._upload._snapshot is not None
        assert cluster["A"].rekeying.due_at() != NEVER
        cluster.settle("AB", rounds=80)
        assert cluster["A"].rekeying.due_at() == NEVER
        later.finish()
        cluster.settle("AB", rounds=1)
        assert cluster["A"]._upload._snapshot is None


@pytest.fixture
def alone() -> Iterator[Lab]:
    with lab("A") as cluster:
        for number in range(100):
            cluster.step("A", b"%d" % number)
            cluster.step("A")
        yield cluster


def until_done(engine: Engine, now: float) -> tuple[float, int]:
    """Step at each deadline until rekeying finishes. Return the time and the number of steps."""
    for steps in count():
        if engine.rekeying.due_at() == NEVER:
            return now, steps
        now = max(now, engine.next_deadline())
        engine.step([], [], [], now)
    raise AssertionError


def test_key_rotation_runs_in_batches_and_the_member_is_idle_afterwards(
    alone: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rekeying, "Slice", lambda: Slice(values=10))
    expected = alone.applied("A")
    restart(alone, "A", A)
    engine = alone["A"]
    assert engine.rekeying.progress.percent < 100
    assert engine.next_deadline() - alone.now <= PAUSE_S
    then, steps = until_done(engine, alone.now)
    assert 10 <= steps <= 40
    assert then - alone.now == pytest.approx(steps * PAUSE_S, abs=0.2)
    began, steps = then, 0
    while then < began + 1.0:  # an idle member wakes only for heartbeats
        then, steps = max(then, engine.next_deadline()), steps + 1
        engine.step([], [], [], then)
    assert steps <= 13
    assert alone.applied("A") == expected


class Crashed(Exception):  # noqa: N818 - named for the event
    """A simulated process crash."""


def crash_at(number: int) -> Callable[[], None]:
    commits = count(1)

    def before_commit() -> None:
        if next(commits) == number:
            raise Crashed

    return before_commit


def test_key_rotation_resumes_after_a_crash_at_any_commit(
    alone: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rekeying, "Slice", lambda: Slice(values=25))
    expected = alone.applied("A")
    alone.keyrings["A"] = A
    crashes = 0
    while True:
        alone.crash("A")
        alone.members["A"] = alone.member_class(alone, "A")
        member = alone.members["A"]
        member.environment.before_commit = crash_at(2)
        try:
            until_done(member.engine, alone.now)
            break
        except Crashed:
            crashes += 1
    assert crashes >= 5
    assert alone.applied("A") == expected
    assert member.engine.rekeying.progress == RekeyingProgress(100, "A", ("A",))
