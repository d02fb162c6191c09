"""Reads and changes Git connections on the leader."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from diegod.internal.v1.command_pb2 import Command, SaveGitConnection
from diegod.models.errors import DomainError, Reason
from diegod.models.git.statuses import queue_statuses
from diegod.models.lifecycle.apps import app_key
from diegod.raftbbs.api.member_handle import MemberHandle, raise_if_rejected
from diegod.raftbbs.core.apps.git import is_connected
from diegod.raftbbs.store.state import StateView
from diegod.security.identity import Principal
from diegod.v1.git_pb2 import GitConnection


def find_connection(state: StateView, domain: str, app: str) -> GitConnection:
    """Return the app's Git connection. Raises DomainError if it has none."""
    found = state.get(GitConnection, app_key(domain, app))
    if found is None or not is_connected(state, found):
        raise DomainError(
            Reason.RESOURCE_NOT_FOUND,
            f"app {app} in domain {domain} follows no Git repository. See diegod app connect",
        )
    return found


class GitConnections:
    def __init__(self, handle: MemberHandle) -> None:
        self.handle = handle
        self._turn = asyncio.Lock()
        #: Set after each change.
        self.changed = asyncio.Event()

    async def require_leader(self) -> None:
        if not self.handle.member.leadership.leads:
            raise self.handle.member.not_leader()
        await self.handle.read(stale=False)

    @asynccontextmanager
    async def changing(
        self, domain: str, app: str, caller: Principal | None = None, request: Any = None
    ) -> AsyncIterator[SaveGitConnection]:
        """Yield a command with the stored connection, and submit it if the block has changed it.

        Without a caller, the change is the member's, and is not in the audit log.
        """
        handle = self.handle
        async with self._turn:
            with handle.state() as state:
                stored = state.get(GitConnection, app_key(domain, app))
            stored = stored or GitConnection(domain=domain, app=app)
            save = SaveGitConnection(connection=stored)
            yield save
            queue_statuses(stored, save.connection)
            if save == SaveGitConnection(connection=stored):
                return
            command = Command(save_git_connection=save)
            if caller is not None:
                await handle.write(caller, request, command)
            else:
                command.by = f"bbs/{handle.member.identity.member_id}"
                command.cause = f"app {app} follows a Git repository"
                raise_if_rejected((await handle.member.submit([command]))[0])
            self.changed.set()
