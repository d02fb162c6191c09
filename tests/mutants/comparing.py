"""Mutants of the state hash comparison (M15), after which a diverged member leaves.

They also cover two processes with the same store, and the format that enables the comparison.
"""

from collections import Counter
from hashlib import blake2b
from typing import Any

from diegod.raftbbs.core.cluster.agreement import Judgement
from diegod.raftbbs.raft.api import Quarantined
from diegod.raftbbs.store.state import FormatUnknown
from tests.mutants.mutant import Mutant
from tests.mutants.seen import Seen
from tests.mutants.surgery import around, never_fails, nothing, rule, says

_JUDGE = "raftbbs.core.cluster.agreement:judge"
_COMPARING = "raftbbs.raft.state_comparison:StateComparison"
_MAJORITY = (
    "core/cluster/test_agreement.py::test_a_majority_of_all_voters_determines_the_correct_hash"
)
_LEAVES = "raft/test_state_comparison.py::"


def _minority(judge: Any, index: int, said: Any, voters: Any) -> Any:
    """Treat the least common hash as correct when a member has diverged."""
    judgement = judge(index, said, voters)
    if not judgement.wrong:
        return judgement
    fewest = Counter(said.values()).most_common()[-1][0]
    return Judgement(index, fewest, tuple(who for who in sorted(said) if said[who] != fewest))


def _of_those_who_spoke(judge: Any, index: int, said: Any, voters: Any) -> Any:
    return judge(index, said, [voter for voter in voters if voter in said])


def _also_of_learners(judge: Any, index: int, said: Any, voters: Any) -> Any:
    return judge(index, said, sorted({*voters, *said}))


def _one_convicts(judge: Any, index: int, said: Any, voters: Any) -> Any:
    judgement = judge(index, said, voters)
    if not judgement.undecided:
        return judgement
    right = said[min(said)]
    return Judgement(index, right, tuple(who for who in sorted(said) if said[who] != right))


def _told_is_believed(on_quarantine: Any, state_comparison: Any, told: Any) -> None:
    if told.hash_index == state_comparison.last.index:
        raise Quarantined(told.hash_index, b"", told.hash)
    on_quarantine(state_comparison, told)


def _told_by_anyone(on_quarantine: Any, message_filter: Any, peer: str, told: Any) -> None:
    message_filter._state_comparison.on_quarantine(told)


def _in_old_chain(raise_format: Any, writer: Any, cluster_format: int) -> None:
    writer.now.cluster_format = cluster_format


def _without_deletes(delete: Any, transaction: Any, table: Any, key: bytes) -> bool:
    digest, transaction.digest = transaction.digest, None
    try:
        return bool(delete(transaction, table, key))
    finally:
        transaction.digest = digest


def _no_chain(make: Any, writer: Any, tables: Any, transaction: Any, history: int) -> None:
    """Hash only the current entry, without the entries before it."""
    make(writer, tables, transaction, history)
    writer._hash = transaction.digest = blake2b(digest_size=32)


def _one_life(make: Any, lives: Any, *arguments: Any) -> None:
    make(lives, *arguments)
    lives.life = 1


def _of_another_definition(address_lrp: Any, view: Any, command: Any, context: Any) -> Any:
    desired = view.desired_lrp(command.process_guid)
    if desired is not None:
        command.definition_revision = desired.definition_revision
    return address_lrp(view, command, context)


def _by_any_steps(raise_format: Any, view: Any, command: Any, context: Any) -> Any:
    seen = Seen(view, cluster_format=lambda _: command.cluster_format - 1)
    return raise_format(seen, command, context)


