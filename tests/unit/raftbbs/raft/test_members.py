"""Membership changes, one at a time, and the behaviour of members that have missed a change."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from diegod.internal.v1.raft_pb2 import RaftFrame, VoteReply
from diegod.raftbbs.raft.api import AnswerStatus, LogLimits, RaftRole
from diegod.raftbbs.raft.elections import Elections
from tests.unit.raftbbs.raft.lab import Lab, hello_of, lab

CHANGE_IN_FLIGHT = "another membership change is in progress, or this member has just become leader"


def _elect_and_settle(cluster: Lab, who: str = "A", voters: str = "BC") -> None:
    cluster.elect(who, voters)
    cluster.settle()


def _add_learner(cluster: Lab, who: str, voters: str, store_id: str = "") -> None:
    """Add a learner with an empty store through the leader A."""
    store_id = store_id or f"store-{who}"
    cluster.change("A", voters, who, **{who: store_id})
    cluster.settle()
    cluster.start_new_member(who, by="A", store_id=store_id)
    cluster.settle()


# One change at a time.


def test_second_membership_change_is_rejected_while_one_is_in_flight() -> None:
    """F5: the unmodified library accepts four, which leaves no overlap between the majorities."""
    with lab() as cluster:
        _elect_and_settle(cluster)
        cluster.isolate("A")
        assert cluster.change("A", "ABC", "D") is None
        for voters in ("AC", "AB", "AD"):
            answer = cluster.change("A", voters)
            assert answer is not None
            assert (answer.status, answer.detail) == (AnswerStatus.REFUSED, CHANGE_IN_FLIGHT)
        assert cluster.voters("A") == "ABC"
        cluster.join("A")
        cluster.settle()
        assert cluster.change("A", "AB", "D") is None


def test_new_leader_rejects_changes_until_its_noop_is_applied() -> None:
    with lab() as cluster:
        cluster.elect("A", "BC")
        cluster.isolate("A")
        answer = cluster.change("A", "AB")
        assert answer is not None
        assert answer.detail == CHANGE_IN_FLIGHT
        cluster.join("A")
        cluster.settle()
        assert cluster.change("A", "AB") is None


def test_follower_rejects_a_membership_change() -> None:
    with lab() as cluster:
        _elect_and_settle(cluster)
        answer = cluster.change("B", "AB")
        assert answer is not None
        assert answer.status is AnswerStatus.NOT_LEADER


@pytest.mark.parametrize("learners", [{}, {"C": "another"}], ids=["removed", "replaced"])
def test_alarm_is_cleared_when_its_member_is_removed_or_replaced(learners: dict[str, str]) -> None:
    with lab() as cluster:
        _elect_and_settle(cluster)
        foreign = hello_of("C", store_id="lost")
        cluster.members["A"].inbox.append(("C", RaftFrame(hello=foreign)))
        cluster.step("A")
        (alarm,) = cluster.leadership("A").alarms
        assert alarm.startswith("C is rejected: its store is 'lost'")
        cluster.crash("C")
        assert cluster.change("A", "AB", "".join(learners), **learners) is None
        cluster.settle()
        assert cluster.leadership("A").alarms == ()
        cluster.members["A"].inbox.append(("C", RaftFrame(hello=foreign)))
        assert len(cluster.step("A").refused) == 1
        assert len(cluster.leadership("A").alarms) == len(learners)


def test_membership_change_takes_effect_when_it_is_applied() -> None:
    with lab() as cluster:
        _elect_and_settle(cluster)
        cluster.change("A", "AB")
        assert cluster.voters("A") == "ABC"
        cluster.settle()
        assert [cluster.voters(who) for who in "AB"] == ["AB", "AB"]
        cluster.crash(*"AB")
        cluster.start(*"AB")
        assert [cluster.voters(who) for who in "AB"] == ["AB", "AB"]


# Campaigning.


def _campaign_two_changes_behind(cluster: Lab) -> None:
    """Make A remove C and then B, and let B campaign while it is two changes behind.

    B has both changes in its log and knows that the first is committed. C has received neither, and
    would vote for B.
    """
    _elect_and_settle(cluster)
    cluster.isolate("C")
    cluster.step("A", *(b"%d" % number for number in range(40)))
    cluster.change("A", "AB")
    _exchange(cluster)
    _apply_all(cluster, "A")
    assert cluster.voters("A") == "AB"
    cluster.change("A", "A")
    _exchange(cluster)
    _apply_all(cluster, "A")
    assert cluster.voters("A") == "A"
    assert cluster.leadership("B").log_last == cluster.leadership("A").log_last
    assert cluster.voters("B") == "ABC"
    cluster.isolate("A")
    cluster.link("B", "C")
    cluster.link("C", "B")
    _campaign(cluster, "B", "C")


def _exchange(cluster: Lab) -> None:
    """Deliver A's frames to B and B's replies to A, with one step each."""
    cluster.pump("A", "B")
    cluster.step("B")
    cluster.pump("B", "A")
    cluster.step("A")


def _apply_all(cluster: Lab, who: str) -> None:
    while cluster.leadership(who).applied_index < cluster.leadership(who).commit_index:
        cluster.step(who)


def _campaign(cluster: Lab, who: str, voter: str) -> None:
    """Expire the election timeout of `who`, and run one election attempt with one voter."""
    cluster.expire(who)
    for _ in range(4):
        cluster.step(who)
        cluster.pump(who, voter)
        cluster.step(voter)
        cluster.pump(voter, who)
    cluster.freeze()


SLOW = LogLimits(apply_entries=2)


def test_member_two_membership_changes_behind_does_not_start_an_election() -> None:
    with lab(limits=SLOW) as cluster:
        _campaign_two_changes_behind(cluster)
        assert cluster.leadership("B").role is RaftRole.FOLLOWER
        assert cluster.leadership("A").leads
        _apply_all(cluster, "B")
        assert cluster.voters("B") in ("AB", "A")
        _campaign(cluster, "B", "C")
        assert not cluster.leadership("B").leads


def test_campaigning_with_unapplied_changes_would_elect_two_leaders(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Show that the previous test can fail."""
    monkeypatch.setattr(Elections, "_may_campaign", lambda elections: True)
    with lab(limits=SLOW) as cluster:
        _campaign_two_changes_behind(cluster)
        assert cluster.leadership("B").leads
        assert cluster.leadership("A").leads


