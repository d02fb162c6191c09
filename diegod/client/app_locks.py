"""An app's lock on the client: waiting for it, renewing it, and the writes that require it."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import Any

from diegod.client.renewal import cancelled_on_loss
from diegod.models.errors import DomainError, Reason
from diegod.v1 import app_pb2
from diegod.v1.record_pb2 import App, AppSchedule

#: Sends a request to a method of AppService, and returns the reply.
AppCall = Callable[[str, Any], Awaitable[Any]]

RENEW_EVERY_S = 2.0
RETRY_EVERY_S = 1.0
_UNLOCK_TIMEOUT_S = 5.0
_LOST = (Reason.LOCK_COLLISION, Reason.RESOURCE_NOT_FOUND)


class AppLockLostError(DomainError):
    """Another client acquired the lock after it had expired, or the app was removed."""

    def __init__(self, message: str) -> None:
        super().__init__(Reason.LOCK_COLLISION, message)


class HeldAppLock:
    """A lock from `Apps.locked`. After it is lost, each write fails with LOCK_COLLISION.

    `app` is the app after the last write through this object. Pass `token` as `app_lock_token`
    with every other write of the deployment. `current_release` is the release that serves, and
    `abandoned_release` is one that an earlier holder left PENDING; its LRPs may be running. Both
    describe the time when the lock was acquired, and can be None. So can `draft_release`, the last
    attempt of an app that has no current release.
    """

    def __init__(self, call: AppCall, reply: app_pb2.LockAppReply, cause: str) -> None:
        self._call = call
        self._cause = cause
        self._is_lost = False
        self.app = reply.app
        self.token = reply.app.lock.token
        self.current_release = reply.current_release if reply.app.current_release else None
        self.abandoned_release = reply.pending_release if reply.app.pending_release else None
        self.draft_release = reply.draft_release if reply.HasField("draft_release") else None

    async def add_release(
        self, release: app_pb2.Release, *, replace_settings: bool = False
    ) -> app_pb2.Release:
        """Add a PENDING release, and return it with its number. An earlier PENDING one fails.

        Only `image`, `config`, `description`, `builder`, `rollback_of`, `source_ids`, `commit`,
        `rollout_check`, `database_moments` and `runs_release_command` are read.
        `AddReleaseRequest` describes `replace_settings`.
        """
        request = app_pb2.AddReleaseRequest(
            release=release, token=self.token, cause=self._cause, replace_settings=replace_settings
        )
        request.release.app, request.release.domain = self.app.name, self.app.domain
        reply: app_pb2.AddReleaseReply = await self._call("AddRelease", request)
        self.app = reply.app
        return reply.release

    async def finish_release(self, number: int, *, failure_reason: str = "") -> App:
        """Make a PENDING release the current one, or with `failure_reason` mark it as FAILED."""
        request = app_pb2.FinishReleaseRequest(number=number, failure_reason=failure_reason)
        self.app = (await self._send("FinishRelease", request)).app
        return self.app

    async def update(
        self,
        *,
        expires_in_ms: int | None = None,
        source_layer: str = "",
        staging_cell_id: str = "",
        set_schedule: AppSchedule | None = None,
        remove_schedule: str = "",
        draft_config: app_pb2.AppConfig | None = None,
    ) -> App:
        """Change the given fields of the app. `expires_in_ms=0` means that it never expires."""
        request = app_pb2.UpdateAppRequest(
            expires_in_ms=expires_in_ms,
            source_layer=source_layer,
            staging_cell_id=staging_cell_id,
            set_schedule=set_schedule,
            remove_schedule=remove_schedule,
            draft_config=draft_config,
        )
        self.app = (await self._send("Update", request)).app
        return self.app

    async def _renew_until_lost(self) -> DomainError:
        """Renew the lock until it is lost, and return that error.

        Other errors are retried: the lock stays valid until another client acquires it.
        """
        while True:
            await asyncio.sleep(RENEW_EVERY_S)
            try:
                await self._send("Lock", app_pb2.LockAppRequest())
            except DomainError as error:
                if error.reason in _LOST:
                    self._is_lost = True
                    return AppLockLostError(error.message)

    async def _unlock(self) -> None:
        """Release the lock, ignoring errors.

        A failure must not hide the deployment's result, and the lock expires anyway.
        """
        with suppress(DomainError, TimeoutError):
            async with asyncio.timeout(_UNLOCK_TIMEOUT_S):
                await self._send("Unlock", app_pb2.UnlockAppRequest())

    async def _send(self, verb: str, request: Any) -> Any:
        request.domain, request.name = self.app.domain, self.app.name
        request.token, request.cause = self.token, self._cause
        return await self._call(verb, request)


async def acquire_app_lock(
    call: AppCall, request: app_pb2.LockAppRequest, on_wait: Callable[[str], None] | None
) -> HeldAppLock:
    """Wait until the lock is free, and acquire it. See `Apps.locked`."""
    reported = ""
    while True:
        try:
            return HeldAppLock(call, await call("Lock", request), request.cause)
        except DomainError as error:
            # The request keeps its ID, so a repeat returns a lock whose reply was lost.
            is_uncertain = bool(reported) and error.reason is Reason.UNKNOWN_OUTCOME
            if error.reason is not Reason.LOCK_COLLISION and not is_uncertain:
                raise
            if not is_uncertain and error.message != reported:
                reported = error.message
                if on_wait is not None:
                    on_wait(reported)
        await asyncio.sleep(RETRY_EVERY_S)


@asynccontextmanager
async def renewed(lock: HeldAppLock) -> AsyncIterator[None]:
    """Renew the lock during the block, and then release it. Cancel the block if it is lost."""
    try:
        async with cancelled_on_loss(lock._renew_until_lost):
            yield
    finally:
        if not lock._is_lost:
            await lock._unlock()
