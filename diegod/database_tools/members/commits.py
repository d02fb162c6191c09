"""Follows how long the primary's commits wait, and decides what to do about it. Pure.

It measures time, because a standby that blocks all commits is only a few bytes behind.
"""

import math
from collections import deque
from collections.abc import Collection, Mapping
from enum import StrEnum
from typing import NamedTuple

from diegod.database_tools.members.rules import StreamingStandby

#: A standby is slow with this lag, and current with at most the lag of one sample.
_SLOW_S, _CURRENT_S = 5, 3
#: After a load that has delayed both standbys, the second has this long to catch up.
_CATCH_UP_S = 10
#: An excluded standby must keep up for this long, which covers two WAL switches.
_PROBATION_S = 65
#: After this time without progress, the primary checks whether it is the cause.
STALLED_S = 15
#: A slow download takes this long, and this many times as long as one from the third member.
_SLOW_DOWNLOAD_S, _SLOW_FACTOR = 1.5, 5


class Fault(StrEnum):
    """Why a primary withdraws. The values are names of `DatabaseFailover.Cause`."""

    DISK_HANGS = "DISK_HANGS"
    DISK_FULL = "DISK_FULL"
    SLOW_LINK = "SLOW_LINK"


class Sample(NamedTuple):
    flushed: int  # the primary's WAL position
    standbys: Mapping[str, StreamingStandby]
    waiting: Collection[str]  # the transactions whose commits wait for a standby
    uses_disk: bool  # a process waits for a read or a write


class Examination(NamedTuple):
    """A standby's measurements, with its times to download from the two other members."""

    is_fit: bool  # its disk works, and its Patroni sees a standby that it could promote
    primary_s: float
    standby_s: float


class CommitWatch:
    def __init__(self, now: float) -> None:
        self.sample = Sample(0, {}, (), uses_disk=False)
        self.excluded = ""  # the standby for which commits should not wait
        self.excluded_at = self.flushed_at = self._sampled_at = self._lagged_at = now
        self._both_lagged_at = -math.inf
        self._positions: deque[tuple[float, int]] = deque(maxlen=100)  # when each was first seen
        self._waiting_since: dict[str, float] = {}

    def add(self, sample: Sample, now: float) -> None:
        if sample.flushed != self.sample.flushed:
            self._positions.append((now, sample.flushed))
            self.flushed_at = now
        self.sample, self._sampled_at = sample, now
        self._waiting_since = {x: self._waiting_since.get(x, now) for x in sample.waiting}
        if (excluded := self._exclusion(now)) != self.excluded:
            self.excluded, self.excluded_at = excluded, now

    def _lag_s(self, standby: StreamingStandby, now: float) -> float:
        return now - next((at for at, end in self._positions if end > standby.flushed), now)

    def _exclusion(self, now: float) -> str:
        """Patroni handles a standby that has disconnected, so only one of two is excluded."""
        standbys = self.sample.standbys
        if len(standbys) != 2:
            return ""
        lags = sorted((self._lag_s(each, now), name) for name, each in standbys.items())
        (best_s, best), (worst_s, worst) = lags
        if best_s > _CURRENT_S:
            self._both_lagged_at = now
        if worst_s >= _SLOW_S:
            self._lagged_at = now
            is_alone = now > self._both_lagged_at + _CATCH_UP_S
            if self.sample.waiting and is_alone and standbys[worst].is_synchronous:
                # Patroni prefers a synchronous standby, so the better one must first become that.
                return worst if standbys[best].is_synchronous else ""
        return self.excluded if now < self._lagged_at + _PROBATION_S else ""

    def standbys(self, now: float) -> Mapping[str, StreamingStandby]:
        """Return the standbys that are known to be streaming."""
        return self.sample.standbys if now - self._sampled_at < _SLOW_S else {}

    def commit_wait_s(self) -> float:
        return self._sampled_at - min(self._waiting_since.values(), default=self._sampled_at)

    def is_stalled(self, now: float) -> bool:
        """Whether commits wait, or the server has stopped answering, as during its shutdown."""
        return max(self.commit_wait_s(), now - self._sampled_at) >= STALLED_S

    def suspects_disk(self, now: float) -> bool:
        is_silent = now - self._sampled_at > _CURRENT_S
        return is_silent or (self.sample.uses_disk and self.flushed_at < self._sampled_at)


def own_fault(standbys: Collection[Examination], *, disk_hangs: bool) -> Fault | None:
    """Return the primary's fault, unless the standbys have it too, as under a common load."""
    if not all(each.is_fit for each in standbys):
        return None
    if disk_hangs:
        return Fault.DISK_HANGS
    limits = ((x.primary_s, max(_SLOW_DOWNLOAD_S, _SLOW_FACTOR * x.standby_s)) for x in standbys)
    return Fault.SLOW_LINK if all(took >= limit for took, limit in limits) else None