def test_uncommitted_membership_change_does_not_block_an_election() -> None:
    """A majority has the change in its log when all crash. One of them must be able to lead."""
    with lab() as cluster:
        _elect_and_settle(cluster)
        cluster.change("A", "AB")
        cluster.pump("A", "B")
        cluster.step("B")
        cluster.crash(*"ABC")
        cluster.start(*"ABC")
        assert cluster.voters("B") == "ABC"
        cluster.elect("B", "AC")
        cluster.settle("AB")
        assert cluster.voters("B") == "AB"


# Learners.


def test_learner_receives_entries_but_does_not_count_for_commits() -> None:
    with lab("ABC", initial="AB") as cluster:
        _elect_and_settle(cluster, voters="B")
        _add_learner(cluster, "C", "AB")
        cluster.step("A", b"for all")
        cluster.settle()
        assert cluster.applied("C")[-1] == b"for all"
        cluster.isolate("B")
        before = cluster.leadership("A").commit_index
        cluster.step("A", b"of one")
        cluster.settle("AC", rounds=3)
        assert cluster.leadership("A").matches["C"] == cluster.leadership("A").log_last
        assert cluster.leadership("A").commit_index == before
        assert not cluster["A"]._peers.is_majority({"C"})


def test_leader_that_reaches_only_learners_steps_down() -> None:
    with lab("ABC", initial="AB") as cluster:
        _elect_and_settle(cluster, voters="B")
        _add_learner(cluster, "C", "AB")
        cluster.isolate("B")
        assert cluster.leadership("A").leads
        cluster.settle("AC", rounds=12)
        assert not cluster.leadership("A").leads


