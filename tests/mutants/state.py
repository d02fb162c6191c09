"""Mutants of M9, M13 and M14, and of the store's guarantees for watches and timestamps."""

import time
from dataclasses import replace
from typing import Any

from google.protobuf.message import DecodeError

from diegod.models.errors import Reason
from diegod.raftbbs import core
from diegod.raftbbs.core.clocks.member_clocks import AgreedTime
from diegod.raftbbs.core.decision import Refused
from diegod.raftbbs.raft.api import AnswerStatus, Fatal
from diegod.raftbbs.store.envelope import EnvelopeError
from tests.mutants.mutant import BBS, RAFT, RING, Chance, Mutant
from tests.mutants.surgery import around, never_fails, nothing, rewrite, says, without

_CORE = "raftbbs.raft.pysyncobj_adapter:_Core"
_WRITER = "raftbbs.store.state:StateWriter"


def _unguarded(decided: Any, state: Any, command: Any, context: Any) -> Any:
    return core.apply(state, command, context)


def _damage_is_an_answer(decided: Any, state: Any, command: Any, context: Any) -> Any:
    try:
        return decided(state, command, context)
    except (EnvelopeError, DecodeError):
        return Refused(Reason.INVALID_REQUEST, "the row can't be read")


def _own_clock(advance: Any, writer: Any, at_ns: int, *since: int) -> None:
    advance(writer, time.time_ns())


def _as_stamped(advance: Any, writer: Any, at_ns: int, *since: int) -> None:
    writer.now = replace(writer.now, at_ns=at_ns)


def _by_its_own_clock(stamp: Any, replicated: Any, now_s: float, wall_ns: int, agreed: Any) -> int:
    """Compute the timestamp from the local clock alone, ignoring the other members' clocks."""
    return int(stamp(replicated, now_s, wall_ns, AgreedTime(wall_ns, wall_ns)))


def _mark_not_moved(compact: Any, writer: Any) -> None:
    compacted = writer.now.compacted
    compact(writer)
    writer.now = replace(writer.now, compacted=compacted)


def _begun_twice(begin: Any, library: Any, *arguments: Any) -> None:
    begin(library, *arguments)
    if library.applied_index > 1:
        library._core._SyncObj__raftLastApplied -= 1


def _unknown_is_not_applied(expire: Any, engine: Any) -> None:
    expire(engine)
    engine._answers = [
        replace(answer, status=AnswerStatus.NOT_LEADER)
        if answer.status is AnswerStatus.UNKNOWN
        else answer
        for answer in engine._answers
    ]


def _refused_as_not_applied(refusal: Any, answer: Any) -> Any:
    return refusal(replace(answer, status=AnswerStatus.NOT_LEADER))


def _waiting_without_bounds(submit: Any, member: Any, *arguments: Any) -> Any:
    member._submitted = _Uncounted(member._submitted)
    return submit(member, *arguments)


class _Uncounted(dict):  # type: ignore[type-arg]
    def __len__(self) -> int:
        return 0


def _told_before_its_entry(newer: Any, changes: Any, revision: int) -> Any:
    return newer(changes, revision - 1)


def _left_out(tell: Any, feed: Any, watcher: Any, entry: Any) -> None:
    """Silently drop the entry if the watcher's queue is full."""
    if not watcher.entries.full():
        tell(feed, watcher, entry)


def _one_by_one(publish: Any, feed: Any, revision: int, changes: Any) -> None:
    for change in changes:
        publish(feed, change.revision, [change])


def _but_the_first(publish: Any, feed: Any, revision: int, changes: Any) -> None:
    """Do not publish the first entry after a start or a snapshot installation."""
    if not hasattr(feed, "has_begun"):
        feed.has_begun, changes = True, ()
    publish(feed, revision, changes)


def _left_untold(concerned: Any, feed: Any, change: Any) -> Any:
    known = type(change)()
    known.CopyFrom(change)
    known.left_cell_id = ""
    return concerned(feed, known)


