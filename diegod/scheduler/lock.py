"""The brain lock: one brain is active, and the others are on standby.

The lease is measured from when the last acknowledged renewal was *sent*, on a clock that keeps
running while the machine is suspended. So the holder stops before the BBS can reassign the lock.
Each acquisition gets a new fencing token, by which the BBS rejects late commands of a previous
holder.
"""

import asyncio
from dataclasses import dataclass, replace

from diegod.internal.v1.command_pb2 import AcquireLock, Command, ReleaseLock
from diegod.internal.v1.ring_pb2 import RenewRequest
from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.cluster.renewal import renew_after_s
from diegod.models.errors import DomainError, Reason
from diegod.scheduler.interfaces import BrainBbs
from diegod.v1.record_pb2 import BrainSettings
from diegod.world import Clock, Ids

TTL_S = 10.0  # a brain that does not renew for this long loses the lock
RETRY_S = 1.0


@dataclass
class LockLease:
    """One acquisition of the brain lock, with its fencing token. It lasts while it is renewed."""

    token: int
    sent_at: float
    ttl_s: float = TTL_S

    def left_s(self, now: float) -> float:
        return self.sent_at + self.ttl_s - now


@dataclass(frozen=True)
class _Claim:
    """One request for the lock, which may be sent several times.

    The lease counts from the first attempt, because the BBS may have granted that attempt.
    """

    request_id: str
    sent_at: float
    may_be_granted: bool = (
        False  # a response was lost; if it was granted, a new claim would be rejected
    )


class BrainLock:
    def __init__(
        self, bbs: BrainBbs, clock: Clock, ids: Ids, settings: BrainSettings | None = None
    ) -> None:
        """`settings` are stored with the lock, so that tools can explain this brain's decisions."""
        self._bbs = bbs
        self._clock = clock
        self._ids = ids
        self._settings = settings
        self.why_not = ""  # why the last attempt did not get the lock

    async def acquire(self) -> LockLease:
        """Retry until this brain holds the lock."""
        claim: _Claim | None = None
        while True:
            if claim is None or self._clock.boottime() - claim.sent_at > TTL_S:
                claim = _Claim(self._ids.new_id(), self._clock.boottime())
            retry_at = self._clock.monotonic() + self._ids.uniform(0.5, 1.0) * RETRY_S
            lease, claim = await self._try(claim)
            if lease is not None and self.is_held(lease):
                return lease
            # The BBS delays a rejection until the lock changes, so that time counts as the pause.
            await asyncio.sleep(max(0.0, retry_at - self._clock.monotonic()))

    async def keep(self, lease: LockLease) -> str:
        """Renew the lease until it is lost, and return the reason."""
        while (left_s := lease.left_s(self._clock.boottime())) > 0:
            sent_at = self._clock.boottime()
            pause_s = RETRY_S
            try:
                async with asyncio.timeout(left_s):
                    reply = await self._bbs.renew(
                        RenewRequest(lock_name=BRAIN_LOCK, sequence=lease.token)
                    )
            except (DomainError, TimeoutError):
                pass  # no response: the lease still counts from the last acknowledged renewal
            else:
                if not reply.held:
                    return "the BBS reports that this brain no longer holds the lock"
                lease.sent_at, lease.ttl_s = sent_at, reply.ttl_ms / 1000 or lease.ttl_s
                pause_s = renew_after_s(lease.ttl_s)
            left_s = lease.left_s(self._clock.boottime())
            await asyncio.sleep(max(0.0, min(pause_s, left_s)))
        return f"the BBS did not respond to lease renewals for {lease.ttl_s:g} s"

    def is_held(self, lease: LockLease) -> bool:
        return lease.left_s(self._clock.boottime()) > 0

    async def release(self, lease: LockLease) -> None:
        """Try to release the lock, so that the next brain need not wait for the lease to expire."""
        command = Command(
            cause="the brain is shutting down",
            request_id=self._ids.new_id(),
            release_lock=ReleaseLock(name=BRAIN_LOCK, token=lease.token),
        )
        try:
            async with asyncio.timeout(RETRY_S):
                await self._bbs.submit([command])
        except (DomainError, TimeoutError):
            pass  # the lease will expire instead

    async def _try(self, claim: _Claim) -> tuple[LockLease | None, _Claim | None]:
        """Request the lock once.

        Return (lease, None) if the lock was granted, and (None, None) if it was not. If the outcome
        is unknown, return (None, claim), and the caller must resend that claim.
        """
        command = Command(
            cause="a standby brain is becoming active",
            request_id=claim.request_id,
            acquire_lock=AcquireLock(name=BRAIN_LOCK, brain=self._settings),
        )
        try:
            (outcome,) = await self._bbs.submit([command])
        except DomainError as error:
            self.why_not = error.message
            if error.reason is Reason.UNKNOWN_OUTCOME:
                claim = replace(claim, may_be_granted=True)
            return None, claim if claim.may_be_granted else None
        if outcome.reason:
            self.why_not = outcome.message
            return None, None
        return LockLease(outcome.lock.token, claim.sent_at), None