def test_heartbeat_replies_from_learners_do_not_confirm_leadership() -> None:
    with lab("ABC", initial="AB") as cluster:
        _elect_and_settle(cluster, voters="B")
        _add_learner(cluster, "C", "AB")
        cluster.isolate("B")
        cluster["A"].request_confirmation(7)
        cluster.settle("AC", rounds=3)
        assert 7 not in cluster.confirmations


def test_learner_serves_linearizable_reads() -> None:
    with lab("ABC", initial="AB") as cluster:
        _elect_and_settle(cluster, voters="B")
        _add_learner(cluster, "C", "AB")
        cluster.step("A", b"written")
        cluster.step("C", reads=1)
        cluster.settle()
        [read] = cluster.reads.values()
        assert read.ok
        assert cluster.applied("C")[-1] == b"written"


def test_a_learner_does_not_campaign() -> None:
    with lab("ABC", initial="AB") as cluster:
        _elect_and_settle(cluster, voters="B")
        _add_learner(cluster, "C", "AB")
        for _ in range(20):
            cluster.expire("C")
            assert cluster.step("C").leadership.role is RaftRole.FOLLOWER
            assert cluster["C"].next_deadline() > cluster.now + 0.4
        assert "pre_vote_request" not in cluster.kinds("C", "A")
        assert cluster.leadership("C").term == 1


def test_the_vote_of_a_learner_is_not_counted() -> None:
    with lab("ABC", initial="AB") as cluster:
        _elect_and_settle(cluster, voters="B")
        _add_learner(cluster, "C", "AB")
        cluster.isolate("B")
        cluster.crash("A")
        cluster.start("A")
        for _ in range(3):
            _campaign(cluster, "A", "C")
        assert not cluster.leadership("A").leads
        assert cluster.leadership("A").term == 1


def test_learner_unaware_of_its_promotion_still_votes() -> None:
    """The only voter promotes the learner, and crashes before the learner is notified."""
    with lab("AB", initial="A") as cluster:
        cluster.elect("A", "")
        cluster.settle()
        _add_learner(cluster, "B", "A")
        cluster.change("A", "AB", B="store-B")
        cluster.settle("A")
        assert (cluster.voters("A"), cluster.voters("B")) == ("AB", "A")
        cluster.crash("A")
        cluster.start("A")
        cluster.elect("A", "B")
        cluster.settle()
        assert cluster.voters("B") == "AB"


def test_learner_is_ready_for_promotion_when_it_has_caught_up() -> None:
    with lab("ABC", initial="AB", limits=LogLimits(learner_lag_entries=3)) as cluster:
        _elect_and_settle(cluster, voters="B")
        cluster.change("A", "AB", "C", C="store-C")
        cluster.settle()
        assert cluster.leadership("A").ready_learners == ()
        cluster.start_new_member("C", by="A")
        cluster.settle()
        assert cluster.leadership("A").ready_learners == ("C",)
        assert cluster.leadership("B").ready_learners == ()
        cluster.step("A", *(b"%d" % number for number in range(4)))
        assert cluster.leadership("A").ready_learners == ()
        cluster.settle()
        assert cluster.leadership("A").ready_learners == ("C",)
        cluster.isolate("C")
        cluster.step("A")
        assert cluster.leadership("A").ready_learners == ()


def test_promoted_learner_counts_for_commits_and_can_lead() -> None:
    with lab("ABC", initial="AB") as cluster:
        _elect_and_settle(cluster, voters="B")
        _add_learner(cluster, "C", "AB")
        cluster.change("A", "ABC", C="store-C")
        cluster.settle()
        assert [cluster.voters(who) for who in "ABC"] == ["ABC"] * 3
        cluster.isolate("B")
        cluster.step("A", b"of two")
        cluster.settle("AC")
        assert cluster.applied("A")[-1] == cluster.applied("C")[-1] == b"of two"
        cluster.crash("A")
        cluster.join("B")
        cluster.elect("C", "B")


