"""Starts the leader's scheduled backups and image refills, and provides a member's alarms."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

import structlog

from diegod.models.backups.policy import DRILL
from diegod.models.backups.schedule import is_due
from diegod.models.errors import DomainError
from diegod.raftbbs.core.cluster.backups import backup_policy
from diegod.raftbbs.loops import until_one_fails
from diegod.raftbbs.offsite.access import RepositoryAccess
from diegod.raftbbs.offsite.errors import BACKUP_ERRORS, reason_of
from diegod.raftbbs.offsite.image_refill import ImageRefill
from diegod.raftbbs.offsite.jobs import BackupJobs
from diegod.raftbbs.offsite.reporting import ResultAlarms, backup_alarm, recovery_file_alarms
from diegod.v1.cluster_pb2 import Alarm
from diegod.world import Clock

_CHECK_EVERY_S = 5.0
#: After `backup setup`, its client writes the recovery file and starts the first backup.
_SETUP_S = 30.0
#: After a boot, the network or the repository's mount may not be ready yet.
_UNLOCK_DELAYS_S = (0, 30, 120)

_log = structlog.get_logger("bbs.backup")


class BackupScheduler:
    def __init__(
        self, access: RepositoryAccess, jobs: BackupJobs, refill: ImageRefill, clock: Clock
    ) -> None:
        self._access = access
        self._jobs = jobs
        self._refill = refill
        self._clock = clock
        self._not_before = 0.0
        self._results = ResultAlarms(clock)

    async def run(self) -> None:
        self._access.remove_leftovers()
        await until_one_fails(
            self._remove_own_locks(),
            self._repeat(self._back_up_if_due),
            self._repeat(self._refill.check),
        )

    def postpone(self) -> None:
        self._not_before = self._clock.monotonic() + _SETUP_S

    def alarms(self) -> list[Alarm]:
        """Return this member's backup alarms.

        A follower reports only its keys, which the leader may not have.
        """
        stored, member, found = self._access.stored(), self._access.member, []
        if member.leadership.leads and self._refill.failure:
            what = f"{member.identity.member_id} cannot restore images: {self._refill.failure}"
            found.append(backup_alarm("image restore", what))
        if self._access.lock_notice:
            found.append(backup_alarm("repository lock", self._access.lock_notice))
        if stored.is_drill and member.leadership.leads:
            found.append(backup_alarm("drill", DRILL))
        if stored.is_scheduled:
            found += recovery_file_alarms(stored, self._access.own_keys())
        if stored.is_scheduled and member.leadership.leads:
            with self._access.handle.state() as state:
                found += self._results.find(state)
        else:
            self._results.forget()
        return found

    def schedule(self) -> tuple[float, float] | None:
        stored = self._access.stored()
        taken_at = stored.state.verified_backup_at.seconds
        return (self._every_s(), taken_at) if stored.is_scheduled else None

    def _every_s(self) -> float:
        with self._access.handle.state() as state:
            return backup_policy(state).every_s

    async def _remove_own_locks(self) -> None:
        """Remove this machine's stale restic locks.

        After a power loss, only this machine can determine that its restic process is gone.
        """
        for delay_s in _UNLOCK_DELAYS_S:
            await asyncio.sleep(delay_s)
            try:
                if (stored := self._access.stored()).is_scheduled:
                    await (await self._access.open(stored.destination)).remove_stale_locks()
            except BACKUP_ERRORS as error:
                _log.info("backup.unlock_failed", why=reason_of(error))
            else:
                return

    async def _back_up_if_due(self) -> None:
        stored = self._access.stored()
        is_idle = not self._jobs.lock.locked() and self._clock.monotonic() >= self._not_before
        now = self._clock.wall()
        if stored.is_scheduled and is_idle and is_due(stored.state, self._every_s(), now):
            try:
                await self._jobs.back_up()
            except DomainError as error:
                self.postpone()
                _log.warning("backup.report_failed", why=error.message)

    async def _repeat(self, step: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Run a step repeatedly on the leader.

        A step is cancelled when the leader or the destination changes.
        """
        while True:
            await asyncio.sleep(_CHECK_EVERY_S)
            if not (address := self._address_if_leader()):
                continue
            task = asyncio.create_task(step())
            try:
                while not task.done() and address == self._address_if_leader():
                    await asyncio.wait([task], timeout=_CHECK_EVERY_S)
            finally:
                task.cancel()
                await asyncio.wait([task])
            if not task.cancelled():
                task.result()

    def _address_if_leader(self) -> str:
        leads = self._access.member.leadership.leads
        return self._access.stored().destination.address if leads else ""
