"""Sends alert notifications. Runs only in the active brain, concurrently with its rounds.

Sent notifications are recorded with the brain lock. An unreachable address is retried with backoff.
After a notification, further alerts for that address are batched into one message a minute later.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

import structlog

from diegod.internal.v1.command_pb2 import Command, TellAlerts
from diegod.models.backoff import backoff_s
from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.errors import DomainError
from diegod.scheduler.core.alerts.alerting import AlertKey, gone, kept, reviewed, signs, untold
from diegod.scheduler.core.alerts.message import message
from diegod.scheduler.interfaces import AlertSender, BrainBbs, MembersOfBbs
from diegod.scheduler.lock import LockLease
from diegod.scheduler.snapshot_watch import SnapshotWatch
from diegod.v1.record_pb2 import Alert
from diegod.world import Clock, Ids

LOOK_EVERY_S = 10.0
#: The minimum interval between two messages to one address, to prevent alert storms.
GATHERED_S = 60.0
_RETRY_S, _RETRY_S_MAX = 15.0, 900.0
_SEEN_WITHIN_S = 60.0

log = structlog.get_logger("diegod.scheduler")


@dataclass
class _Turn:
    """When an address may be notified next, by the brain's monotonic clock."""

    at: float = 0.0
    failures: int = 0


class AlertWatch:
    def __init__(
        self,
        cluster: str,
        bbs: BrainBbs,
        members: MembersOfBbs,
        sender: AlertSender,
        clock: Clock,
        ids: Ids,
        look_every_s: float = LOOK_EVERY_S,
    ) -> None:
        self._cluster = cluster
        self._bbs = bbs
        self._members = members
        self._sender = sender
        self._clock = clock
        self._ids = ids
        self._look_every_s = look_every_s
        self._turns: dict[str, _Turn] = {}
        self._known: list[Alert] = []
        self._over_since: dict[AlertKey, float] = {}

    async def keep(self, seen: SnapshotWatch, lease: LockLease) -> None:
        """Run while the brain holds the lock, starting from the alerts that the last brain
        recorded.
        """
        await seen.catch_up(lease.token, _SEEN_WITHIN_S)
        self._known, self._over_since = list(seen.snapshot.told), {}
        while True:
            try:
                if self._sender.addresses:  # they can change while the brain runs
                    await self._look(seen, lease)
            except DomainError as error:
                log.warning("alerts.check_failed", reason=error.message)
            except Exception:  # a failure in alerting must not stop the brain
                log.exception("alerts.failed")
            await asyncio.sleep(self._look_every_s)

    async def _look(self, seen: SnapshotWatch, lease: LockLease) -> None:
        members = await self._members.alarms()
        ingress = await self._members.ingress()
        now = seen.now()
        found = signs(seen.snapshot, now, members, ingress)
        over = gone(self._known, found, members, ingress)
        self._over_since = {sign: self._over_since.get(sign, now) for sign in over}
        alerts = reviewed(self._known, found, self._over_since, now)
        await asyncio.gather(*(self._tell(each, alerts) for each in self._sender.addresses))
        # Update this even if recording fails, so that no address is notified twice because of that.
        self._known = kept(alerts, self._sender.addresses)
        if self._known != list(seen.snapshot.told):
            await self._record(lease)

    async def _tell(self, address: str, alerts: Sequence[Alert]) -> None:
        turn, elapsed = self._turns.setdefault(address, _Turn()), self._clock.monotonic()
        news = untold(alerts, address)
        if not news or elapsed < turn.at:
            return
        said = message(self._cluster, news)
        if why_not := await self._sender.send(address, said.title, said.text):
            delay_s = backoff_s(turn.failures, _RETRY_S, _RETRY_S_MAX)
            log.warning("alert.not_told", reason=why_not, again_s=delay_s)
            turn.at, turn.failures = elapsed + delay_s, turn.failures + 1
            return
        log.info("alert.sent", count=len(news), first=news[0].name)
        turn.at, turn.failures = elapsed + GATHERED_S, 0
        for alert in news:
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
