"""The interface of the replicated log for the rest of the BBS: records and one protocol.

A step takes the inputs and returns the outputs that may be sent. The caller of `step` must follow
four rules:

* Call it from one thread for the life of the process: the store binds a transaction to its thread.
* Put all received frames in `inbox` before timeouts are checked. Otherwise a member that was paused
  starts an election.
* Send the frames of a result in order, on the connections that existed when the step ran. Never
  skip a frame: if one cannot be sent, close its connection (`disconnected`).
* Exit the process after an exception. The step has returned no outputs and is not retried. After
  `Replaced` the process restarts immediately. After `Quarantined` it needs an operator.

The implementation is in `engine`. This module uses no names from PySyncObj.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Protocol

from diegod.internal.v1.command_pb2 import Members
from diegod.internal.v1.raft_pb2 import RaftFrame
from diegod.models.values import value
from diegod.raftbbs.store.environment import ReadTransaction, WriteTransaction

COMMAND_BYTES_MAX = 1 << 20
"""The largest payload of one proposal."""

MemberListReader = Callable[[ReadTransaction], Members]
"""A function that reads the member list from the state. The revision is 0 if none is stored."""

ApplyEntry = Callable[[WriteTransaction, int, bytes], object]
"""A function that applies one committed entry: (transaction, index, payload) -> result. It returns
a rejection as a result. An exception stops the process.
"""


class Fatal(Exception):  # noqa: N818 - named for the event that stops the process
    """An error after which the member must stop, because continuing could violate safety."""


class Diverged(Fatal):
    """The leader's log lacks an entry that this member has committed. The store must be kept."""

    def __init__(self, index: int) -> None:
        super().__init__(f"the leader's log conflicts with the committed entry {index}")
        self.index = index


class Replaced(Exception):  # noqa: N818 - named for the event that stops the process
    """This member's store file was replaced, so its process must restart immediately."""


class Quarantined(Exception):  # noqa: N818 - named for the event that stops the process
    """This member's state differs from the majority's, so the member must stop using it."""

    def __init__(self, index: int, own: bytes, agreed: bytes) -> None:
        super().__init__(
            f"this member's state differs from the majority's at entry {index} "
            f"({own.hex()[:12] or 'unknown'}, not {agreed.hex()[:12]})"
        )
        self.index = index
        self.own = own
        self.agreed = agreed


class RaftRole(StrEnum):
    FOLLOWER = "follower"
    CANDIDATE = "candidate"
    LEADER = "leader"


class AnswerStatus(StrEnum):
    """The outcome of a proposal."""

    OK = "ok"  # applied; index and result are set
    NOT_LEADER = "not_leader"  # never applied, now or later; retry on the leader
    REFUSED = "refused"  # never applied; `detail` gives the reason
    UNKNOWN = "unknown"  # may or may not be applied, now or later


@dataclass(frozen=True, slots=True)
class Timing:
    """The protocol's intervals and timeouts. Members' clock rates may differ by a few percent."""

    heartbeat_s: float = 0.1
    election_min_s: float = 0.5  # also how long a member denies votes after leader contact
    election_max_s: float = 1.0  # a leader without a majority steps down after this time
    read_limit_s: float = 2.0  # a read or confirmation that takes longer fails
    answer_limit_s: float = 5.0  # a proposal that takes longer is answered as unknown
    snapshot_kept_s: float = 600.0  # how long a snapshot is retained after its last use
    snapshot_retry_s: float = 5.0  # delay before a retry after a missing chunk or a failure

    def stretched(self, factor: int) -> "Timing":
        """Return a copy with the election, read and answer timeouts multiplied by `factor`.

        The heartbeat interval is unchanged, so members with different factors work together.
        """
        return replace(
            self,
            election_min_s=factor * self.election_min_s,
            election_max_s=factor * self.election_max_s,
            read_limit_s=factor * self.read_limit_s,
            answer_limit_s=factor * self.answer_limit_s,
        )


@dataclass(frozen=True, slots=True)
class LogLimits:
    """Size limits for the log, replication and snapshots."""

    log_entries: int = 2_000_000  # proposals are rejected while the log is this long
    log_kept_entries: int = 10_000  # applied entries retained for lagging followers
    log_cut_entries: int = 512  # older entries are compacted in such batches, one per step
    in_flight_bytes: int = 8 << 20  # unacknowledged bytes per peer
    apply_entries: int = 64  # entries applied per step
    apply_bytes: int = 512 << 10  # bytes applied per step: about 50 ms of work
    snapshot_chunk_bytes: int = 256 << 10  # size of one snapshot chunk
    snapshot_chunks: int = 4  # chunks that a member requests ahead
    learner_lag_entries: int = 1_000  # maximum lag at which a learner is promoted


@value
class Proposal:
    """A payload to append to the log. The caller's `id` identifies the answer."""

    id: int
    payload: bytes
    changes_members: bool = False
    """Whether the payload may change the member list. Only one such proposal may be in flight."""


