"""One member's part in cluster time: it exchanges clock readings and, as leader, stamps entries.

All times that are passed in belong to one tick: its monotonic clock in seconds and its wall clock
in nanoseconds.
"""

from collections.abc import Mapping, Sequence

from diegod.internal.v1.command_pb2 import Members
from diegod.internal.v1.raft_pb2 import MemberClock, RaftFrame
from diegod.models.timestamps import NS_PER_S
from diegod.raftbbs.core.clocks.clock_alarms import CLOCK_SKEW_S_MAX, clock_alarms
from diegod.raftbbs.core.clocks.member_clocks import HEARD_S, MemberClocks, agreement
from diegod.raftbbs.core.clocks.replicated_time import ReplicatedTime

_LOOK_FOR_ALARMS_S = 1.0

PeerFrames = Sequence[tuple[str, RaftFrame]]


class ClusterClock:
    def __init__(self, member_id: str) -> None:
        self.time = ReplicatedTime(0, 0.0)
        self.alarms: Sequence[str] = ()
        self.offsets_s: Mapping[str, float] = {}
        """How far the clock of each reporting voter is ahead of the cluster's time."""
        self._member_id = member_id
        self._clocks = MemberClocks()
        self._voters: list[str] = []
        self._now_s = 0.0
        self._wall_ns = 0
        self._alarms_at_s = float("-inf")  # the time of the next check for alarms

    def hear(
        self, frames: PeerFrames, leader_id: str, members: Members, now_s: float, wall_ns: int
    ) -> None:
        """Record the received clock readings at the start of a tick.

        Each member sends its own reading, and the leader sends those of all members.
        """
        if self._now_s and now_s - self._now_s > CLOCK_SKEW_S_MAX:
            self._alarms_at_s = now_s + HEARD_S  # after a stall, queued frames have old readings
        self._now_s, self._wall_ns = now_s, wall_ns
        self._voters = [each.member_id for each in members.members if not each.learner]
        self._clocks.heard(self._member_id, wall_ns, now_s)
        for peer, frame in frames:
            if frame.clock_ns:
                self._clocks.heard(peer, frame.clock_ns, now_s)
            if frame.time_ns and peer == leader_id:
                self.time.told(frame.time_ns, now_s)
                for other in frame.clocks:
                    if other.member_id != self._member_id:
                        self._clocks.heard(other.member_id, other.clock_ns, now_s)
        if now_s >= self._alarms_at_s:
            self._alarms_at_s = now_s + _LOOK_FOR_ALARMS_S
            time_ns = self.time.now_ns(now_s)
            clocks = self._reported_clocks()
            self.alarms = clock_alarms(clocks, len(self._voters), time_ns)
            ahead = {each: (clock - time_ns) / NS_PER_S for each, clock in clocks.items()}
            self.offsets_s = ahead if time_ns else {}

    def stamp(self) -> int:
        """Return the cluster time for the leader's next entry."""
        agreed = agreement(self._reported_clocks().values(), len(self._voters))
        return self.time.next_stamp(self._now_s, self._wall_ns, agreed)

    def tell(self, frames: PeerFrames, *, leads: bool) -> None:
        """Add the clock readings to every frame that this tick sends."""
        clocks = self._reported_clocks() if leads and frames else {}
        clocks.pop(self._member_id, None)
        others = [MemberClock(member_id=each, clock_ns=clock) for each, clock in clocks.items()]
        for _, frame in frames:
            frame.clock_ns = self._wall_ns
            if leads and frame.HasField("append_entries"):
                frame.time_ns = self.time.now_ns(self._now_s)
                frame.clocks.extend(others)

    @property
    def offset_s(self) -> float:
        """Return how far this member's wall clock is ahead of cluster time, or 0 if unknown."""
        now_ns = self.time.now_ns(self._now_s)
        return (self._wall_ns - now_ns) / NS_PER_S if now_ns else 0.0

    def _reported_clocks(self) -> dict[str, int]:
        return self._clocks.now(self._voters, self._now_s)
