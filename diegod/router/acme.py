"""Automatic HTTPS certificates: one router orders each of them, and the BBS shares it with all.

Before a router orders, it records that in a new version that follows the one it last read, so only
one of several routers succeeds. Each router polls the stored certificates. Does not belong here:
which certificates are ordered, and when (`https.plan`).
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Protocol

import structlog

from diegod.internal.v1.ring_pb2 import SharedCertificate
from diegod.models.errors import DomainError
from diegod.router.https.needs import HostNames
from diegod.router.https.plan import (
    QUICK_FAILURES,
    AcmePolicy,
    PlannedOrder,
    earliest_retry_s,
    plan_orders,
    renewal_time,
    retry_delay_s,
)
from diegod.router.https.stored import StoredOrder, stored_number, stored_order
from diegod.router.lego import OrderError
from diegod.security.acme_account import new_account_key, thumbprint
from diegod.security.errors import SecurityError
from diegod.security.https_certificates import facts_of
from diegod.world import Clock

ACCOUNT = "account"
_POLL_S = 10.0
#: The router serves no new routes until its first read succeeds.
_FIRST_READ_RETRY_S = 1.0
_STORE_WITHIN_S = 240.0
_NO_FAILURE = {"not_before": b"", "failures": b"", "problem": b""}

_log = structlog.get_logger("router")


class SharedCertificates(Protocol):
    """See `diegod.rpc.ring`."""

    async def read_certificates(self) -> Sequence[SharedCertificate]: ...

    async def keep_certificate(self, certificate: SharedCertificate) -> bool: ...


class CertificateAuthority(Protocol):
    """See `router.lego`."""

    def timeout_s(self, hostname: str) -> float: ...

    async def order(self, hostname: str, account_key: bytes) -> str: ...


class AcmeCertificates:
    def __init__(
        self,
        shared: SharedCertificates,
        authority: CertificateAuthority,
        policy: AcmePolicy,
        router_id: str,
        clock: Clock,
        poll_s: float = _POLL_S,
    ) -> None:
        self._shared = shared
        self._authority = authority
        self._router_id = router_id
        self._clock = clock
        self._poll_s = poll_s
        self._account = SharedCertificate()
        self._wake = asyncio.Event()
        self._ordering: dict[bool, str] = {}  # whether it is a wildcard -> the secret
        self._attempted: set[str] = set()  # the secrets that this process has ordered
        self._needed: set[str] = set()  # secrets whose failure is cleared when no longer needed
        self.policy = policy
        self.thumbprint = ""
        self.stored: Mapping[str, StoredOrder] = {}  # by secret
        self.has_read = asyncio.Event()
        self.problem = ""  # a problem with the BBS or the account, not with an order

    async def keep(
        self,
        names: Callable[[], HostNames],
        on_read: Callable[[], None],
        proxy_started: Callable[[], Awaitable[None]],
    ) -> None:
        """Run until cancelled. `names` returns those that need a certificate now.

        Orders wait for `proxy_started`, because the proxy answers the CA's challenges.
        """
        async with asyncio.TaskGroup() as tasks:
            while True:
                self._wake.clear()
                wait_s = self._poll_s
                try:
                    await self._read(on_read)
                    await proxy_started()
                    planned = self.plan(names())
                    await self._clear_unneeded_failures(planned)
                    await self._start_orders(planned, tasks)
                    now = self._clock.wall()
                    wait_s = min([wait_s, *(e.due_s - now for e in planned if e.due_s > now)])
                    self.problem = ""
                except (DomainError, SecurityError) as error:
                    if str(error) != self.problem:
                        _log.warning("certificates.sync_failed", why=str(error))
                    self.problem = str(error)
                with suppress(TimeoutError):
                    is_first = not self.has_read.is_set()
                    async with asyncio.timeout(_FIRST_READ_RETRY_S if is_first else wait_s):
                        await self._wake.wait()

    def plan(self, names: HostNames) -> list[PlannedOrder]:
        return plan_orders(names, self.stored, self.policy, self._clock.wall())

    async def _read(self, on_read: Callable[[], None]) -> None:
        """Read the stored certificates and the account.

        The certificates are served even if the account is unusable.
        """
        known = {each.name: each for each in await self._shared.read_certificates()}
        account = known.pop(ACCOUNT, None)
        self.stored = {name: stored_order(each) for name, each in known.items()}
        try:
            self._account = account or await self._create_account()
            self.thumbprint = thumbprint(self._account.values["key"])
        finally:
            on_read()
            self.has_read.set()

    async def _create_account(self) -> SharedCertificate:
        """Create an account and return the stored one, which another router may have written."""
        values = {"key": new_account_key(), "since": b"%d" % self._clock.wall()}
        await self._shared.keep_certificate(SharedCertificate(name=ACCOUNT, values=values))
        return await self._current(ACCOUNT)

    async def _current(self, secret: str) -> SharedCertificate:
        found = (each for each in await self._shared.read_certificates() if each.name == secret)
        return next(found, SharedCertificate(name=secret))

    async def _clear_unneeded_failures(self, planned: Sequence[PlannedOrder]) -> None:
        """Clear the failures of certificates that are no longer needed.

        Each is cleared only once, because a router with other settings may still need it.
        """
        needed = {each.stored.secret for each in planned}
        for secret in self._needed - needed - set(self._ordering.values()):
            order = self.stored.get(secret)
            if order is None or not order.problem or await self._update(order, _NO_FAILURE):
                self._needed.discard(secret)
        self._needed |= needed

    async def _start_orders(
        self, planned: Sequence[PlannedOrder], tasks: asyncio.TaskGroup
    ) -> None:
        """Start due orders, one at a time for each challenge type.

        A slow DNS zone then does not delay orders of the other type.
        """
        now = self._clock.wall()
        since_s = stored_number(self._account.values["since"].decode(errors="replace"))
        if now < since_s + 2 * self._poll_s:
            return  # the other routers cannot answer challenges for a new account yet
        has_started_automatic = False
        for each in planned:
            is_wildcard = each.stored.hostname.startswith("*.")
            if is_wildcard in self._ordering or not self._is_due(each, now):
                continue
            if each.is_automatic and has_started_automatic:
                continue  # the plan has not counted that order against the weekly limit
            if not await self._claim(each, now):
                self._wake.set()  # another router was first, so the plan is out of date
                return
            has_started_automatic |= each.is_automatic
            self._ordering[is_wildcard] = each.stored.secret
            tasks.create_task(self._order(each.stored))

    def _is_due(self, planned: PlannedOrder, now: float) -> bool:
        """Whether the order should start now.

        A restarted router repeats its own last attempt: it was interrupted, or an admin may have
        corrected the settings.
        """
        order = planned.stored
        if order.ordered_by == self._router_id and order.secret not in self._attempted:
            return now >= renewal_time(order, self.policy.server)
        return now >= planned.due_s

    async def _claim(self, planned: PlannedOrder, now: float) -> bool:
        order = planned.stored
        until_s = now + self._authority.timeout_s(order.hostname) + _STORE_WITHIN_S
        values = {**self._identity(order), "not_before": b"%d" % until_s, "retry_from": b""}
        if planned.is_automatic and not order.version:
            values["automatic_since"] = b"%d" % now
        is_claimed = await self._update(order, values)
        if is_claimed:
            self._attempted.add(order.secret)
        return is_claimed

    async def _order(self, order: StoredOrder) -> None:
        try:
            await self._store_result(order, await self._result(order))
        finally:
            del self._ordering[order.hostname.startswith("*.")]
            self._wake.set()

    async def _result(self, order: StoredOrder) -> Mapping[str, bytes]:
        try:
            pem = await self._authority.order(order.hostname, self._account.values["key"])
            facts = facts_of(pem)
        except (OrderError, SecurityError) as error:
            delay_s = retry_delay_s(order)
            _log.warning(
                "certificate.order_failed", hostname=order.hostname, why=str(error), again_s=delay_s
            )
            failed_at_s = (*order.failed_at_s, int(self._clock.wall()))[-QUICK_FAILURES:]
            return {
                "not_before": b"%d" % (self._clock.wall() + delay_s),
                "failed_at": b" ".join(b"%d" % each for each in failed_at_s),
                "retry_from": b"%d" % earliest_retry_s(failed_at_s),  # for RetryCertificates
                "problem": str(error).encode(),
                "failures": b"%d" % (order.failures + 1),
            }
        _log.info("certificate.ordered", hostname=order.hostname)
        # With a wrong clock, the new certificate may be due at once.
        pause_s = retry_delay_s(replace(order, facts=facts, failures=0))
        return {
            **_NO_FAILURE,
            "pem": pem.encode(),
            "issued_by": self.policy.server.encode(),
            "not_before": b"%d" % (self._clock.wall() + pause_s),
        }

    async def _store_result(self, order: StoredOrder, result: Mapping[str, bytes]) -> None:
        """Store an order's result, with retries.

        CAs limit how many certificates they issue, so a leader change must not lose one.
        """
        until_s = self._clock.monotonic() + _STORE_WITHIN_S
        why = "the secret keeps changing"
        while self._clock.monotonic() < until_s:
            try:
                current = stored_order(await self._current(order.secret))
                if await self._update(current, {**self._identity(order), **result}):
                    return
            except DomainError as error:
                why = error.message
            await asyncio.sleep(self._poll_s)
        _log.warning("certificate.store_failed", hostname=order.hostname, why=why)

    def _identity(self, order: StoredOrder) -> dict[str, bytes]:
        return {
            "hostname": order.hostname.encode(),
            "server": self.policy.server.encode(),
            "ordered_by": self._router_id.encode(),
        }

    async def _update(self, order: StoredOrder, values: Mapping[str, bytes]) -> bool:
        """Update only these values of the secret. Return False if it has a newer version."""
        new = SharedCertificate(name=order.secret, version=order.version, values=values)
        return await self._shared.keep_certificate(new)
