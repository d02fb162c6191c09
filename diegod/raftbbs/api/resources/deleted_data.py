"""Lists, undeletes, purges and expires the data that users have removed or replaced."""

import asyncio
from collections.abc import Collection, Iterator

import structlog

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.deleted_data import purger, subject_of
from diegod.models.errors import DomainError, Reason
from diegod.models.timestamps import NS_PER_S
from diegod.models.validation import field_rules as rules
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.api.member_handle import MemberHandle, invalid, unhurried
from diegod.raftbbs.core.resources.deleted_data import find_deleted, is_due
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.resources import VolumeApi
from diegod.security.identity import Principal
from diegod.v1 import volume_pb2 as api
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import PlacementNeeds, Task
from diegod.v1.volume_pb2 import DeletedData
from diegod.world import Clock

_EXPIRE_EVERY_S = 60.0
_ALARMS_MAX = 10

_log = structlog.get_logger("bbs")


class DeletedDataService:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle

    def handlers(self) -> Handlers:
        return {VolumeApi.UNDELETE.name: self.undelete, VolumeApi.PURGE.name: self.purge}

    async def undelete(
        self, request: api.UndeleteVolumeRequest, caller: Principal
    ) -> api.UndeleteVolumeReply:
        name, new_name = request.deleted_name, request.new_name or request.deleted_name
        if problems := [*rules.guid("deleted_name", name)] or [*rules.guid("new_name", new_name)]:
            raise invalid(problems)
        domain = request.domain or DEFAULT_DOMAIN
        undelete = c.UndeleteVolume(name=name, id=request.id, domain=domain, new_name=new_name)
        await self._handle.read(stale=False)
        async with self._handle.snapshot() as state:
            data = (find_deleted(state, undelete) or c.StoredDeletedData()).data
            is_swap = data.kind == DeletedData.DIRECTORY and new_name == name
            if is_swap and data.volume.domain == domain:
                await _require_idle(state, name, domain)
        outcome = await self._handle.write(caller, request, c.Command(undelete_volume=undelete))
        return api.UndeleteVolumeReply(volume=outcome.volume)

    async def purge(
        self, request: api.PurgeDeletedDataRequest, caller: Principal
    ) -> api.PurgeDeletedDataReply:
        if problems := [*rules.guid("name", request.name)]:
            raise invalid(problems)
        purge = c.PurgeDeletedData(name=request.name, id=request.id)
        outcome = await self._handle.write(caller, request, c.Command(purge_deleted_data=purge))
        return api.PurgeDeletedDataReply(revision=outcome.revision)


async def _require_idle(state: StateView, name: str, domain: str) -> None:
    """A container would continue with the directory that the swap sets aside."""

    def mounts(needs: PlacementNeeds) -> bool:
        return any((each.volume, each.domain) == (name, domain) for each in needs.volumes)

    async for _, lrp in unhurried(state.tables.desired_lrps.scan(state.transaction)):
        if mounts(lrp.needs) and state.has_instances(guid := lrp.process_guid):
            fix = "Try again soon" if lrp.stopped else f"Stop it first: diegod lrp stop {guid}"
            why = f"volume {name} is in use by LRP {guid}"
            raise DomainError(Reason.RESOURCE_CONFLICT, f"{why}. {fix}")
    async for _, task in unhurried(state.tables.tasks.scan(state.transaction)):
        if mounts(task.needs) and task.state in (Task.PENDING, Task.RUNNING):
            why = f"volume {name} is in use by task {task.task_guid}. Wait until it has finished"
            raise DomainError(Reason.RESOURCE_CONFLICT, why)


def all_deleted(state: StateView) -> list[DeletedData]:
    """Return the records without their secrets, oldest first."""
    return sorted((each.data for each in state.scan(c.StoredDeletedData)), key=lambda x: x.id)


def purge_alarms(state: StateView, domains: Collection[str]) -> Iterator[Alarm]:
    """Warn about each early purge until its week ends, or an admin has discarded the warning."""
    visible = (x for x in all_deleted(state) if not domains or x.volume.domain in domains)
    for each in [x for x in visible if x.purged_by][-_ALARMS_MAX:]:
        what = subject_of(each) if each.is_purged else f"files of {subject_of(each)}"
        when = f"{each.purged_at.ToDatetime():%Y-%m-%d %H:%M} UTC"
        alarm = Alarm(kind="purged", domain=each.volume.domain, is_warning=True)
        alarm.subject = f"volume/{each.volume.name}"
        alarm.since.CopyFrom(each.purged_at)
        alarm.what = f"{purger(each)} purged {what} at {when}, before its week of undo had ended"
        if each.is_purged:
            alarm.fix = "an admin can dismiss this warning"
            alarm.command = f"diegod volume discard {each.volume.name} {each.id}"
        yield alarm


async def keep_expiring(handle: MemberHandle, clock: Clock) -> None:
    """The rule decides by replicated time, so a wrong clock cannot end a week early."""
    while True:
        await asyncio.sleep(_EXPIRE_EVERY_S)
        if not handle.member.leadership.leads:
            continue
        with handle.state() as state:
            revision, now_ns = state.counters().revision, int(clock.wall() * NS_PER_S)
            due = [each for each in all_deleted(state) if is_due(each, revision, now_ns)]
        try:
            for each in due:
                command = c.Command(by=f"bbs/{handle.member.identity.member_id}")
                command.expire_deleted_data.name = each.volume.name
                command.expire_deleted_data.id = each.id
                await handle.member.submit([command])
        except DomainError as error:
            _log.info("deleted_data.expiry_failed", why=error.message)
