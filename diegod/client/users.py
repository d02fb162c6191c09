"""Users and their roles (access control)."""

from collections.abc import Sequence
from typing import Any

from diegod.client.interfaces import Cluster
from diegod.v1 import user_pb2
from diegod.world import Ids

_SERVICE = "diegod.v1.UserService"


class Users:
    """User operations, available as `Client.users`."""

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._cluster = cluster
        self._ids = ids
        self._timeout_s = timeout_s

    async def set(
        self,
        name: str,
        role: str,
        domains: Sequence[str] = (),
        cause: str = "",
        *,
        emails: Sequence[str] = (),
        groups: Sequence[str] = (),
        subjects: Sequence[str] = (),
    ) -> user_pb2.SetUserReply:
        """Add a user, or replace a user's role and domains. Return the result.

        `role` is "reader", "operator" or "admin". Without `domains`, the role applies to all
        domains. `emails`, `groups` and `subjects` can sign in as the user with OpenID Connect, and
        replace the previous ones.
        """
        request = user_pb2.SetUserRequest(
            request_id=self._ids.new_id(),
            name=name,
            role=user_pb2.User.Role.Value(role.upper()),
            domains=domains,
            cause=cause,
            emails=emails,
            groups=groups,
            subjects=subjects,
        )
        reply: user_pb2.SetUserReply = await self._call("Set", request)
        return reply

    async def list(self) -> list[user_pb2.User]:
        """Return all users, sorted by name. While there are none, every user has full access."""
        reply: user_pb2.ListUsersReply = await self._call("List", user_pb2.ListUsersRequest())
        return list(reply.users)

    async def remove(self, name: str, cause: str = "") -> int:
        """Remove a user and return the revision. The user's open streams close within 30 s."""
        request = user_pb2.RemoveUserRequest(request_id=self._ids.new_id(), name=name, cause=cause)
        reply: user_pb2.RemoveUserReply = await self._call("Remove", request)
        return reply.revision

    async def _call(self, verb: str, request: Any) -> Any:
        return await self._cluster.call(f"{_SERVICE}/{verb}", request, self._timeout_s)