# Replaced disks.


def _replace_disk_of_b(cluster: Lab) -> None:
    """Lose B's disk, and make A and C list B as a learner with a new store."""
    _elect_and_settle(cluster)
    cluster.lose_disk("B")
    cluster.change("A", "AC", "B", B="new")
    cluster.settle("AC")
    assert cluster.voters("A") == cluster.voters("C") == "AC"


def test_voter_restarted_on_its_replaced_old_disk_cannot_vote() -> None:
    with lab() as cluster:
        _replace_disk_of_b(cluster)
        (cluster.directory / "B-old").rename(cluster.directory / "B")
        cluster.crash("A")
        cluster.start("B")
        for _ in range(4):
            _campaign(cluster, "C", "B")
            _campaign(cluster, "B", "C")
        assert not cluster.leadership("C").leads
        assert not cluster.leadership("B").leads
        known = "its store is 'store-B', but 'new' is expected: it must not vote"
        assert known in {rejection.reason for _, rejection in cluster.refused}


def test_voter_with_a_replaced_disk_votes_again_after_promotion() -> None:
    with lab() as cluster:
        _replace_disk_of_b(cluster)
        cluster.start_new_member("B", by="A", store_id="new")
        cluster.settle()
        assert cluster.applied("B") == cluster.applied("A")
        cluster.change("A", "ABC", B="new")
        cluster.settle()
        cluster.crash("A")
        cluster.elect("C", "B")


def test_match_index_is_reset_when_a_disk_is_replaced() -> None:
    with lab() as cluster:
        _elect_and_settle(cluster)
        cluster.step("A", b"acknowledged by the old disk")
        cluster.settle()
        assert cluster.leadership("A").matches["B"] == cluster.leadership("A").log_last
        cluster.lose_disk("B")
        cluster.change("A", "AC", "B", B="new")
        cluster.settle("AC")
        assert cluster.leadership("A").matches["B"] == 0
        assert cluster.leadership("A").ready_learners == ()


@contextmanager
def _new_disk_unknown_to_e() -> Iterator[Lab]:
    """Yield a cluster in which B votes with a new disk, and E still has the first member list."""
    with lab("ABCDE") as cluster:
        _elect_and_settle(cluster, voters="BCDE")
        cluster.isolate("E")
        cluster.lose_disk("B")
        cluster.change("A", "ACDE", "B", B="new")
        cluster.settle("ACD")
        cluster.start_new_member("B", by="A", store_id="new")
        cluster.isolate("E")
        cluster.settle("ABCD")
        cluster.change("A", "ABCDE", B="new")
        cluster.settle("ABCD")
        assert cluster["B"].members.revision > cluster["E"].members.revision == 0
        yield cluster


def test_member_with_an_old_member_list_ignores_votes_of_a_peer_with_a_new_disk() -> None:
    with _new_disk_unknown_to_e() as cluster:
        cluster.crash("A")
        cluster.join("E")
        cluster.queues["B", "E"].clear()
        cluster["B"]._library.resign()
        cluster.campaign("E")
        term = cluster.leadership("E").term
        for voter in "BC":
            vote = RaftFrame(vote_reply=VoteReply(term=term))
            cluster.members["E"].inbox += [(voter, vote), (voter, vote)]
        assert cluster.step("E").leadership.role is RaftRole.CANDIDATE
        assert not [each for _, each in cluster.refused if "vote_reply" in each.reason]


def test_member_with_an_old_member_list_elects_and_follows_a_peer_with_a_new_disk() -> None:
    with _new_disk_unknown_to_e() as cluster:
        cluster.crash("A")
        cluster.crash("D")
        cluster.join("E")
        for source, target in (("B", "E"), ("E", "B")):
            cluster.pump(source, target)
        cluster.step("E")
        cluster.elect("B", "CE")
        cluster.settle()
        assert cluster["E"].members == cluster["B"].members
        assert cluster.applied("E") == cluster.applied("B")


