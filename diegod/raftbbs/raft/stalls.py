"""Decides when a member reports to its peers that it is alive, but busy. It does no I/O.

A member sends nothing while its step flushes to disk, and a flush takes over a second when
containers write heavily. Without these reports, peers would start an election. The reports affect
only timeouts: reads and leases still need a round of heartbeats that a majority has answered.
"""

from diegod.internal.v1.raft_pb2 import Busy, RaftFrame
from diegod.raftbbs.raft.api import Leadership

CHECK_INTERVAL_S = 0.1
#: A step that takes longer is a stall. The first report arrives before the shortest timeout.
STALL_S = 0.2
#: A leader whose disk hangs, or is slow for more than a fifth of the time, is still replaced.
CREDIT_MAX_S = 3.0
_REFILL_RATE = 0.25


class StallReports:
    def __init__(self) -> None:
        self._credit_s = CREDIT_MAX_S
        self._pause_s = CHECK_INTERVAL_S

    def pause_s(self, step_s: float) -> float:
        """Return the time until the next check: no step can become a stall any sooner."""
        self._pause_s = max(STALL_S - step_s, CHECK_INTERVAL_S)
        return self._pause_s

    def check(self, leadership: Leadership, step_s: float) -> RaftFrame | None:
        """Return a Busy frame to send to all peers, or None if no report is due.

        `step_s` is how long the current step has been running.
        """
        if step_s < STALL_S:
            self._credit_s = min(CREDIT_MAX_S, self._credit_s + _REFILL_RATE * self._pause_s)
            return None
        if self._credit_s < CHECK_INTERVAL_S:
            return None
        self._credit_s -= CHECK_INTERVAL_S
        return RaftFrame(busy=Busy(term=leadership.term, leads=leadership.leads))
