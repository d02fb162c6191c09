"""The member list that this member uses: the voters, the learners, and the store id of each.

All components of the engine share one `Peers` object, which is updated when a new member list is
applied. It decides whether votes, acknowledgements and heartbeat replies form a majority. Only
voters count, so this member counts itself only if it is a voter.

A member is identified by its id and its store. A node that returns with the same id and another
store is a different member, which has not voted or acknowledged anything yet.
"""

from collections.abc import Container

from diegod.internal.v1.command_pb2 import Members


class Peers:
    """The member list from the point of view of one member."""

    def __init__(self, member_id: str, store_id: str, members: Members) -> None:
        self._member_id = member_id
        self._store_id = store_id
        self.set(members)

    def set(self, members: Members) -> None:
        """Replace the member list."""
        own, others = None, []
        for member in sorted(members.members, key=lambda each: each.member_id):
            if member.member_id != self._member_id:
                others.append(member)
            elif member.store_id in ("", self._store_id):
                own = member
        self.revision = members.revision
        self.is_member = own is not None
        self.votes = own is not None and not own.learner
        self.voters = tuple(each.member_id for each in others if not each.learner)
        self.learners = tuple(each.member_id for each in others if each.learner)
        self._stores = {each.member_id: each.store_id for each in others}

    @property
    def all(self) -> tuple[str, ...]:
        """All other members, voters first."""
        return self.voters + self.learners

    @property
    def all_voters(self) -> tuple[str, ...]:
        """All voters, including this member if it is one."""
        return (*self.voters, self._member_id) if self.votes else self.voters

    @property
    def is_alone(self) -> bool:
        """Whether this member is the only voter."""
        return self.votes and not self.voters

    def __contains__(self, peer: str) -> bool:
        return peer in self._stores

    def store_id(self, peer: str) -> str:
        """Return the peer's store id from the member list.

        "" means that the list has none, so the id that the peer first reported applies.
        """
        return self._stores[peer]

    def is_majority(self, supporters: Container[str]) -> bool:
        """Return whether the supporters and this member form a majority of the voters."""
        count = sum(1 for voter in self.voters if voter in supporters)
        return 2 * (count + self.votes) > len(self.voters) + self.votes
