"""Rejects a task or LRP that would exceed its domain's quota, before it is proposed.

Does not belong here: tracking each domain's usage (`raftbbs.quota_ledger`).
"""

import asyncio
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from copy import deepcopy
from typing import Protocol

from diegod.internal.v1.command_pb2 import Command
from diegod.models.cluster.quotas import memory_limit_error, use_of
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.autoscaling import instances_after_desire
from diegod.raftbbs.api.git.preview_domains import preview_quotas_mb
from diegod.raftbbs.member import Member
from diegod.raftbbs.store.state import StateView
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import DesiredLrp, Domain

#: The longest time that a request waits for the ledger to load the state.
_READING_S = 2.0
_ASKED = frozenset(
    {"autoscale_lrp", "desire_task", "desire_lrp", "scale_lrp", "control_lrp", "desire_schedule"}
)
_ROWS_A_TURN = 500


class MemberReader(Protocol):
    """The part of `MemberHandle` that the quota check needs."""

    @property
    def member(self) -> Member: ...

    def state(self) -> AbstractContextManager[StateView]: ...

    def snapshot(self) -> AbstractAsyncContextManager[StateView]: ...


class QuotaAdmission:
    def __init__(self) -> None:
        self._reading: asyncio.Task[None] | None = None

    async def admit(self, handle: MemberReader, command: Command) -> None:
        """Raise RESOURCE_EXHAUSTED if the command would exceed a quota.

        Only the leader checks this: other members redirect the caller.
        """
        kind = command.WhichOneof("command") or ""
        if kind not in _ASKED or not handle.member.leadership.leads:
            return
        ledger = handle.member.quotas
        if not ledger.is_complete and not await self._is_read(handle):
            return
        now = asyncio.get_running_loop().time()
        if kind == "desire_task":
            why = ledger.admit_task(command.desire_task.task, now)
            if why and _task_exists(handle, command.desire_task.task.task_guid):
                return  # a retry, which receives the existing task
        elif kind == "desire_schedule":
            schedule = command.desire_schedule.schedule
            quota = ledger.quota_of(schedule.domain)
            needs = (task.needs for task in (schedule.task, *schedule.steps))
            why = next(
                filter(None, (memory_limit_error(schedule.domain, quota, n) for n in needs)), ""
            )
        else:
            desired = _lrp_after_command(handle, command)
            if desired is None:
                return
            why = _missing_limit_error(handle, command, desired) or _admit_lrp(handle, desired, now)
        if why:
            raise DomainError(Reason.RESOURCE_EXHAUSTED, why)

    async def _is_read(self, handle: MemberReader) -> bool:
        if self._reading is None or (self._reading.done() and not handle.member.quotas.is_complete):
            self._reading = asyncio.create_task(_read(handle))
        await asyncio.wait([self._reading], timeout=_READING_S)
        return handle.member.quotas.is_complete


async def _read(handle: MemberReader) -> None:
    ledger = handle.member.quotas
    ledger.begin()
    async with handle.snapshot() as state:
        tables, transaction = state.tables, state.transaction
        for domain in tables.of(Domain).scan(transaction):
            ledger.update_domain(domain)
        for number, (_, desired) in enumerate(tables.desired_lrps.scan(transaction), 1):
            ledger.update_lrp(desired)
            if number % _ROWS_A_TURN == 0:
                await asyncio.sleep(0)
        for number, (_, task) in enumerate(tables.tasks.scan(transaction), 1):
            ledger.update_task(task)
            if number % _ROWS_A_TURN == 0:
                await asyncio.sleep(0)
        revision = state.counters().revision
    ledger.complete(revision)


def _admit_lrp(handle: MemberReader, desired: DesiredLrp, now: float) -> str:
    ledger, share_mb = handle.member.quotas, 0
    if quota_mb := ledger.quota_of(desired.domain).memory_mb:
        with handle.state() as state:
            if (state.domain(desired.domain) or Domain()).confined:
                shares = preview_quotas_mb(state, ledger.default, ledger.lrp_use_mb)
                share_mb = shares.get(desired.domain, 0)
    why = ledger.admit_lrp(desired, now, share_mb)
    is_reduced = why and 0 < share_mb < quota_mb
    return f"{why}. The previews of other apps use the rest of the budget" if is_reduced else why


def _missing_limit_error(handle: MemberReader, command: Command, desired: DesiredLrp) -> str:
    """Return an error if the LRP lacks the memory limit that its quota requires, or "".

    An LRP that was stored before its domain got a quota can still be scaled down.
    """
    quota = handle.member.quotas.quota_of(desired.domain)
    why = memory_limit_error(desired.domain, quota, desired.needs)
    if not why or command.HasField("desire_lrp"):
        return why
    with handle.state() as state:
        stored = state.desired_lrp(desired.process_guid)
    grows = stored is None or use_of(desired).instances > use_of(stored).instances
    return why if grows else ""


def _task_exists(handle: MemberReader, task_guid: str) -> bool:
    with handle.state() as state:
        return state.task(task_guid) is not None


def _lrp_after_command(handle: MemberReader, command: Command) -> DesiredLrp | None:
    """Return the LRP as it would be after the command.

    Return None if it needs no more quota, or if the rules will reject the command.
    """
    given = getattr(command, command.WhichOneof("command") or "")
    is_new = command.HasField("desire_lrp")
    with handle.state() as state:
        row = state.desired_lrp(given.desired_lrp.process_guid if is_new else given.process_guid)
    if is_new:
        is_stopped = row is not None and row.stopped and not row.removing
        asked = deepcopy(given.desired_lrp)
        asked.instances = instances_after_desire(row, asked)
        return None if is_stopped else asked
    if row is None or row.removing:
        return None
    if command.HasField("scale_lrp") or command.HasField("autoscale_lrp"):
        row.instances = given.instances
    elif given.verb == ControlLrpRequest.START:
        row.stopped = False
    else:
        return None
    return row
