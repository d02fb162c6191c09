"""Checks the writes that clients recorded against the rows that a database has after a fault."""

from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass, field
from enum import Enum
from itertools import combinations, pairwise
from typing import NamedTuple


class Write(NamedTuple):
    """An acknowledged write. The database committed it between the two times."""

    id: int
    machine: str
    writer: str  # unique for each start of the database's container
    sent_at: float
    acknowledged_at: float


class Failover(NamedTuple):
    """The claims of a volume's `last_failover`."""

    from_machine: str
    complete_until: float
    loss_s: float


class Rule(Enum):
    ONE_WRITER = "two writers accepted writes concurrently"
    PREFIX = "a write survived although an earlier one was lost"
    NO_LOSS = "writes were lost that no failover explains"
    MAX_LOSS = "the loss exceeds max_loss"
    CLAIM = "the loss contradicts last_failover"
    STAYS_LOST = "lost writes reappeared"
    NO_UNKNOWN_ROWS = "the database has rows that no client sent"


@dataclass
class Verdict:
    lost: list[Write]
    violations: dict[Rule, str]

    @property
    def loss_s(self) -> float:
        return self.lost[-1].acknowledged_at - self.lost[0].acknowledged_at if self.lost else 0.0


@dataclass
class HistoryChecker:
    """Checks one database after each fault, and reports each loss and overlap once."""

    max_loss_s: float
    _lost_ids: set[int] = field(default_factory=set)
    _overlaps: set[tuple[str, str]] = field(default_factory=set)

    def check(
        self, writes: Sequence[Write], rows: Set[int], sent: Set[int], failover: Failover | None
    ) -> Verdict:
        """Check the database's rows against the recorded writes.

        `writes` were acknowledged before `rows` were read. `sent` has every attempted id.
        """
        ordered = sorted(writes, key=lambda each: each.acknowledged_at)
        expected = [each for each in ordered if each.id not in self._lost_ids]
        verdict = Verdict([each for each in expected if each.id not in rows], {})
        found = verdict.violations
        if overlaps := set(_overlapping_writers(ordered)) - self._overlaps:
            found[Rule.ONE_WRITER] = str(sorted(overlaps))
        if reappeared := rows & self._lost_ids:
            found[Rule.STAYS_LOST] = f"{len(reappeared)} rows, from id {min(reappeared)}"
        if unknown := rows - sent:
            found[Rule.NO_UNKNOWN_ROWS] = f"{len(unknown)} rows, from id {min(unknown)}"
        if failover and max(verdict.loss_s, failover.loss_s) > self.max_loss_s:
            found[Rule.MAX_LOSS] = f"measured {verdict.loss_s:.1f} s, claimed {failover.loss_s} s"
        if verdict.lost:
            found.update(_loss_violations(expected, verdict.lost, failover))
        self._overlaps |= overlaps
        self._lost_ids = (self._lost_ids - reappeared) | {each.id for each in verdict.lost}
        return verdict


def wrongly_restored(writes: Sequence[Write], rows: Set[int], moment: float) -> list[Write]:
    """Return the earlier writes that a restore to `moment` lacks, and later ones that it has."""
    wrong = [x for x in writes if x.acknowledged_at < moment and x.id not in rows]
    return wrong + [x for x in writes if x.sent_at > moment and x.id in rows]


def longest_pause_s(writes: Sequence[Write]) -> float:
    times = sorted(each.acknowledged_at for each in writes)
    return max((later - earlier for earlier, later in pairwise(times)), default=0.0)


def _overlapping_writers(ordered: Sequence[Write]) -> Iterator[tuple[str, str]]:
    first: dict[str, Write] = {}
    for each in ordered:
        first.setdefault(each.writer, each)
    last = {each.writer: each for each in ordered}
    for old, new in combinations(first, 2):
        if last[old].acknowledged_at > first[new].sent_at:
            yield old, new


def _loss_violations(
    expected: list[Write], lost: list[Write], failover: Failover | None
) -> Iterator[tuple[Rule, str]]:
    first, last = lost[0], lost[-1]
    summary = f"lost {len(lost)} writes, from {first} to {last}"
    if failover is None or any(each.machine != failover.from_machine for each in lost):
        yield Rule.NO_LOSS, summary
        return
    later = expected[expected.index(first) :]
    if survivors := {each for each in later if each.machine == first.machine} - set(lost):
        yield Rule.PREFIX, f"{min(survivors)} survived; {summary}"
    ends_at = failover.complete_until + failover.loss_s
    if first.acknowledged_at < failover.complete_until or last.sent_at > ends_at:
        yield Rule.CLAIM, f"{failover}; {summary}"
