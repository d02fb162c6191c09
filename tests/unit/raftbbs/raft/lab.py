"""A manually driven cluster of engines: the test delivers each frame and runs each step.

Sent frames wait in one ordered queue per direction until they are pumped. The stores are real LMDB
environments in memory. `crash` retains the committed data, and `start` resumes from it.
"""

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any

from diegod.internal.v1.command_pb2 import Member as MemberRow
from diegod.internal.v1.command_pb2 import Members
from diegod.internal.v1.raft_pb2 import RaftFrame, RaftHello
from diegod.raftbbs.raft.api import (
    Confirmation,
    FrameRejection,
    Leadership,
    Proposal,
    ProposalAnswer,
    ReadAnswer,
    Replaced,
    StepResult,
    TransferAnswer,
)
from diegod.raftbbs.raft.elections import _PreVote
from diegod.raftbbs.raft.engine import Engine
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.environment import ReadTransaction, Table, WriteTransaction
from diegod.raftbbs.store.identity import StoreIdentity, Voter, create, load
from diegod.security.at_rest import NO_KEYS, Keyring
from diegod.world.ids import SeededIds
from tests.sim.raft.member import MAP_SIZE, disks

NEVER = 1e9
CHANGE = b"members:"
"""The prefix of a payload that sets the member list. The entry's index becomes the revision."""


class Member:
    """An engine and its store. The state machine maps each index to its payload."""

    def __init__(self, lab: "Lab", who: str) -> None:
        keyring = lab.keyrings.get(who, NO_KEYS)
        self.environment, store_identity = load(
            lab.directory / who, durable=False, map_size=MAP_SIZE, keyring=keyring
        )
        self.state: Table = self.environment.table("state")
        self.record: Table = self.environment.table("members")
        self.inbox: list[tuple[str, RaftFrame]] = []
        self.engine = lab.engine_class(
            self.environment,
            store_identity,
            self.apply,
            SeededIds(who),
            lab.now,
            read_members=self.read_members,
            **lab.options,
        )

    def apply(self, transaction: WriteTransaction, index: int, payload: bytes) -> object:
        transaction.put(self.state, index.to_bytes(8, "big"), payload)
        if payload.startswith(CHANGE):
            members = Members.FromString(payload.removeprefix(CHANGE))
            members.revision = index
            transaction.put(self.record, CHANGE, members.SerializeToString())
        return payload

    def read_members(self, transaction: ReadTransaction) -> Members:
        return Members.FromString(transaction.get(self.record, CHANGE) or b"")


