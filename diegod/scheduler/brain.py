"""The brain role: waits on standby for the brain lock, and is active while it holds the lock.

The brain runs on any asyncio loop, including one with virtual time, because it has no threads or
clock of its own.
"""

import asyncio
from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass
from math import ceil
from typing import Any

import structlog

from diegod.contracts.strategy import PlacementFilter, PlacementStrategy
from diegod.models.arrays.elements import TASK_ARRAYS
from diegod.models.definitions.features import DATABASE_MEMBERS, VOLUME_MOVES
from diegod.models.lifecycle.apps import APP_EXPIRY
from diegod.models.lifecycle.autoscaling import AUTOSCALING
from diegod.models.lifecycle.dependencies import WAITING_VERSIONS
from diegod.models.lifecycle.standbys import STANDBYS
from diegod.scheduler.alert_watch import AlertWatch
from diegod.scheduler.api.explaining import ExplainService
from diegod.scheduler.api.failover_checks import FailoverCheckService
from diegod.scheduler.autoscale_loop import AutoscaleLoop
from diegod.scheduler.core.auction.run import PlacementRules
from diegod.scheduler.core.autoscaling.autoscaler import Autoscaler
from diegod.scheduler.core.limits import ConvergenceLimits
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.scheduler.interfaces import BrainBbs, CallbackSender
from diegod.scheduler.lock import TTL_S, BrainLock, LockLease
from diegod.scheduler.snapshot_watch import SnapshotWatch
from diegod.scheduler.strategies.spread import Spread
from diegod.scheduler.term import Term
from diegod.v1.definition_pb2 import DomainQuota
from diegod.v1.record_pb2 import BrainSettings
from diegod.world import Clock, Ids

_DEFAULT_LIMITS = ConvergenceLimits()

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
        name: str,
        strategies: Mapping[str, PlacementStrategy],
        filters: Mapping[str, PlacementFilter],
        default_strategy: str,
        limits: ConvergenceLimits = _DEFAULT_LIMITS,
        sender: CallbackSender | None = None,
        on_settled: Callable[[], None] = lambda: None,
        address: str = "",
        starting_max: int = 0,
        ignored_filters: Sequence[str] = (),
        quota: DomainQuota | None = None,
        alerts: AlertWatch | None = None,
        rebalance_moves_max: int = 0,
    ) -> None:
        """Create a brain.

        - `sender` posts task completion callbacks. If it is None, the callbacks wait for a brain
          that has a sender.
        - `on_settled` is called each time that the snapshot has loaded many long-lived records.
        - `address` is where other nodes reach this brain.
        - `starting_max` limits how many containers start at a time. 0 means no limit.
        - `ignored_filters` names the disabled placement filters. The names are published in the
          brain lock's record.
        - `quota` is the default for domains that have no quota of their own.
        - `alerts` sends alert notifications. None disables notifications.
        - `rebalance_moves_max` limits how many instances are moved after a cell has joined.
        """
        if default_strategy not in strategies:
            known = ", ".join(strategies) or "none"
            raise ValueError(f'unknown placement strategy "{default_strategy}"; available: {known}')
        self._bbs = bbs
        self._clock = clock
        self._ids = ids
        self._name = name
        self._rules = PlacementRules(
            strategies, filters, default_strategy, starting_max, quota or DomainQuota()
        )
        self._limits = limits
        self._sender = sender
        settings = published_settings(default_strategy, limits, address, starting_max)
        settings.ignored_filters.extend(ignored_filters)
        if quota is not None:
            settings.quota.CopyFrom(quota)
        if isinstance(spread := strategies.get("spread"), Spread):
            settings.starting_weight = spread.starting_weight
            settings.binpack_weight = spread.binpack_weight
        self._lock = BrainLock(bbs, clock, ids, settings)
        self._alerts = alerts
        self._rebalance_moves_max = rebalance_moves_max
        self._lease: LockLease | None = None
        self._term: Term | None = None
        self._snapshot_watch = SnapshotWatch(bbs, clock, on_settled, bool(starting_max))
        self._placements = 0  # the total of earlier terms
        self._stopping = asyncio.Event()
        self.explaining = ExplainService(self._snapshot_watch, self._rules, limits)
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
            self._name,
            active=is_active,
            why=alarm if is_active else self._lock.why_not,
            lock_token=lease.token if lease else 0,
            lease_left_s=lease.left_s(self._clock.boottime()) if lease else 0.0,
            revision=snapshot.revision,
            in_flight=len(term.in_flight) if term else 0,
            waiting=len(snapshot.pending) + len(snapshot.unclaimed),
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
            self._limits,
            self._sender,
            self._rebalance_moves_max,
        )
        self._lease, self._term = lease, term
        autoscaler = self.explaining.autoscaler = Autoscaler(self._rules.quota, self._limits)
        autoscaling = AutoscaleLoop(
            self._bbs, self._clock, self._ids, self._snapshot_watch, autoscaler
        )
        log.info("lock.acquired", brain=self._name, token=lease.token)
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
            )
        finally:
            self._placements += term.placements
            self._lease = self._term = self.explaining.autoscaler = None
        if self._stopping.is_set():
            await self._lock.release(lease)
        else:
            self._lock.why_not = str(why)
            log.warning("lock.lost", brain=self._name, token=lease.token, why=why)


def published_settings(
    default_strategy: str, limits: ConvergenceLimits, address: str = "", starting_max: int = 0
) -> BrainSettings:
    """Return the settings that a brain publishes in the brain lock's record."""
    return BrainSettings(
        features=[
            *(WAITING_VERSIONS, STANDBYS, AUTOSCALING, APP_EXPIRY),
            *(TASK_ARRAYS, VOLUME_MOVES, DATABASE_MEMBERS),
        ],
        strategy=default_strategy,
        mass_loss_percent=limits.mass_loss_percent,
        mass_loss_cells_min=limits.mass_loss_cells_min,
        mass_loss_hold_s=int(limits.mass_loss_hold_s),
        lease_ttl_s=int(TTL_S),
        take_up_s=int(limits.take_up_s),
        full_pass_s=ceil(limits.full_pass_s),
        address=address,
        starting_max=starting_max,
    )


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
