"""The brain role: waits on standby for the brain lock, and is active while it holds the lock.

The brain runs on any asyncio loop, including one with virtual time, because it has no threads or
clock of its own.
"""

import asyncio
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from typing import Any

import structlog

from diegod.scheduler.alert_watch import AlertWatch
from diegod.scheduler.api.explaining import ExplainService
from diegod.scheduler.api.failover_checks import FailoverCheckService
from diegod.scheduler.autoscale_loop import AutoscaleLoop
from diegod.scheduler.config import BrainConfig
from diegod.scheduler.core.autoscaling.autoscaler import Autoscaler
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.scheduler.interfaces import BrainBbs, CallbackSender
from diegod.scheduler.lock import BrainLock, LockLease
from diegod.scheduler.measuring_loop import keep_measuring
from diegod.scheduler.placement_plugins import has_third_party
from diegod.scheduler.snapshot_watch import SnapshotWatch
from diegod.scheduler.term import Term
from diegod.world import Clock, Ids

log = structlog.get_logger("diegod.scheduler")


@dataclass(frozen=True)
class BrainStatus:
    """The brain's state for the health endpoint: whether it is active, and how much work waits."""

    name: str
    active: bool
    why: str  # on standby: why it does not hold the lock; when active: its mass loss alarm
    lock_token: int = 0
    lease_left_s: float = 0.0
    revision: int = 0  # the revision of its snapshot
    in_flight: int = 0
    waiting: int = 0  # tasks and instances without a placement
    present_cells: int = 0
    missing_cells: int = 0
    posting: int = 0  # callbacks that are being posted
    schedules: int = 0
    placements: int = 0  # since the process started
    mass_loss: bool = False


class Brain:
    def __init__(
        self,
        bbs: BrainBbs,
        clock: Clock,
        ids: Ids,
        config: BrainConfig,
        *,
        sender: CallbackSender | None = None,
        alerts: AlertWatch | None = None,
        on_settled: Callable[[], None] = lambda: None,
    ) -> None:
        """Create a brain.

        - `sender` posts task completion callbacks. If it is None, the callbacks wait for a brain
          that has a sender.
        - `alerts` sends alert notifications. None disables notifications.
        - `on_settled` is called each time that the snapshot has loaded many long-lived records.
        """
        self._bbs = bbs
        self._clock = clock
        self._ids = ids
        self._config = config
        self._rules = config.placement_rules()
        self._measures = has_third_party(self._rules.strategies, self._rules.filters)
        self._sender = sender
        self._alerts = alerts
        self._lock = BrainLock(bbs, clock, ids, config.published())
        self._lease: LockLease | None = None
        self._term: Term | None = None
        self._snapshot_watch = SnapshotWatch(bbs, clock, on_settled, bool(config.starting_max))
        self._placements = 0  # the total of earlier terms
        self._stopping = asyncio.Event()
        self.explaining = ExplainService(self._snapshot_watch, self._rules, config.limits)
        self.failover_checks = FailoverCheckService(self._snapshot_watch)

    async def run(self) -> None:
        """Run until `stop` is called. Cancellation acts like a crash: the lock is not released."""
        await _first_of(self._serve_terms(), self._snapshot_watch.follow())

    def stop(self) -> None:
        """Make `run` release the lock and return."""
        self._stopping.set()

    def status(self) -> BrainStatus:
        term, lease = self._term, self._lease
        snapshot = self._snapshot_watch.snapshot
        is_active = term is not None and lease is not None and self._lock.is_held(lease)
        alarm = term.mass_loss.reason if term and term.mass_loss else ""
        return BrainStatus(
            self._config.name,
            active=is_active,
            why=alarm if is_active else self._lock.why_not,
            lock_token=lease.token if lease else 0,
            lease_left_s=lease.left_s(self._clock.boottime()) if lease else 0.0,
            revision=snapshot.revision,
            in_flight=len(term.in_flight) if term else 0,
            waiting=len(snapshot.pending) + len(snapshot.instance_index.unclaimed),
            present_cells=snapshot.present_count,
            missing_cells=snapshot.missing_count,
            posting=len(term.callbacks) if term else 0,
            schedules=len(snapshot.schedules),
            placements=self._placements + (term.placements if term else 0),
            mass_loss=bool(alarm),
        )

    def view(self) -> tuple[ClusterSnapshot, float] | None:
        """Return the snapshot and the cluster's time, or None unless this brain is active."""
        watch = self._snapshot_watch
        return (watch.snapshot, watch.now()) if self._term is not None else None

    async def _serve_terms(self) -> None:
        while not self._stopping.is_set():
            lease = await _first_of(self._stand_by(), self._stopping.wait())
            if isinstance(lease, LockLease):
                await self._lead(lease)

    async def _stand_by(self) -> LockLease:
        """Acquire the lock, but only after the snapshot is complete."""
        await self._snapshot_watch.until_seen(0)
        return await self._lock.acquire()

    async def _lead(self, lease: LockLease) -> None:
        term = Term(
            self._bbs,
            self._clock,
            self._ids,
            self._snapshot_watch,
            lease,
            self._rules,
            self._config.limits,
            self._sender,
            self._config.rebalance_moves_max,
        )
        self._lease, self._term = lease, term
        autoscaler = self.explaining.autoscaler = Autoscaler(self._rules.quota, self._config.limits)
        autoscaling = AutoscaleLoop(
            self._bbs, self._clock, self._ids, self._snapshot_watch, autoscaler
        )
        log.info("lock.acquired", brain=self._config.name, token=lease.token)
        try:
            alerting = (
                [] if self._alerts is None else [self._alerts.keep(self._snapshot_watch, lease)]
            )
            why = await _first_of(
                self._lock.keep(lease),
                term.work(),
                self._stopping.wait(),
                autoscaling.run(lease),
                *alerting,
                *([keep_measuring(self._bbs, self._snapshot_watch)] if self._measures else []),
            )
        finally:
            self._placements += term.placements
            self._lease = self._term = self.explaining.autoscaler = None
        if self._stopping.is_set():
            await self._lock.release(lease)
        else:
            self._lock.why_not = str(why)
            log.warning("lock.lost", brain=self._config.name, token=lease.token, why=why)


async def _first_of(*coroutines: Coroutine[Any, Any, Any]) -> Any:
    """Run the coroutines until one finishes, and return its result or raise its exception.

    The other coroutines are cancelled and awaited.
    """
    tasks = [asyncio.create_task(each) for each in coroutines]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    return next(task for task in tasks if not task.cancelled()).result()