class Lab:
    """A test cluster. No member campaigns unless the test makes it."""

    def __init__(
        self,
        directory: Path,
        ids: str = "ABC",
        *,
        engine_class: type[Engine] = Engine,
        member_class: type[Member] = Member,
        initial: str = "",
        keyrings: Mapping[str, Keyring] | None = None,
        **options: Any,
    ) -> None:
        """Create and start the members in `initial`, or all of `ids` if it is empty."""
        self.keyrings = dict(keyrings or {})
        self.directory, self.ids, self.options = directory, ids, options
        self.engine_class, self.member_class = engine_class, member_class
        self.now = 1000.0
        self.members: dict[str, Member] = {}
        self.queues: dict[tuple[str, str], deque[RaftFrame]] = {
            (a, b): deque() for a in ids for b in ids if a != b
        }
        self.up: set[tuple[str, str]] = set()
        self.answers: dict[int, ProposalAnswer] = {}
        self.reads: dict[int, ReadAnswer] = {}
        self.confirmations: dict[int, Confirmation] = {}
        self.refused: list[tuple[str, FrameRejection]] = []
        self.notices: list[str] = []
        self.transfers: list[TransferAnswer] = []
        self.replaced: list[str] = []
        self._numbers = count(1)
        initial = initial or ids
        voters = tuple(Voter(each, "", "") for each in initial)
        for each in initial:
            store_identity = StoreIdentity("cluster", "lab", each, f"store-{each}", voters)
            create(directory / each, store_identity, durable=False)
        self.start(*initial)

    def __getitem__(self, who: str) -> Engine:
        return self.members[who].engine

    # Members.

    def start(self, *who: str) -> None:
        """Start members from their stores, and connect them to all running members."""
        for each in who:
            self.members[each] = self.member_class(self, each)
        self.freeze()
        for a, b in self.queues:
            if a in self.members and b in self.members:
                self.link(a, b)
        for _ in range(2):
            for each in self.members:
                self.step(each)
            self.pump_all()

    def crash(self, *who: str) -> None:
        for each in who:
            for a, b in self.queues:
                if each in (a, b):
                    self.cut(a, b)
            member = self.members.pop(each)
            member.engine.close()
            member.environment.close()

    def start_new_member(self, who: str, by: str, store_id: str = "") -> None:
        """Create a new member's store from the member list of `by`, and start the member."""
        record = self[by].members
        voters, learners = (
            tuple(
                Voter(each.member_id, "", "", each.store_id or f"store-{each.member_id}")
                for each in record.members
                if each.learner == learner
            )
            for learner in (False, True)
        )
        store_id = store_id or f"store-{who}"
        store_identity = StoreIdentity(
            "cluster",
            "lab",
            who,
            store_id,
            voters,
            learners=learners,
            members_revision=record.revision,
        )
        create(self.directory / who, store_identity, durable=False)
        self.start(who)

    def lose_disk(self, who: str) -> None:
        """Crash a member, and rename its store directory to "WHO-old"."""
        self.crash(who)
        (self.directory / who).rename(self.directory / f"{who}-old")

    def change(
        self, who: str, voters: str, learners: str = "", **stores: str
    ) -> ProposalAnswer | None:
        """Propose a member list. Return the answer if it arrives in the same step."""
        members = [
            MemberRow(member_id=each, learner=each in learners, store_id=stores.get(each, ""))
            for each in sorted(voters + learners)
        ]
        payload = CHANGE + Members(members=members).SerializeToString()
        number = next(self._numbers)
        self.step(who, proposals=[Proposal(number, payload, changes_members=True)])
        return self.answers.get(number)

    def voters(self, who: str) -> str:
        """Return the voters in a member's own member list."""
        return "".join(each.member_id for each in self[who].members.members if not each.learner)

    def freeze(self) -> None:
        """Disable the election timeouts, except in a single-member cluster."""
        for member in self.members.values():
            if len(self.ids) > 1:
                member.engine._library.election_deadline = self.now + NEVER

    def leadership(self, who: str) -> Leadership:
        return self[who].leadership()

    def applied(self, who: str) -> list[bytes]:
        """Return the payloads that a member has applied, in index order."""
        member = self.members[who]
        with member.environment.begin_read() as transaction:
            return [payload for _, payload in transaction.scan(member.state)]

    def log(self, who: str) -> list[tuple[int, int]]:
        """Return the (index, term) of each entry in a member's log."""
        journal = self[who]._journal
        indexes = range(journal.first_index, journal.last_index + 1)
        return [(index, journal.term_at(index)) for index in indexes]

    # Connections.

    def link(self, a: str, b: str) -> None:
        """Open the one-way connection from `a` to `b`."""
        if (a, b) not in self.up:
            self.up.add((a, b))
            self[a].connected(b)

    def cut(self, a: str, b: str) -> None:
        """Close the one-way connection from `a` to `b`, and drop its queued frames."""
        if (a, b) in self.up:
            self.up.remove((a, b))
            self.queues[a, b].clear()
            if a in self.members:
                self[a].disconnected(b)

    def isolate(self, who: str) -> None:
        for a, b in self.queues:
            if who in (a, b):
                self.cut(a, b)

    def join(self, who: str) -> None:
        for a, b in self.queues:
            if who in (a, b) and a in self.members and b in self.members:
                self.link(a, b)

    def pump(self, a: str, b: str, frames: int = 10**9) -> None:
        """Move queued frames from `a` to the inbox of `b`, which reads them in its next step."""
        queue = self.queues[a, b]
        while queue and frames:
            frames -= 1
            self.members[b].inbox.append((a, queue.popleft()))

    def pump_all(self) -> None:
        for a, b in self.queues:
            if b in self.members:
                self.pump(a, b)

    def kinds(self, a: str, b: str) -> list[str | None]:
        """Return the kinds of the frames queued from `a` to `b`."""
        return [frame.WhichOneof("frame") for frame in self.queues[a, b]]

    # Steps.

    def step(
        self,
        who: str,
        *payloads: bytes,
        reads: int = 0,
        seconds: float = 0.0,
        proposals: Sequence[Proposal] = (),
    ) -> StepResult:
        """Run one step of a member, queue its frames, and record its results."""
        self.now += seconds
        member = self.members[who]
        inbox, member.inbox = member.inbox, []
        proposed = [Proposal(next(self._numbers), payload) for payload in payloads]
        read_ids = [next(self._numbers) for _ in range(reads)]
        result = member.engine.step(inbox, [*proposed, *proposals], read_ids, self.now)
        for peer, frame in result.outbox:
            if (who, peer) in self.up:
                self.queues[who, peer].append(frame)
        self.transfers += result.transfers
        self.answers.update((answer.id, answer) for answer in result.answers)
        self.reads.update((read.id, read) for read in result.reads)
        self.confirmations.update((each.id, each) for each in result.confirmations)
        self.refused += [(who, rejection) for rejection in result.refused]
        self.notices += result.notices
        return result

    def settle(self, who: str | None = None, rounds: int = 8) -> None:
        """Run several rounds of heartbeats and replication among the given members."""
        chosen = [each for each in who or self.ids if each in self.members]
        for _ in range(rounds):
            self.now += 0.1
            for each in chosen:
                self.freeze()
                self._step_or_restart(each)
            for a, b in self.queues:
                if a in chosen and b in chosen:
                    self.pump(a, b)
        for each in chosen:
            self._step_or_restart(each)

    def _step_or_restart(self, who: str) -> None:
        """Run a step. If the store was replaced, restart the member as its supervisor would."""
        try:
            self.step(who)
        except Replaced:
            self.replaced.append(who)
            self.crash(who)
            self.start(who)

    def expire(self, who: str) -> None:
        """Advance the clock past any leader contact, and expire a member's election timeout."""
        self.now += 2.0
        self[who]._library.election_deadline = self.now

    def campaign(self, who: str) -> Leadership:
        """Make a member campaign as if all others had granted its pre-vote."""
        self.expire(who)
        supporters = set(self.ids) - {who}
        term = self.leadership(who).term
        self[who]._elections._pre_vote = _PreVote(term, self.now + 1, supporters)
        return self.step(who).leadership

    def elect(self, who: str, voters: str) -> None:
        """Elect a member with the votes of `voters`. The other members receive nothing."""
        self.expire(who)
        for _ in range(3):
            self.step(who)
            for voter in voters:
                self.pump(who, voter)
                self.step(voter)
                self.pump(voter, who)
        self.freeze()
        assert self.leadership(who).leads, self.leadership(who)


@contextmanager
def lab(ids: str = "ABC", **options: Any) -> Iterator[Lab]:
    """Yield a lab, and stop its members afterwards."""
    with disks() as directory:
        cluster = Lab(directory, ids, **options)
        try:
            yield cluster
        finally:
            cluster.crash(*list(cluster.members))


def hello_of(peer: str, **fields: Any) -> RaftHello:
    """Return the hello of a lab member, with these fields changed."""
    usual = {
        "cluster_id": "cluster",
        "member_id": peer,
        "store_id": f"store-{peer}",
        "store_format": CLUSTER_FORMAT,
        "readable_format": CLUSTER_FORMAT,
        "epoch": 1,
        "life": 100,  # later than each start in a test
    }
    return RaftHello(**usual | fields)
