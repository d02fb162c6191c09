"""Mutants of leader election and tenure (M6, M7), and of leadership confirmation (M8)."""

from dataclasses import replace
from typing import Any

from diegod.internal.v1.raft_pb2 import PreVoteReply, VoteReply
from tests.mutants.mutant import BBS, RAFT, RING, Chance, Mutant
from tests.mutants.surgery import around, nothing, says

_ELECTIONS = "raftbbs.raft.elections:Elections"
_CONFIRMATIONS = "raftbbs.raft.confirmations:Confirmations"
_FOUND = Chance("raft", 60, must=True)


def _again(count: Any, elections: Any, peer: str, reply: VoteReply, now: float) -> None:
    elections._voters = set()
    count(elections, peer, reply, now)


def _vote_of_this_term(count: Any, elections: Any, peer: str, reply: VoteReply, now: float) -> None:
    count(elections, peer, VoteReply(term=elections._library.term), now)


def _pre_vote_of_this_term(
    count: Any, elections: Any, peer: str, reply: PreVoteReply, now: float
) -> None:
    count(elections, peer, PreVoteReply(term=elections._library.term), now)


def _of_no_lower_term(answer: Any, elections: Any, peer: str, request: Any, now: float) -> None:
    if request.term >= elections._library.term:
        answer(elections, peer, request, now)


def _at_once(before_tick: Any, elections: Any, now: float) -> None:
    library = elections._library
    if not library.leads and library.election_deadline <= now:
        elections._campaign(now)
    else:
        before_tick(elections, now)


def _append_of_no_lower_term(
    take: Any, message_filter: Any, peer: str, message: Any, now: float
) -> None:
    if message.term >= message_filter.library.term:
        take(message_filter, peer, message, now)


def _unheard(leader_id: Any, elections: Any, now: float) -> str:
    leader: str = elections._library.leader_id
    return leader


def _half_a_minute(set_timeouts: Any, adapter: Any, *timing: Any) -> None:
    set_timeouts(adapter, *timing)
    adapter._core.conf.leaderFallbackTimeout = 30.0


def _without_noop(wait: Any, confirmations: Any, *waiting: Any) -> None:
    *what, view = waiting
    wait(confirmations, *what, replace(view, noop_index=0))


def _as_if_applied(settle: Any, confirmations: Any, view: Any) -> None:
    settle(confirmations, replace(view, applied_index=1 << 60))


def _from_anyone(take: Any, confirmations: Any, peer: str, reply: Any) -> None:
    asked = confirmations._shared_requests.get(reply.id)
    take(confirmations, asked.leader_id if asked is not None else peer, reply)


async def _not_awaited(read: Any, access: Any, stale: bool) -> None:
    """Serve every read from local state immediately, even a linearizable one."""


