"""Members exchange their clock readings in Raft frames."""

from diegod.internal.v1.command_pb2 import Member, Members
from diegod.internal.v1.raft_pb2 import AppendEntries, AppendReply, RaftFrame
from diegod.models.timestamps import NS_PER_S
from diegod.raftbbs.core.clocks.cluster_clock import ClusterClock

NOW = 1_800_000_000.0
HOUR = 3600.0
NAMES = ("a", "b", "c")
MEMBERS = Members(members=[Member(member_id=name) for name in NAMES])


class Cluster:
    """A simulated cluster that exchanges heartbeats and replies without latency."""

    def __init__(self, **off_s: float) -> None:
        self.off_s = dict.fromkeys(NAMES, 0.0) | off_s
        self.clocks = {name: ClusterClock(name) for name in NAMES}
        self.elapsed_s = 0.0

    def beat(self, leader: str, *silent: str, tells: bool = True) -> None:
        self.elapsed_s += 0.1
        answers = []
        for name in NAMES:
            if name in (leader, *silent):
                continue
            heartbeat = RaftFrame(append_entries=AppendEntries())
            self.clocks[leader].tell([(name, heartbeat)], leads=True)
            self.hear(name, [(leader, heartbeat)], leader)
            answer = RaftFrame(append_reply=AppendReply())
            if tells:  # an older release does not send its clock
                self.clocks[name].tell([(leader, answer)], leads=False)
            answers.append((name, answer))
        self.hear(leader, answers, leader)

    def hear(self, name: str, frames: list[tuple[str, RaftFrame]], leader: str) -> None:
        wall_ns = int((NOW + self.elapsed_s + self.off_s[name]) * NS_PER_S)
        # The members' monotonic clocks are unrelated.
        monotonic_s = self.elapsed_s + 1000.0 * NAMES.index(name)
        self.clocks[name].hear(frames, leader, MEMBERS, monotonic_s, wall_ns)

    def lead(self, leader: str, *silent: str, tells: bool = True) -> float:
        """Return the offset of a new leader's timestamp from the true time, in seconds."""
        for _ in range(15):
            self.beat(leader, *silent, tells=tells)
        return self.clocks[leader].stamp() / NS_PER_S - NOW - self.elapsed_s


def test_a_leader_with_a_skewed_clock_uses_the_time_of_the_other_members() -> None:
    for off_s in (HOUR, -HOUR):
        assert abs(Cluster(a=off_s).lead("a")) < 0.01


def test_the_first_timestamp_after_an_outage_is_correct() -> None:
    cluster = Cluster(b=HOUR)
    for name in NAMES:
        cluster.clocks[name].time.observe(int((NOW - 8 * HOUR) * NS_PER_S), 0.0)
    assert abs(cluster.lead("a")) < 0.01
    since_ns = cluster.clocks["a"].time.stood_still_since_ns
    assert since_ns == int((NOW - 8 * HOUR) * NS_PER_S)


def test_a_skewed_clock_does_not_advance_time_while_one_member_is_down() -> None:
    cluster = Cluster(b=HOUR)
    assert abs(cluster.lead("a")) < 0.01
    assert abs(cluster.lead("b", "c")) < 0.2


def test_every_member_detects_the_skewed_clock() -> None:
    cluster = Cluster(b=HOUR)
    cluster.lead("a")
    cluster.clocks["a"].stamp()
    cluster.lead("a")
    said = {cluster.clocks[name].alarms for name in NAMES}
    [[alarm]] = said
    assert alarm.startswith("the clock of b is 60 min ahead")
    assert abs(cluster.clocks["b"].offset_s - HOUR) < 0.2
    assert abs(cluster.clocks["c"].offset_s) < 0.2
    for name in NAMES:
        off_s = cluster.clocks[name].offsets_s
        assert {each: round(off_s[each]) for each in NAMES} == {"a": 0, "b": HOUR, "c": 0}


def test_members_that_do_not_report_their_clock_are_ignored() -> None:
    """With two older peers, the leader continues from the last timestamp without a wall clock."""
    cluster = Cluster(a=HOUR)
    cluster.clocks["a"].time.observe(int(NOW * NS_PER_S), 0.0)
    assert abs(cluster.lead("a", tells=False)) < 0.2
    assert cluster.clocks["a"].alarms == ()


def test_frames_that_were_queued_during_a_stall_raise_no_alarm() -> None:
    cluster = Cluster()
    cluster.lead("a")
    old = RaftFrame(append_entries=AppendEntries())
    cluster.clocks["a"].tell([("b", old)], leads=True)
    cluster.elapsed_s += 60
    cluster.hear("b", [("a", old)], "a")
    assert not cluster.clocks["b"].alarms