# Removed members.


def test_removed_member_does_not_disrupt_the_leader() -> None:
    with lab() as cluster:
        _elect_and_settle(cluster)
        cluster.cut("A", "C")
        cluster.change("A", "AB")
        cluster.settle()
        assert cluster.voters("A") == cluster.voters("B") == "AB"
        cluster.join("C")
        for _ in range(10):
            cluster["C"]._library.election_deadline = cluster.now
            cluster.step("C")
            cluster.settle(rounds=1)
        assert cluster.leadership("A").leads
        assert cluster.leadership("A").term == cluster.leadership("B").term == 1
        reasons = {(who, rejection.reason) for who, rejection in cluster.refused}
        assert ("A", "it is not a member of this cluster, or was removed") in reasons
        assert ("B", "it is not a member of this cluster, or was removed") in reasons


def test_removed_leader_steps_down_and_votes_for_the_remaining_member() -> None:
    """B is elected with its own removal in its log. A then needs B's vote, and gets it."""
    with lab("AB") as cluster:
        _elect_and_settle(cluster, voters="B")
        cluster.change("A", "A")
        cluster.pump("A", "B")
        cluster.step("B")
        cluster.crash(*"AB")
        cluster.start(*"AB")
        cluster.elect("B", "A")
        while cluster.leadership("B").leads:
            cluster.pump("B", "A")
            cluster.step("A")
            cluster.pump("A", "B")
            cluster.step("B")
        cluster.queues["B", "A"].clear()
        assert (cluster.voters("A"), cluster.voters("B")) == ("AB", "A")
        cluster.elect("A", "B")
        cluster.settle()
        assert cluster.voters("A") == "A"
        assert cluster.leadership("A").leads


def test_member_follows_a_leader_missing_from_its_member_list() -> None:
    """D joins while C is isolated, and is then the only member that can win an election."""
    with lab("ABCD", initial="ABC") as cluster:
        _elect_and_settle(cluster)
        cluster.isolate("C")
        cluster.change("A", "ABC", "D", D="store-D")
        cluster.settle("AB")
        cluster.start_new_member("D", by="A")
        cluster.isolate("C")
        cluster.settle("ABD")
        cluster.change("A", "ABCD", D="store-D")
        cluster.settle("ABD")
        cluster.isolate("B")
        cluster.step("A", b"only with D")
        cluster.settle("AD", rounds=2)
        cluster.crash("A")
        cluster.join("B")
        cluster.join("C")
        assert (cluster.voters("B"), cluster.voters("C")) == ("ABCD", "ABC")
        cluster.elect("D", "BC")
        cluster.settle()
        assert cluster.voters("C") == "ABCD"
        assert cluster.applied("C") == cluster.applied("D")


# Leadership transfer.


def test_leadership_transfer_elects_the_target_although_the_leader_is_alive() -> None:
    with lab() as cluster:
        _elect_and_settle(cluster)
        cluster.step("A", b"before")
        cluster["A"].request_transfer(1, "B")
        for _ in range(8):
            cluster.now += 0.01
            for who in "ABC":
                cluster.step(who)
            cluster.pump_all()
        assert cluster.leadership("B").leads
        assert cluster.leadership("B").term == 2
        [answer] = cluster.transfers
        assert (answer.id, answer.ok) == (1, True)
        cluster.settle()
        assert all(b"before" in cluster.applied(who) for who in "ABC")


def test_transfer_without_a_target_picks_the_most_up_to_date_voter() -> None:
    with lab() as cluster:
        _elect_and_settle(cluster)
        cluster.cut("A", "B")
        cluster.step("A", b"B lacks it")
        cluster.settle("AC", rounds=2)
        cluster.link("A", "B")
        cluster["A"].request_transfer(1, "")
        assert cluster.step("A").leadership.transfers_to == "C"


