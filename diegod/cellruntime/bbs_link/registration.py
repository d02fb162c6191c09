"""Registers the cell with the BBS and renews its lease.

The lease is counted from the time at which the last successful renewal was *sent*, on a clock that
keeps running during a suspend. So the lease expires on the cell before it can expire in the BBS.
Losing the lease stops no container.
"""

import asyncio
from collections.abc import Callable

import structlog

from diegod.cellruntime.core import events as e
from diegod.cellruntime.interfaces import CellBbs
from diegod.cellruntime.network.port_filter import HostPortPolicy
from diegod.internal.v1.command_pb2 import Command, RegisterCell
from diegod.internal.v1.ring_pb2 import RenewRequest
from diegod.models.cluster.renewal import renew_after_s
from diegod.models.cluster.size import RECONNECT_SPREAD_S
from diegod.models.errors import DomainError, Reason
from diegod.v1.record_pb2 import Cell
from diegod.world import Clock, Ids

_RETRY_LOW_S, _RETRY_HIGH_S = 0.3, 1.0
_LARGE_RETRY_MAX_S = 30.0
_ANSWER_MAX_S = 10.0
_RENEWAL_MAX_S = 15.0  # longer than the timeout of the client
_FIRST_ANSWER_S = 10.0

_log = structlog.get_logger(__name__)


class ClonedCellError(Exception):
    """Another machine runs a cell with this identity."""


class Registration:
    """Registers, renews, and registers again after a lost lease. An `interfaces.CellLease`."""

    def __init__(
        self, cell: Cell, bbs: CellBbs, clock: Clock, ids: Ids, emit: Callable[[e.Event], None]
    ) -> None:
        self._cell = cell
        self._bbs = bbs
        self._clock = clock
        self._ids = ids
        self._emit = emit
        self._lease_until = float("-inf")  # boottime
        #: Like `_lease_until`, but `renounce` does not reset it. The initial value allows time to
        #: register.
        self._heard_until = clock.boottime() + _FIRST_ANSWER_S
        self._renew_after_s = 0.0  # from the last successful renewal
        self._is_large = False
        self._failures = 0
        self._renounced = asyncio.Event()
        #: Set while the BBS is believed to know this incarnation.
        self.registered = asyncio.Event()
        #: Set when the first lease is acquired. The cell accepts workloads from then on.
        self.leased = asyncio.Event()
        self.incarnation = 0
        #: Set when a secret may have changed since this event was last cleared.
        self.secrets_changed = asyncio.Event()
        self._secrets_revision = 0
        #: Whether the BBS stores user permissions, which this cell does not have. It is true until
        #: the BBS reports otherwise, because the BBS can be unreachable when the agent starts.
        self.has_users = True
        self.port_policy = HostPortPolicy()
        #: While it is true, the cell lets its lease expire, so that its workloads are replaced.
        self.is_disk_lost: Callable[[], bool] = lambda: False

    def held(self) -> bool:
        return self._clock.boottime() < self._lease_until

    def held_until(self) -> float:
        return self._lease_until

    def is_cut_off(self) -> bool:
        """Whether the cluster may already consider this cell missing, or is about to."""
        return self._clock.boottime() >= self._heard_until

    def renounce(self) -> None:
        """Register again immediately, because the BBS does not recognize this incarnation."""
        self._lease_until = float("-inf")
        self.registered.clear()
        self._renounced.set()

    async def keep(self) -> None:
        """Keeps the cell registered until cancelled. Raises ClonedCellError."""
        while True:
            await self._register()
            await self._renew_until_lost()

    async def _register(self) -> None:
        """Repeats the same request until it succeeds, so an unknown outcome is safe."""
        self._renounced.clear()
        command = Command(
            request_id=self._ids.new_id(),
            cause="the cell's agent registered",
            register_cell=RegisterCell(cell=self._cell),
        )
        while True:
            if not self.is_disk_lost() and await self._try_register(command):
                return
            await asyncio.sleep(self._retry_s())

    async def _try_register(self, command: Command) -> bool:
        try:
            async with asyncio.timeout(_ANSWER_MAX_S):
                (outcome,) = await self._bbs.submit([command])
        except (DomainError, TimeoutError) as error:
            if isinstance(error, DomainError) and error.reason is Reason.RESOURCE_EXISTS:
                raise ClonedCellError(error.message) from None
            _log.info("cell.registration_failed", why=str(error) or "the request timed out")
            return False
        if outcome.reason:
            _log.warning("cell.registration_rejected", reason=outcome.reason, why=outcome.message)
            return False
        self.incarnation = outcome.cell.incarnation
        self.registered.set()
        self._emit(e.Registered(self.incarnation))
        _log.info("cell.registered", incarnation=self.incarnation)
        return True

    async def _renew_until_lost(self) -> None:
        nonce = 0
        while not self._renounced.is_set():
            nonce += 1
            if not self.is_disk_lost() and await self._renew(nonce):
                await self._pause(self._renew_after_s)
            else:
                await self._pause(self._retry_s())

    async def _renew(self, nonce: int) -> bool:
        sent_at = self._clock.boottime()
        request = RenewRequest(cell_id=self._cell.cell_id, sequence=self.incarnation, nonce=nonce)
        try:
            async with asyncio.timeout(_RENEWAL_MAX_S):
                reply = await self._bbs.renew(request)
        except (DomainError, TimeoutError) as error:
            _log.info("lease.renewal_failed", why=str(error) or "the request timed out")
            return False
        if not reply.held:
            _log.warning("lease.lost", incarnation=self.incarnation)
            self.renounce()
            return False
        self._is_large, self._failures = bool(reply.watch_address), 0
        self.has_users = reply.has_users
        self.port_policy = HostPortPolicy.of(reply)
        if reply.secrets_revision > self._secrets_revision:
            self._secrets_revision = reply.secrets_revision
            self.secrets_changed.set()
        ttl_s = reply.ttl_ms / 1000
        self._lease_until = sent_at + ttl_s
        self._renew_after_s = renew_after_s(ttl_s, is_large=self._is_large)
        self._heard_until = self._lease_until
        self.leased.set()
        return True

    def _retry_s(self) -> float:
        """Return the retry delay. In a large cluster it grows, so that the BBS can recover."""
        self._failures += 1
        spread_s = min(RECONNECT_SPREAD_S * self._failures, _LARGE_RETRY_MAX_S)
        if self.registered.is_set():  # a new leader waits for only one lease time
            spread_s = min(spread_s, 1.5 * self._renew_after_s)
        return self._ids.uniform(_RETRY_LOW_S, spread_s if self._is_large else _RETRY_HIGH_S)

    async def _pause(self, seconds: float) -> None:
        try:
            async with asyncio.timeout(seconds):
                await self._renounced.wait()
        except TimeoutError:
            pass
