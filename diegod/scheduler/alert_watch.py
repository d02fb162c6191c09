"""Polls the list of problems, and sends its notifications. Only the active brain does so.

The brain lock's record in the BBS stores which notifications were sent. An unreachable address is
retried with backoff. After a notification, further alerts for that address are batched into one
message a minute later.
"""

import asyncio
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass

import structlog

from diegod.internal.v1.command_pb2 import Command, TellAlerts
from diegod.models.backoff import backoff_s
from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.errors import DomainError
from diegod.scheduler.core.alerts.alerting import (
    AlertKey,
    cleared_alerts,
    firing_alerts,
    prune_alerts,
    unsent_alerts,
    update_alerts,
)
from diegod.scheduler.core.alerts.message import message
from diegod.scheduler.interfaces import AlertSender, BrainBbs, ProblemSource
from diegod.scheduler.lock import LockLease
from diegod.scheduler.snapshot_watch import SnapshotWatch
from diegod.v1.problem_pb2 import ListProblemsReply
from diegod.v1.record_pb2 import Alert
from diegod.world import Clock, Ids

CHECK_EVERY_S = 10.0
#: The minimum interval between two messages to one address, to prevent alert storms.
BATCH_INTERVAL_S = 60.0
_RETRY_S, _RETRY_S_MAX = 15.0, 900.0
_SEEN_WITHIN_S = 60.0
#: To spare a large cluster, the pause is this multiple of the shorter of the last two polls.
_REST, _PAUSE_S_MAX = 50, 60.0

log = structlog.get_logger("diegod.scheduler")


@dataclass
class _Backoff:
    """When an address may be notified next, by the brain's monotonic clock."""

    at: float = 0.0
    failures: int = 0


class AlertWatch:
    def __init__(
        self,
        cluster: str,
        bbs: BrainBbs,
        source: ProblemSource,
        sender: AlertSender,
        clock: Clock,
        ids: Ids,
        check_every_s: float = CHECK_EVERY_S,
    ) -> None:
        self._cluster = cluster
        self._bbs = bbs
        self._source = source
        self._sender = sender
        self._clock = clock
        self._ids = ids
        self._check_every_s = check_every_s
        self._backoffs: dict[str, _Backoff] = {}
        self._known: list[Alert] = []
        self._cleared_since: dict[AlertKey, float] = {}
        #: The latest list, for metrics. It is not healthy while the BBS does not provide one.
        self.latest: ListProblemsReply | None = None

    async def keep(self, watch: SnapshotWatch, lease: LockLease) -> None:
        """Run while the brain holds the lock, starting from the alerts that the last brain
        recorded.
        """
        await watch.catch_up(lease.token, _SEEN_WITHIN_S)
        self._known, self._cleared_since = list(watch.snapshot.alerts), {}
        self.latest, durations = None, deque([0.0], 2)
        while True:
            try:
                started = self._clock.monotonic()
                reply = await self._poll()
                durations.append(self._clock.monotonic() - started)
                if self._sender.addresses:  # they can change while the brain runs
                    await self._check(reply, watch, lease)
            except DomainError as error:
                log.warning("alerts.check_failed", reason=error.message)
            except Exception:  # a failure in alerting must not stop the brain
                log.exception("alerts.failed")
            await asyncio.sleep(max(self._check_every_s, min(_REST * min(durations), _PAUSE_S_MAX)))

    async def _poll(self) -> ListProblemsReply:
        try:
            self.latest = await self._source.problems(has_recipients=bool(self._sender.addresses))
        except DomainError:
            self.latest = ListProblemsReply(problems=self.latest.problems if self.latest else ())
            self._cleared_since = {}
            raise
        return self.latest

    async def _check(
        self, reply: ListProblemsReply, watch: SnapshotWatch, lease: LockLease
    ) -> None:
        now, found = watch.now(), firing_alerts(reply)
        cleared = cleared_alerts(self._known, reply)
        self._cleared_since = {key: self._cleared_since.get(key, now) for key in cleared}
        alerts = update_alerts(self._known, found, self._cleared_since, now)
        await asyncio.gather(*(self._notify(each, alerts) for each in self._sender.addresses))
        # Update this even if recording fails, so that no address is notified twice because of that.
        self._known = prune_alerts(alerts, self._sender.addresses)
        if self._known != list(watch.snapshot.alerts):
            await self._record(lease)

    async def _notify(self, address: str, alerts: Sequence[Alert]) -> None:
        backoff, elapsed = self._backoffs.setdefault(address, _Backoff()), self._clock.monotonic()
        unsent = unsent_alerts(alerts, address)
        if not unsent or elapsed < backoff.at:
            return
        notification = message(self._cluster, unsent)
        if why_not := await self._sender.send(address, notification.title, notification.text):
            delay_s = backoff_s(backoff.failures, _RETRY_S, _RETRY_S_MAX)
            log.warning("alert.not_told", reason=why_not, again_s=delay_s)
            backoff.at, backoff.failures = elapsed + delay_s, backoff.failures + 1
            return
        log.info("alert.sent", count=len(unsent), first=unsent[0].name)
        backoff.at, backoff.failures = elapsed + BATCH_INTERVAL_S, 0
        for alert in unsent:
            alert.told.append(address)

    async def _record(self, lease: LockLease) -> None:
        command = Command(
            cause="record the state of alert notifications",
            request_id=self._ids.new_id(),
            lock_name=BRAIN_LOCK,
            lock_token=lease.token,
            tell_alerts=TellAlerts(alerts=self._known),
        )
        (outcome,) = await self._bbs.submit([command])
        if outcome.reason:
            log.warning("alerts.record_failed", reason=outcome.message)
