"""Helpers for tests in which a member needs entries that the others have compacted."""

from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, TypeVar

from diegod.raftbbs.raft.api import LogLimits
from tests.unit.raftbbs.raft.lab import Lab

T = TypeVar("T")

SMALL = LogLimits(
    log_kept_entries=4, log_cut_entries=2, snapshot_chunk_bytes=8 << 10, snapshot_chunks=2
)
WRITTEN = [b"%d" % number for number in range(20)]


def leave_behind(cluster: Lab, who: str = "C") -> None:
    """Elect A, then isolate one member while the others write and compact their logs."""
    cluster.elect("A", "BC")
    cluster.settle()
    cluster.isolate(who)
    rest = "".join(each for each in cluster.ids if each != who)
    for payload in WRITTEN:
        cluster.step("A", payload)
        cluster.settle(rest, rounds=1)
    cluster.settle(rest)
    assert cluster.leadership("A").log_first > cluster.leadership(who).log_last


class DeferredBackground:
    """A `Background` that defers its jobs until `finish` is called."""

    def __init__(self) -> None:
        self.waiting: deque[tuple[Callable[[], Any], Future[Any]]] = deque()

    def __call__(self, work: Callable[[], T], /) -> "Future[T]":
        future: Future[T] = Future()
        self.waiting.append((work, future))
        return future

    def finish(self) -> None:
        while self.waiting:
            work, future = self.waiting.popleft()
            future.set_result(work())


def run_until_snapshot_ready(cluster: Lab, who: str = "C", rounds: int = 60) -> None:
    """Run the cluster until the member has a snapshot that its next step will install."""
    for _ in range(rounds):
        cluster.now += 0.1
        for each in cluster.ids:
            if each in cluster.members:
                cluster.freeze()
                cluster.step(each)
                cluster.pump_all()
        if (waiting := cluster[who]._download._preparing) and waiting[1].done():
            return
    raise AssertionError("no copy was ready to be installed")