STATE = (
    Mutant(
        "entry-that-fails-is-passed-over",
        "M9",
        "an entry that could not be applied counts as applied (F4)",
        around("raftbbs.raft.engine:Engine._apply", never_fails(Fatal)),
        ("raft/test_engine.py::test_exception_while_applying_an_entry_is_fatal",),
    ),
    Mutant(
        "pickled-commands",
        "M9",
        "the library's own apply unpickles log entries (F15)",
        without(f"{_CORE}._SyncObj__doApplyCommand"),
        ("raft/test_pysyncobj_adapter.py::test_commands_are_never_pickled_or_unpickled",),
    ),
    Mutant(
        "members-change-through-the-library",
        "M9",
        "a pickled change of members in the log is carried out (F5)",
        without(f"{_CORE}._SyncObj__parseChangeClusterRequest"),
        ("raft/test_pysyncobj_adapter.py::test_library_membership_changes_are_disabled",),
    ),
    Mutant(
        "illegal-keys-reach-apply",
        "M9",
        "a name that is not a valid store key is written",
        around("raftbbs.core.keys:illegal_keys", says(None)),
        ("core/test_rules.py::test_a_name_that_is_not_a_valid_key_is_rejected",),
    ),
    Mutant(
        "mistake-in-a-rule-ends-the-member",
        "M9",
        "one command that crashes a rule stops every member permanently",
        around("raftbbs.replica:_decided", _unguarded),
        ("test_replica.py::test_an_exception_in_a_rule_fails_only_that_command",),
    ),
    Mutant(
        "damage-is-an-answer",
        "M9",
        "a member that can't read its row answers, and differs from the others",
        around("raftbbs.replica:_decided", _damage_is_an_answer),
        ("test_replica.py::test_a_damaged_row_stops_the_member_instead_of_failing_the_command",),
    ),
    Mutant(
        "apply-reads-a-clock",
        "M9",
        "each member writes its own time into the state",
        around(f"{_WRITER}.advance_time", _own_clock),
        ("store/test_state.py::test_two_members_that_apply_the_same_entries_are_equal",),
        replace(RING, seeds=3),
    ),
    Mutant(
        "applied-once-more-after-a-start",
        "M9",
        "a member that starts applies its last entry again",
        around("raftbbs.raft.pysyncobj_adapter:PySyncObjAdapter.__init__", _begun_twice),
        ("raft/test_engine.py::test_entries_are_not_reapplied_after_a_restart",),
        replace(RING, seeds=12, must=True),
    ),
    Mutant(
        "forwarded-proposals",
        "M13",
        "a proposal that a follower forwards is never answered (F7)",
        around("raftbbs.raft.pysyncobj_adapter:_Transport._reject_forwarding", nothing),
        ("raft/test_engine.py::test_follower_answers_a_proposal_with_not_leader",),
    ),
    Mutant(
        "unknown-is-said-to-be-not-applied",
        "M13",
        "a proposal that may still be committed is reported as not applied (F7)",
        around("raftbbs.raft.engine:Engine._expire", _unknown_is_not_applied),
        ("raft/test_engine.py::test_proposal_that_times_out_has_an_unknown_outcome",),
        RAFT,
    ),
    Mutant(
        "unknown-reaches-clients-as-not-applied",
        "M13",
        "a client is directed to retry elsewhere although its write may be applied",
        around("raftbbs.tick:_refusal", _refused_as_not_applied),
        ("test_tick.py::test_a_write_that_may_be_applied_is_never_reported_as_not_applied",),
        BBS,
    ),
    Mutant(
        "commands-of-any-size-proposed",
        "M14",
        "a leader proposes a command that no follower would accept",
        around("raftbbs.raft.engine:Engine._rejection_reason", says("")),
        (
            "raft/test_engine.py::test_oversized_command_is_rejected",
            "raft/test_engine.py::test_full_log_rejects_proposals",
        ),
    ),
    Mutant(
        "queue-of-writes-without-bounds",
        "M14",
        "writes wait until memory is full",
        around("raftbbs.member:Member.submit", _waiting_without_bounds),
        ("test_member.py::test_writes_beyond_the_memory_limit_are_rejected_immediately",),
    ),
    Mutant(
        "one-entry-for-all-that-waits",
        "M14",
        "all waiting writes go into one entry, so its size and the tick are unbounded",
        rewrite("raftbbs.write_queue:WriteQueue.take_entry", "ENTRY_BYTES_MAX", "math.inf"),
        ("test_tick.py::test_commands_beyond_the_entry_size_limit_go_into_the_next_entry",),
    ),
    Mutant(
        "submissions-of-any-size",
        "M14",
        "a single command fills an entire entry",
        around("raftbbs.api.internal.ring:_refuse_large", nothing),
        (
            "api/internal/test_ring.py::test_a_batch_with_an_oversized_command_is_rejected_before_any_write",
        ),
    ),
    Mutant(
        "replicated-time-goes-back",
        "time",
        "an entry's timestamp is accepted even if it moves time backwards",
        around(f"{_WRITER}.advance_time", _as_stamped),
        (
            "store/test_state.py::test_replicated_time_never_decreases",
            "core/test_rules.py::test_time_never_decreases",
        ),
    ),
    Mutant(
        "leader-trusts-its-own-clock",
        "time",
        "a leader whose clock is an hour ahead expires all deadlines",
        around("raftbbs.core.clocks.replicated_time:ReplicatedTime.next_stamp", _by_its_own_clock),
        (
            "core/clocks/test_cluster_clock.py"
            "::test_a_leader_with_a_skewed_clock_uses_the_time_of_the_other_members",
        ),
        Chance("bbs-clocks", 20, must=True),
    ),
    Mutant(
        "low-water-mark-not-moved",
        "feed",
        "a watcher resumes from before the retained history, and misses changes",
        around(f"{_WRITER}._compact", _mark_not_moved),
        (
            "store/test_state.py::test_compaction_records_the_last_removed_revision",
            "api/workloads/test_watch.py::test_a_compacted_revision_requires_a_new_list",
        ),
    ),
    Mutant(
        "old-tokens-are-taken",
        "feed",
        "a resume token older than the history is accepted, which causes a gap",
        around("raftbbs.api.workloads.watch:_require_kept", nothing),
        ("api/workloads/test_watch.py::test_a_compacted_revision_requires_a_new_list",),
        BBS,
    ),
    Mutant(
        "change-told-twice",
        "feed",
        "the change that a watcher resumed from is delivered again",
        around("raftbbs.api.workloads.watch:_newer", _told_before_its_entry),
        ("api/workloads/test_watch.py::test_a_member_behind_the_token_waits_and_repeats_nothing",),
    ),
    Mutant(
        "slow-watcher-is-kept",
        "feed",
        "a slow watcher silently misses changes",
        around("raftbbs.feed:Feed._tell", _left_out),
        ("test_feed.py::test_a_slow_watcher_is_dropped_without_delaying_others",),
    ),
    Mutant(
        "entry-told-in-pieces",
        "feed",
        "a watcher sees half of an entry",
        around("raftbbs.feed:Feed.publish", _one_by_one),
        ("test_feed.py::test_the_changes_of_one_entry_are_delivered_together_and_in_order",),
    ),
    Mutant(
        "first-entry-of-a-life-is-not-told",
        "feed",
        "a watcher that is connected from a member's start misses its first applied entry",
        around("raftbbs.feed:Feed.publish", _but_the_first),
        ("test_feed.py::test_the_changes_of_one_entry_are_delivered_together_and_in_order",),
        replace(BBS, must=True),
    ),
    Mutant(
        "cell-not-told-of-what-it-loses",
        "feed",
        "a cell continues with a workload that was withdrawn from it",
        around("raftbbs.feed:Feed._concerned", _left_untold),
        (
            "test_feed.py::test_a_cell_is_notified_when_a_workload_leaves_it",
            "api/workloads/test_watch.py::test_a_cell_sees_its_own_rows_with_definitions_and_no_others",
        ),
        replace(BBS, must=True),
    ),
)