def test_proposals_are_rejected_during_a_transfer() -> None:
    with lab() as cluster:
        _elect_and_settle(cluster)
        cluster.cut("B", "A")
        cluster["A"].request_transfer(1, "B")
        result = cluster.step("A", b"too late")
        assert result.answers[0].status is AnswerStatus.REFUSED
        assert result.answers[0].detail == "leadership is being transferred to B"
        cluster.change("A", "AB")
        assert cluster.voters("A") == "ABC"


def test_transfer_times_out_and_the_leader_resumes() -> None:
    with lab() as cluster:
        _elect_and_settle(cluster)
        cluster.cut("B", "A")
        cluster["A"].request_transfer(1, "B")
        cluster.step("A", b"B never acknowledges it")
        cluster.settle("AC", rounds=12)
        [answer] = cluster.transfers
        assert not answer.ok
        assert answer.detail == "B did not take over: this member is still the leader"
        cluster.step("A", b"after")
        cluster.settle("AC")
        assert cluster.applied("A")[-1] == b"after"
        assert cluster.leadership("A").term == 1


def test_timeout_now_is_sent_only_after_the_target_catches_up() -> None:
    with lab() as cluster:
        _elect_and_settle(cluster)
        cluster.cut("B", "A")
        cluster.step("A", b"B has not acknowledged it")
        cluster["A"].request_transfer(1, "B")
        cluster.step("A")
        cluster.step("A", seconds=0.1)
        assert cluster.leadership("A").transfers_to == "B"
        assert "timeout_now" not in cluster.kinds("A", "B")
        cluster.pump("A", "B")
        cluster.link("B", "A")
        for _ in range(4):
            cluster.step("B", seconds=0.05)
            cluster.pump("B", "A")
            cluster.step("A", seconds=0.05)
            if "timeout_now" in cluster.kinds("A", "B"):
                break
            cluster.pump("A", "B")
        assert "timeout_now" in cluster.kinds("A", "B")


@pytest.mark.parametrize(
    ("to", "why"),
    [
        ("D", "D is not one of the other voters in this cluster"),
        ("A", "A is not one of the other voters in this cluster"),
        ("C", "C is not connected"),
    ],
)
def test_transfer_to_an_invalid_target_is_rejected(to: str, why: str) -> None:
    with lab("ABCD", initial="ABC") as cluster:
        _elect_and_settle(cluster)
        _add_learner(cluster, "D", "ABC")
        cluster.isolate("C")
        cluster["A"].request_transfer(1, to)
        cluster.step("A")
        [answer] = cluster.transfers
        assert (answer.ok, answer.detail) == (False, why)


def test_transfer_is_rejected_on_a_follower_or_during_a_membership_change() -> None:
    with lab() as cluster:
        _elect_and_settle(cluster)
        cluster.isolate("A")
        cluster.change("A", "AB")
        cluster["A"].request_transfer(1, "B")
        cluster["B"].request_transfer(2, "C")
        cluster.step("A")
        cluster.step("B")
        assert [(each.id, each.ok, each.detail) for each in cluster.transfers] == [
            (1, False, CHANGE_IN_FLIGHT),
            (2, False, "this member is not the leader"),
        ]


def test_timeout_now_from_an_earlier_term_is_ignored() -> None:
    with lab() as cluster:
        _elect_and_settle(cluster)
        cluster["A"].request_transfer(1, "B")
        cluster.step("A")
        late = list(cluster.queues["A", "B"])
        cluster.cut("A", "B")
        cluster.elect("C", "B")
        cluster.members["B"].inbox += [("A", frame) for frame in late]
        cluster.settle("BC", rounds=3)
        assert cluster.leadership("C").leads
        assert cluster.leadership("B").role is RaftRole.FOLLOWER
        assert cluster.leadership("B").term == 2
