"""Keeps one viewer for each signed-in browser that is using this member's dashboard.

A session's state is its credential, which is in its encrypted cookie. So any member can serve any
request. The BBS checks that credential for each request, also for one that a cache could answer.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import Any

from diegod.client import Client
from diegod.dashboard.rights import read_user
from diegod.dashboard.viewer import Viewer
from diegod.models import limits
from diegod.models.errors import DomainError, Reason
from diegod.security.errors import SecurityError
from diegod.v1.user_pb2 import User
from diegod.world import Clock

#: The key and the certificate, in DER.
SessionKey = tuple[bytes, ...]

SIGNED_OUT = "you are not signed in"
CHECK_S = 5.0
#: The idle timeout of a session. Its sparkline data is discarded with it.
IDLE_S = 300.0
_DENIED = (Reason.UNAUTHENTICATED, Reason.PERMISSION_DENIED)


class _Session:
    def __init__(self, viewer: Viewer) -> None:
        self.viewer = viewer
        self.requests: set[asyncio.Task[Any]] = set()
        self.used_at = viewer.clock.monotonic()
        self.is_over = False
        self._user: User | None = None

    async def check(self) -> None:
        """Close the session if its user's permissions have changed.

        Its rows reflect the old permissions. Raises DomainError, with UNAUTHENTICATED if the BBS
        rejects the credential.
        """
        try:
            user = await read_user(self.viewer.client)
        except DomainError as error:
            if error.reason not in _DENIED:
                raise
            self.is_over = True
            raise DomainError(Reason.UNAUTHENTICATED, SIGNED_OUT) from None
        self._user = self._user or user
        self.is_over |= (user.role, user.domains) != (self._user.role, self._user.domains)

    async def run(self) -> None:
        viewer = self.viewer
        try:
            with suppress(DomainError):
                async with viewer.follower.following():
                    while not self.is_over and not self._is_idle():
                        await asyncio.sleep(CHECK_S)
                        with suppress(DomainError):
                            await self.check()
        finally:
            self.is_over = True
            for each in self.requests:
                each.cancel()
        await asyncio.sleep(CHECK_S)  # for the requests that are still being checked
        await asyncio.gather(*viewer.actions.tasks, return_exceptions=True)
        await viewer.client.close()

    def _is_idle(self) -> bool:
        return not self.requests and self.viewer.clock.monotonic() > self.used_at + IDLE_S


class Sessions:
    def __init__(self, connect: Callable[[SessionKey], Client], clock: Clock) -> None:
        """`connect` raises SecurityError for a certificate that has expired."""
        self._connect, self._clock = connect, clock
        self._open: dict[SessionKey, _Session] = {}
        self._running: set[asyncio.Task[None]] = set()

    def count(self) -> int:
        """Count the sessions, including closed ones whose actions are still running."""
        return len(self._running)

    @asynccontextmanager
    async def viewer(self, key: SessionKey) -> AsyncIterator[Viewer]:
        """Yield the session's viewer.

        The caller's task is cancelled if the session closes. Raises DomainError.
        """
        session = self._session(key)
        await session.check()
        if session.is_over:
            session = self._session(key)
            await session.check()
        task = asyncio.current_task()
        assert task is not None
        if session.is_over:
            raise DomainError(Reason.UNAVAILABLE, "the cluster did not respond. Try again")
        if len(session.requests) >= limits.DASHBOARD_SESSION_REQUESTS_MAX:
            message = "you have too many open requests. Close some tabs of the dashboard"
            raise DomainError(Reason.RESOURCE_EXHAUSTED, message)
        session.requests.add(task)
        try:
            await session.viewer.follower.is_filled.wait()
            yield session.viewer
        finally:
            session.requests.discard(task)
            session.used_at = self._clock.monotonic()

    def _session(self, key: SessionKey) -> _Session:
        self._open = {known: each for known, each in self._open.items() if not each.is_over}
        if key not in self._open:
            if len(self._open) >= limits.DASHBOARD_SESSIONS_MAX:
                message = f"the dashboard has {len(self._open)} sessions, which is its limit"
                raise DomainError(Reason.RESOURCE_EXHAUSTED, message)
            try:
                self._open[key] = _Session(Viewer(self._connect(key), self._clock))
            except SecurityError:
                raise DomainError(Reason.UNAUTHENTICATED, SIGNED_OUT) from None
            task = asyncio.create_task(self._open[key].run())
            self._running.add(task)
            task.add_done_callback(self._running.discard)
        return self._open[key]
