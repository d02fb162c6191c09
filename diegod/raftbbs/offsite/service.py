"""BackupService: configures, starts, lists and verifies off-site backups. The leader serves it."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager

from diegod.config.schema import BbsSettings
from diegod.internal.v1 import command_pb2 as c
from diegod.models.backups.destination_rules import destination_problems
from diegod.models.backups.policy import DRILL
from diegod.models.backups.recovery_file import fingerprints_of
from diegod.models.errors import DomainError, Problem, Reason
from diegod.raftbbs.api.member_handle import ADDITIONAL_WRITE, MemberHandle, invalid
from diegod.raftbbs.api.resources.volume_coverage import back_up_all, verify_all
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.offsite.access import RepositoryAccess
from diegod.raftbbs.offsite.errors import BACKUP_ERRORS, reason_of
from diegod.raftbbs.offsite.image_refill import ImageRefill
from diegod.raftbbs.offsite.inventory import BackupInventory, described
from diegod.raftbbs.offsite.jobs import BackupJobs, failed
from diegod.raftbbs.offsite.members import BackupMembers
from diegod.raftbbs.offsite.scheduling import BackupScheduler
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.security.at_rest import new_key
from diegod.security.identity import Principal
from diegod.v1 import backup_pb2 as api
from diegod.v1.backup_pb2 import BackupProgress
from diegod.world import Clock, Ids

_SERVICE = "diegod.v1.BackupService"
_LOCK_CHECK_S = 1.0
_WAITING = "waiting for the backup or rehearsal that is in progress"
_ONLY_LOCAL = "no backup survives the loss of its machine. To change that: diegod backup setup"


class OffsiteBackupService:
    def __init__(
        self, handle: MemberHandle, settings: BbsSettings, dialer: Dialer, clock: Clock, ids: Ids
    ) -> None:
        self._handle = handle
        self._dialer = dialer
        access = self._access = RepositoryAccess(handle, settings)
        self._members = BackupMembers(access, dialer)
        self._jobs = BackupJobs(access, dialer, clock, ids)
        self._setting_up = asyncio.Lock()
        refill = ImageRefill(access, dialer, clock)
        self.scheduler = BackupScheduler(access, self._jobs, refill, clock)
        handle.member.alarm_sources.append(self.scheduler.alarms)
        handle.member.offsite_schedule = self.scheduler.schedule

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/SetUp": self.set_up,
            f"{_SERVICE}/TurnOff": self.turn_off,
            f"{_SERVICE}/Run": self.run,
            f"{_SERVICE}/Verify": self.verify,
            f"{_SERVICE}/List": self.list,
            f"{_SERVICE}/Remove": self.remove,
            f"{_SERVICE}/ExportRecovery": self.export_recovery,
            f"{_SERVICE}/ConfirmRecovery": self.confirm_recovery,
            **self._members.handlers(),
        }

    async def set_up(
        self, request: api.SetUpBackupsRequest, caller: Principal
    ) -> AsyncIterator[BackupProgress]:
        async def store(destination: api.BackupDestination, digest: bytes | None = None) -> None:
            command = c.Command(set_up_backups=c.SetUpBackups(destination=destination))
            await self._handle.write(caller, request, command, digest)

        destination = request.destination
        if problems := [*destination_problems(destination)]:
            raise invalid(problems)
        await self._require_leader()
        self._reject_drill()
        async with self._setting_up:
            if not self._access.stored().destination.password:
                await store(api.BackupDestination(password=new_key().hex()), ADDITIONAL_WRITE)
            destination.password = self._access.stored().destination.password
            with _rejecting(f"member {self._handle.member.identity.member_id}: "):
                await self._access.open(destination, create=True)
            with _rejecting():
                unchecked = await self._members.check_others(destination)
            self.scheduler.postpone()
            await store(destination)
        for member_id in unchecked:
            text = f"member {member_id} did not respond, so its access was not checked"
            yield BackupProgress(text=text, severity=BackupProgress.WARNING)

    async def turn_off(
        self, request: api.TurnOffBackupsRequest, caller: Principal
    ) -> api.TurnOffBackupsReply:
        await self._require_set_up()
        await self._handle.write(caller, request, c.Command(turn_off_backups=c.TurnOffBackups()))
        return api.TurnOffBackupsReply()

    async def run(
        self, request: api.RunBackupRequest, caller: Principal
    ) -> AsyncIterator[BackupProgress]:
        await self._require_leader()
        with self._handle.state() as state:
            has_local = state.cluster_format() >= FORMAT_8  # For 0.6 only
        stored = self._access.stored()
        if has_local and (stored.is_drill or not stored.destination.address):
            async for name, problem in back_up_all(self._handle, self._dialer, only_local=True):
                yield _of_volume(name, problem, "backed up to its cell's own disk")
            text = DRILL if stored.is_drill else _ONLY_LOCAL
            yield BackupProgress(text=text, severity=BackupProgress.WARNING)
            return
        await self._require_set_up()
        self._reject_drill()
        await self._handle.write(caller, request, c.Command(run_backup=c.RunBackup()))
        async for name, problem in back_up_all(self._handle, self._dialer):
            yield _of_volume(name, problem, "backed up")
        if self._jobs.lock.locked():
            yield BackupProgress(text=_WAITING)
        backup, notice = asyncio.create_task(self._jobs.back_up()), ""
        try:
            while not backup.done():
                if self._access.lock_notice not in ("", notice):
                    notice = self._access.lock_notice
                    yield BackupProgress(text=notice, severity=BackupProgress.WARNING)
                await asyncio.wait([backup], timeout=_LOCK_CHECK_S)
        finally:
            backup.cancel()
        yield backup.result()

    async def verify(
        self, request: api.VerifyBackupRequest, caller: Principal
    ) -> AsyncIterator[BackupProgress]:
        await self._require_set_up()
        volumes_passed = True
        async for name, problem in verify_all(self._handle, self._dialer):
            volumes_passed &= not problem
            yield _of_volume(name, problem, "restored and verified")
        if self._jobs.lock.locked():
            yield BackupProgress(text=_WAITING)
        async for progress in self._jobs.verify(request.backup_id, volumes_passed=volumes_passed):
            yield progress

    async def list(
        self, request: api.ListBackupsRequest, caller: Principal
    ) -> AsyncIterator[api.ClusterBackup]:
        await self._require_set_up()
        with _rejecting():
            restic = await self._access.open(self._access.stored().destination)
            inventory = BackupInventory(await restic.snapshots())
        for backup in inventory.backups:
            yield described(backup)

    async def remove(
        self, request: api.RemoveBackupsRequest, caller: Principal
    ) -> AsyncIterator[BackupProgress]:
        if not request.backup_ids or not all(request.backup_ids):
            raise invalid([Problem("backup_ids", "is required")])
        await self._require_set_up()
        self._reject_drill()
        await self._handle.write(caller, request, c.Command(remove_backups=c.RemoveBackups()))
        with _rejecting():
            await self._jobs.remove(request.backup_ids)
        yield BackupProgress(text=f"deleted {', '.join(request.backup_ids)}")

    async def export_recovery(
        self, request: api.ExportRecoveryRequest, caller: Principal
    ) -> api.ExportRecoveryReply:
        await self._require_set_up()
        export = c.ExportRecoveryFile(keys=await self._members.all_keys())
        await self._handle.write(caller, request, c.Command(export_recovery_file=export))
        recovery = self._access.recovery()
        return api.ExportRecoveryReply(recovery=recovery, fingerprints=fingerprints_of(recovery))

    async def confirm_recovery(
        self, request: api.ConfirmRecoveryRequest, caller: Principal
    ) -> api.ConfirmRecoveryReply:
        await self._require_set_up()
        current = fingerprints_of(self._access.recovery())
        saved = [each for each in current if each in request.fingerprints]
        command = c.Command(confirm_recovery_file=c.ConfirmRecoveryFile(fingerprints=saved))
        await self._handle.write(caller, request, command)
        return api.ConfirmRecoveryReply()

    def _reject_drill(self) -> None:
        if self._access.stored().is_drill:
            why = "a drill cannot change off-site backups. Run the command on the original cluster"
            raise DomainError(Reason.INVALID_STATE_TRANSITION, why)

    async def _require_leader(self) -> None:
        if not self._handle.member.leadership.leads:
            raise self._handle.member.not_leader()
        await self._handle.read(stale=False)

    async def _require_set_up(self) -> None:
        await self._require_leader()
        self._access.recovery()


def _of_volume(name: str, problem: str, success: str) -> BackupProgress:
    text = f"volume {name}: {problem or success}"
    return failed(text) if problem else BackupProgress(text=text)


@contextmanager
def _rejecting(prefix: str = "") -> Iterator[None]:
    try:
        yield
    except DomainError:
        raise
    except BACKUP_ERRORS as error:
        raise DomainError(Reason.INVALID_STATE_TRANSITION, prefix + reason_of(error)) from None
