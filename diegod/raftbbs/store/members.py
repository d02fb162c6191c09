"""Reads and writes the member list, which is stored in the state and in the identity record.

A joining member's identity record holds the member list at the time of joining. The member then
replays the cluster's log, which contains older lists. The newer of the two lists applies, so that
the replay does not make the member forget its current peers.
"""

from diegod.internal.v1.command_pb2 import Member, Members
from diegod.raftbbs.store.environment import ReadTransaction, WriteTransaction
from diegod.raftbbs.store.identity import StoreIdentity, Voter
from diegod.raftbbs.store.tables import Tables

_NAME = "members"


def read(tables: Tables, transaction: ReadTransaction) -> Members:
    """Return the member list in the state. It is empty, with revision 0, until the first change."""
    return tables.members.get(transaction, _NAME) or Members()


def write(tables: Tables, transaction: WriteTransaction, members: Members) -> None:
    tables.members.put(transaction, _NAME, members)


def effective(identity: StoreIdentity, stored: Members) -> Members:
    """Return the member list that applies to a store with this identity and this state."""
    is_known = stored.revision and stored.revision >= identity.members_revision
    return stored if is_known else initial_members(identity)


def initial_members(identity: StoreIdentity) -> Members:
    """Return the member list that a store was created with."""
    listed = [_member(voter, learner=False) for voter in identity.voters]
    listed += [_member(learner, learner=True) for learner in identity.learners]
    listed.sort(key=lambda member: member.member_id)
    return Members(members=listed, revision=identity.members_revision)


def _member(voter: Voter, *, learner: bool) -> Member:
    return Member(
        member_id=voter.id,
        address=voter.api_address,
        raft_address=voter.raft_address,
        store_id=voter.store_id,
        learner=learner,
    )
