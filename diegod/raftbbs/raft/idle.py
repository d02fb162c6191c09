"""Decides when the log is idle, so that the leader can send half as many heartbeats. It is pure.

While the log is idle, the leader delays each heartbeat by one interval, and followers add that
delay to their shortest election timeout. A pause of the leader is therefore tolerated for as long
as in a busy cluster. The longest timeout does not change, so no election starts later than that.
"""

from diegod.raftbbs.raft.api import Leadership, Timing

#: Followers change their timeout before the leader changes its interval.
_FOLLOWER_AFTER_S, _LEADER_AFTER_S = 1.0, 2.0


class IdleLog:
    def __init__(self) -> None:
        self._progress: object = None
        self._progress_at = 0.0
        self._idle_s = 0.0
        self._is_answered = False

    def observe(self, known: Leadership, now: float) -> None:
        """Record the result of a step."""
        progress = known.term, known.log_last, known.applied_index, known.matches
        if progress != self._progress or not known.leader_id:
            self._progress, self._progress_at = progress, now
        self._idle_s = now - self._progress_at
        self._is_answered = known.confirmed_round == known.round

    def heartbeat_delay_s(self, timing: Timing) -> float:
        """Return the leader's delay. A heartbeat that no majority has answered is repeated soon."""
        return timing.heartbeat_s if self._idle_s >= _LEADER_AFTER_S and self._is_answered else 0.0

    def election_delay_s(self, timing: Timing) -> float:
        """Return what a follower adds to its shortest election timeout."""
        return timing.heartbeat_s if self._idle_s >= _FOLLOWER_AFTER_S else 0.0