ELECTIONS = (
    Mutant(
        "vote-per-voter",
        "M6",
        "a duplicate vote is counted again (F9)",
        around(f"{_ELECTIONS}.on_vote_reply", _again),
        ("raft/test_elections.py::test_a_vote_counts_once_and_only_from_a_voter",),
        RAFT,
    ),
    Mutant(
        "vote-of-another-term",
        "M6",
        "a vote of an earlier term counts in this one",
        around(f"{_ELECTIONS}.on_vote_reply", _vote_of_this_term),
        ("raft/test_elections.py::test_a_vote_counts_once_and_only_from_a_voter",),
        RAFT,
    ),
    Mutant(
        "stickiness",
        "M6",
        "a member that has a leader votes for another one (F8)",
        around(f"{_ELECTIONS}._has_live_leader", says(False)),
        ("raft/test_elections.py::test_member_with_a_live_leader_ignores_vote_requests",),
        RAFT,
    ),
    Mutant(
        "pre-vote",
        "M6",
        "a partitioned member raises the term, and deposes a working leader (F8)",
        around(f"{_ELECTIONS}.before_tick", _at_once),
        ("raft/test_elections.py::test_partitioned_member_does_not_raise_the_term",),
        RAFT,
    ),
    Mutant(
        "pre-vote-answer",
        "M6",
        "a member with a longer log and one with a later term reject each other forever",
        around(f"{_ELECTIONS}.on_pre_vote_request", _of_no_lower_term),
        (
            "raft/test_elections.py::test_election_succeeds_if_the_member_with_the_longer_log_has_the_lower_term",
        ),
        RAFT,
    ),
    Mutant(
        "pre-vote-unanswered",
        "M6",
        "pre-votes get no reply, so no member campaigns",
        around(f"{_ELECTIONS}.on_pre_vote_request", nothing),
        (
            "raft/test_elections.py::test_election_succeeds_if_the_member_with_the_longer_log_has_the_lower_term",
        ),
        replace(RING, must=True),
    ),
    Mutant(
        "pre-vote-for-a-shorter-log",
        "M6",
        "a member that cannot win gets pre-votes, and raises the term",
        around(f"{_ELECTIONS}._is_log_up_to_date", says(True)),
        ("raft/test_elections.py::test_candidate_with_a_shorter_log_gets_no_pre_vote",),
        RAFT,
    ),
    Mutant(
        "pre-vote-of-another-term",
        "M6",
        "a pre-vote of an earlier term counts for this campaign",
        around(f"{_ELECTIONS}.on_pre_vote_reply", _pre_vote_of_this_term),
        ("raft/test_elections.py::test_a_pre_vote_of_an_earlier_term_does_not_count",),
        RAFT,
    ),
    Mutant(
        "stale-candidate-not-told",
        "M6",
        "a candidate of an old term is never notified of the new one",
        around(f"{_ELECTIONS}.on_vote_request", _of_no_lower_term),
        ("raft/test_elections.py::test_vote_request_with_an_old_term_gets_the_current_term",),
        RAFT,
    ),
    Mutant(
        "stale-leader-not-told",
        "M6",
        "a leader of an old term is never notified of the new one",
        around("raftbbs.raft.message_filter:MessageFilter._on_append", _append_of_no_lower_term),
        ("raft/test_message_filter.py::test_append_from_an_old_term_gets_a_stale_term_reply",),
        RAFT,
    ),
    Mutant(
        "later-term-not-followed",
        "M6",
        "a leader that sees a later term does not step down",
        around(f"{_ELECTIONS}.on_stale_term", nothing),
        ("raft/test_elections.py::test_leader_steps_down_on_a_stale_term_reply",),
        RAFT,
    ),
    Mutant(
        "check-quorum",
        "M7",
        "a partitioned leader stays the leader for half a minute (F8)",
        around(
            "raftbbs.raft.pysyncobj_adapter:PySyncObjAdapter.set_election_timeouts", _half_a_minute
        ),
        (
            "raft/test_elections.py::test_partitioned_leader_steps_down",
            "raft/test_engine.py::test_two_member_cluster_cannot_commit_while_partitioned",
        ),
        RAFT,
    ),
    Mutant(
        "unheard-leader-is-named",
        "M8",
        "reads are sent to a leader that has long been silent",
        around(f"{_ELECTIONS}.leader_id", _unheard),
        (
            "raft/test_elections.py::test_leader_id_is_cleared_without_recent_leader_contact",
            "raft/test_confirmations.py::test_read_fails_immediately_without_a_leader",
        ),
    ),
    Mutant(
        "read-without-a-round",
        "M8",
        "a leader answers reads without confirming its leadership (F8)",
        around(f"{_CONFIRMATIONS}.confirmed_round", lambda original, self, view: view.round),
        (
            "raft/test_confirmations.py::test_read_on_the_leader_waits_for_a_later_heartbeat_round",
            "raft/test_confirmations.py::test_confirmation_fails_without_contact_with_a_majority",
        ),
        _FOUND,
    ),
    Mutant(
        "own-term-no-op-before-a-read",
        "M8",
        "a new leader reads before it knows what its predecessor committed",
        around(f"{_CONFIRMATIONS}._wait", _without_noop),
        ("raft/test_confirmations.py::test_read_on_a_new_leader_waits_for_its_noop_entry",),
        _FOUND,
    ),
    Mutant(
        "follower-reads-before-it-has-applied",
        "M8",
        "a follower answers a read before it has applied the read index",
        around(f"{_CONFIRMATIONS}._settle_awaiting_apply", _as_if_applied),
        ("raft/test_confirmations.py::test_follower_read_waits_until_the_read_index_is_applied",),
        RAFT,
    ),
    Mutant(
        "leader-reads-before-it-has-applied",
        "M8",
        "a leader answers reads before it has applied its committed backlog",
        around("raftbbs.raft.confirmations:_is_applied", says(True)),
        ("raft/test_confirmations.py::test_leader_read_waits_until_the_read_index_is_applied",),
        RAFT,
    ),
    Mutant(
        "read-index-from-anyone",
        "M8",
        "a read index is accepted from a member other than the queried leader",
        around(f"{_CONFIRMATIONS}.on_reply", _from_anyone),
        ("raft/test_confirmations.py::test_unsolicited_read_index_reply_is_ignored",),
    ),
    Mutant(
        "read-over-a-lost-connection",
        "M8",
        "a read whose request was lost waits until it times out",
        around(f"{_CONFIRMATIONS}.on_disconnect", nothing),
        ("raft/test_confirmations.py::test_a_read_fails_when_the_connection_is_lost",),
    ),
    Mutant(
        "reads-stale-by-default",
        "M8",
        "any member answers from its local state, regardless of the requested consistency",
        around("raftbbs.api.member_handle:MemberHandle.read", _not_awaited),
        (
            "api/test_member_handle.py::test_a_read_is_linearizable_unless_a_stale_read_is_requested",
        ),
        replace(BBS, must=True),
    ),
)