@value
class ProposalAnswer:
    """The outcome of a proposal. Each proposal is answered exactly once."""

    id: int
    status: AnswerStatus
    index: int = 0
    result: object = None
    detail: str = ""


@value
class Applied:
    """An entry that this member applied in the current step."""

    index: int
    result: object


@dataclass(frozen=True, slots=True)
class ReadAnswer:
    """The outcome of a linearizable read request.

    If `ok`, this member's state now contains every write acknowledged before the request.
    """

    id: int
    ok: bool
    index: int = 0


@dataclass(frozen=True, slots=True)
class Confirmation:
    """The outcome of a leadership check.

    If `ok`, this member was the leader at some time after the request.
    """

    id: int
    ok: bool


@dataclass(frozen=True, slots=True)
class TransferAnswer:
    """The outcome of a leadership transfer. If `ok`, this member is no longer the leader."""

    id: int
    ok: bool
    detail: str = ""


@dataclass(frozen=True, slots=True)
class FrameRejection:
    """A report of a rejected frame. The caller logs it and closes the connection."""

    peer: str
    reason: str


@value
class Leadership:
    """This member's view of the cluster at the end of a step."""

    role: RaftRole
    leader_id: str  # "" if no leader is known
    term: int
    commit_index: int
    applied_index: int
    log_first: int
    log_last: int
    noop_applied: bool  # this member leads and has applied its term's no-op entry
    round: int  # number of heartbeat rounds sent
    confirmed_round: int  # last round that a majority acknowledged in this term
    matches: Mapping[str, int] = field(default_factory=dict)  # leader only: match index per peer
    ready_learners: tuple[str, ...] = ()  # leader only: learners that can be promoted
    transfers_to: str = ""  # leader only: target of the leadership transfer in progress
    cluster_format: int = 1  # format of the entries written to the log
    readable_format: int = 0  # highest format that all members can read now
    alarms: tuple[str, ...] = ()  # warnings for the operator, one sentence each

    @property
    def leads(self) -> bool:
        return self.role is RaftRole.LEADER


@dataclass(slots=True)
class StepResult:
    """The outputs of a step. All writes that these outputs depend on are already on disk."""

    leadership: Leadership
    outbox: list[tuple[str, RaftFrame]] = field(default_factory=list)
    answers: list[ProposalAnswer] = field(default_factory=list)
    applied: list[Applied] = field(default_factory=list)
    reads: list[ReadAnswer] = field(default_factory=list)
    confirmations: list[Confirmation] = field(default_factory=list)
    transfers: list[TransferAnswer] = field(default_factory=list)
    members: Members | None = None  # the new member list, if it changed in this step
    refused: list[FrameRejection] = field(default_factory=list)
    notices: list[str] = field(default_factory=list)  # messages for the operator's log


BeforeFlush = Callable[[Sequence[tuple[str, RaftFrame]], Sequence[ProposalAnswer]], None]
"""A callback for the outputs that need not wait for a leader's flush (decision 0029). It must send
the appends. It may deliver the answers to committed entries, which the step's result repeats.
"""


class ReplicatedLog(Protocol):
    """One member of a Raft cluster."""

    before_flush: BeforeFlush | None

    def step(
        self,
        inbox: Sequence[tuple[str, RaftFrame]],
        proposals: Sequence[Proposal],
        reads: Sequence[int],
        now: float,
    ) -> StepResult:
        """Process the inputs, persist the changes, and return the outputs.

        `inbox` pairs each frame with the authenticated peer of its connection. Each proposal
        becomes one entry, so a caller with many commands should batch them into one proposal.
        """

    def connected(self, peer: str) -> None:
        """Record that a connection to the peer is open and delivers frames in order."""

    def disconnected(self, peer: str) -> None:
        """Record that the connection to the peer is closed. Frames may have been lost."""

    def request_confirmation(self, id: int) -> None:  # noqa: A002 - the request id
        """Request a leadership check in the next step. The result appears in `confirmations`."""

    def request_transfer(self, id: int, peer: str) -> None:  # noqa: A002 - the request id
        """Request a transfer of leadership to a voter. "" selects the most up-to-date voter.

        The transfer starts in the next step, and its result appears in `StepResult.transfers`.
        Proposals are rejected while the transfer is in progress.
        """

    @property
    def members(self) -> Members:
        """The member list that this member currently uses."""

    def delay_campaigns(self, delay_s: float) -> None:
        """Start an election only after `delay_s` without contact with a leader."""

    def stretch_timeouts(self, factor: int) -> None:
        """Set the timeouts to `factor` times their initial values. No factor violates safety."""

    def request_shrinking(self) -> None:
        """Replace the store with a compacted copy at the start of the next step.

        That step raises `Replaced`. If compaction fails, it reports the error in a notice instead.
        """

    def next_deadline(self) -> float:
        """Return the time at which the next step must run, even if no input arrives.

        If a step is already due, return the `now` of the last step.
        """

    def leadership(self) -> Leadership:
        """Return this member's view of the cluster at the end of the last step."""
