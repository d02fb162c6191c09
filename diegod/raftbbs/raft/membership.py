"""Membership changes: a member uses a new member list as soon as it has applied the change.

These rules make that safe, with one change of one member at a time:

* A leader proposes a change only after applying its own first entry (and so every entry from
  earlier leaders) and every change that it proposed itself. So a member that has a change in its
  log knows that the previous change is committed, because the commit index arrived with it.
* A candidate has applied every entry that it knows to be committed (`elections`). So two members
  that count votes or acknowledgements are at most one change apart where it matters, and any two of
  their majorities overlap.
* A leader that is no longer a voter steps down.

`raftbbs/core/cluster/membership.py` decides which changes are valid.
"""

from collections.abc import Callable

from diegod.internal.v1.command_pb2 import Members
from diegod.raftbbs.raft.api import LogLimits
from diegod.raftbbs.raft.journal import Journal
from diegod.raftbbs.raft.peers import Peers
from diegod.raftbbs.raft.pysyncobj_adapter import PySyncObjAdapter

_NEVER = 1 << 62


class Membership:
    """The applied member list, and the guard that allows only one membership change in flight."""

    def __init__(
        self,
        members: Members,
        peers: Peers,
        library: PySyncObjAdapter,
        journal: Journal,
        limits: LogLimits,
        load_members: Callable[[], Members],
    ) -> None:
        self.members = members
        self._peers = peers
        self._library = library
        self._journal = journal
        self._limits = limits
        self._load_members = load_members
        self._loaded_index = library.applied_index
        self._proposed = 0, 0  # term of the last proposed change, and an upper bound of its index

    def reload(self) -> Members | None:
        """Reload the member list from the applied state. Return it if changed, else None."""
        if self._library.applied_index == self._loaded_index:
            return None
        self._loaded_index = self._library.applied_index
        members = self._load_members()
        if members == self.members:
            return None
        self.members = members
        return members

    def resign_if_removed(self) -> None:
        if self._library.leads and not self._peers.votes:
            self._library.resign()

    def rejection_reason(self) -> str:
        """Return why this leader cannot propose a membership change now, or "" if it can.

        On a member that is not the leader, always return "".
        """
        if not self._library.leads or self._is_settled():
            return ""
        return "another membership change is in progress, or this member has just become leader"

    def record_proposal(self) -> None:
        """Record that a membership change is proposed in this step."""
        self._proposed = self._library.term, _NEVER

    def end_step(self) -> None:
        """If this step proposed a membership change, record the last log index.

        The change is at or before that index, so it is complete once that index is applied.
        """
        term, index = self._proposed
        if index == _NEVER:
            self._proposed = term, self._journal.last_index

    def ready_learners(self) -> tuple[str, ...]:
        """Return the learners that can be promoted to voters.

        Such a learner has the leader's first entry of this term, and is close to the end of the
        log.
        """
        if not self._peers.learners or not self._library.leads or not self._is_settled():
            return ()
        return tuple(each for each in self._peers.learners if self._has_caught_up(each))

    def _is_settled(self) -> bool:
        """Return whether this leader has applied every membership change in its log."""
        library, (term, index) = self._library, self._proposed
        applied = library.applied_index
        return applied >= library.noop_index and (term != library.term or applied >= index)

    def _has_caught_up(self, learner: str) -> bool:
        library, match = self._library, self._library.match_index(learner)
        lag = self._journal.last_index - match
        return (
            library.is_connected(learner)
            and match >= library.noop_index
            and lag <= self._limits.learner_lag_entries
        )