COMPARING = (
    Mutant(
        "minority-hash-wins",
        "M15",
        "the majority's state is judged wrong, and its members exit",
        around(_JUDGE, _minority),
        (_MAJORITY, f"{_LEAVES}test_diverged_follower_is_quarantined_and_the_others_continue"),
    ),
    Mutant(
        "majority-of-those-who-spoke",
        "M15",
        "the first member to report decides which hash is correct",
        around(_JUDGE, _of_those_who_spoke),
        (_MAJORITY,),
    ),
    Mutant(
        "learners-judge",
        "M15",
        "learners count towards the majority when states are compared",
        around(_JUDGE, _also_of_learners),
        (
            "core/cluster/test_agreement.py::test_a_non_voter_can_diverge_but_does_not_count_towards_the_majority",
        ),
    ),
    Mutant(
        "one-against-one-convicts",
        "M15",
        "one of two differing members exits, possibly the correct one",
        around(_JUDGE, _one_convicts),
        (
            _MAJORITY,
            f"{_LEAVES}test_differing_hashes_without_a_majority_raise_an_alarm_but_no_quarantine",
        ),
    ),
    Mutant(
        "former-store-is-remembered",
        "M15",
        "a member that returned with a new store is judged by the old store's hash",
        around("raftbbs.core.cluster.agreement:Agreement.forget", nothing),
        (
            "core/cluster/test_agreement.py::test_the_earlier_hashes_of_a_returning_member_are_discarded",
        ),
    ),
    Mutant(
        "wrong-leader-stays",
        "M15",
        "a diverged leader quarantines other members and keeps running",
        around(f"{_COMPARING}._quarantine_diverged", never_fails(Quarantined)),
        (f"{_LEAVES}test_diverged_leader_is_quarantined_and_the_others_elect_a_new_one",),
    ),
    Mutant(
        "wrong-follower-stays",
        "M15",
        "a follower keeps serving its state after it is notified of divergence",
        around(f"{_COMPARING}.on_quarantine", nothing),
        (
            f"{_LEAVES}test_diverged_follower_is_quarantined_and_the_others_continue",
            f"{_LEAVES}test_member_with_a_faulty_state_machine_is_quarantined",
        ),
    ),
    Mutant(
        "whoever-is-told-leaves",
        "M15",
        "a member exits although its state matches the leader's expected hash",
        around(f"{_COMPARING}.on_quarantine", _told_is_believed),
        (
            f"{_LEAVES}test_member_quarantines_itself_only_on_the_leaders_request_with_a_differing_hash",
        ),
    ),
    Mutant(
        "anybody-sends-away",
        "M15",
        "a member that is not the leader quarantines other members",
        around("raftbbs.raft.message_filter:MessageFilter._on_quarantine", _told_by_anyone),
        (
            f"{_LEAVES}test_member_quarantines_itself_only_on_the_leaders_request_with_a_differing_hash",
        ),
    ),
    Mutant(
        "hash-of-any-size",
        "M15",
        "a hash of an invalid size is compared",
        around("raftbbs.raft.frames:_check_hash", nothing),
        (f"{_LEAVES}test_reply_with_an_invalid_state_hash_is_rejected",),
    ),
    Mutant(
        "mark-not-looked-at",
        "M15",
        "a store whose state was found to be wrong is served again",
        around("raftbbs.store.quarantine:reject_if_marked", nothing),
        (
            "store/test_quarantine.py::test_quarantine_error_gives_the_cause_and_the_fix",
            "store/test_verification.py::test_quarantine_is_checked_before_the_data_file",
        ),
    ),
    Mutant(
        "chain-leaves-out-deletes",
        "M15",
        "a row that only some members have deleted is never detected",
        around("raftbbs.store.environment:WriteTransaction.delete", _without_deletes),
        ("store/test_state.py::test_deleting_different_rows_gives_different_state_hashes",),
    ),
    Mutant(
        "chain-of-one-entry",
        "M15",
        "a difference is noticed only if it came with the entry that is compared",
        around("raftbbs.store.state:StateWriter.__init__", _no_chain),
        ("store/test_state.py::test_different_rows_make_all_later_state_hashes_differ",),
    ),
    Mutant(
        "chain-of-before-the-format",
        "M15",
        "members of two releases compute different hashes after the format is raised",
        around("raftbbs.store.state:StateWriter.raise_format", _in_old_chain),
        ("core/test_formats.py::test_raising_the_format_resets_the_state_hash",),
    ),
    Mutant(
        "earlier-life-is-heard",
        "M12",
        "the original and the copy of a disk both vote",
        around("raftbbs.raft.store_starts:StoreStarts.duplicate_error", says("")),
        (
            "raft/test_store_starts.py::test_member_is_rejected_after_a_copy_of_its_store_starts",
            "raft/test_store_starts.py::test_only_the_first_of_two_store_copies_with_equal_start_counts_may_connect",
        ),
    ),
    Mutant(
        "lives-not-counted",
        "M12",
        "a copy of a disk cannot be distinguished from its original",
        around("raftbbs.raft.store_starts:StoreStarts.__init__", _one_life),
        ("raft/test_store_starts.py::test_each_restart_increments_the_start_count",),
    ),
    Mutant(
        "address_lrp/definition_revision",
        "core",
        "an LRP gets the ports of a definition that was replaced meanwhile",
        rule("address_lrp", _of_another_definition),
        (
            "core/lrps/test_virtual_addresses.py::test_the_bbs_assigns_an_address_to_an_lrp_without_one",
        ),
        command="address_lrp",
    ),
    Mutant(
        "raise_format/one-step",
        "core",
        "the format is downgraded, or skips a step",
        rule("raise_format", _by_any_steps),
        (
            "core/test_formats.py::test_the_format_can_be_raised_by_only_one_step",
            "core/test_formats.py::test_the_format_cannot_be_raised_twice_in_one_entry",
        ),
        command="raise_format",
    ),
    Mutant(
        "joiner-replays-the-log",
        "core",
        "a joining member applies the entries of an earlier format by the current rules",
        around("raftbbs.raft.message_filter:MessageFilter._is_joining", says(False)),
        (
            "raft/test_joining.py::test_a_joining_member_installs_a_snapshot_although_the_log_is_complete",
        ),
    ),
    Mutant(
        "unknown-format-goes-on",
        "core",
        "a member keeps running with an unknown format",
        around("raftbbs.store.state:StateWriter.raise_format", never_fails(FormatUnknown)),
        ("core/test_formats.py::test_an_unsupported_format_stops_the_member",),
    ),
)
