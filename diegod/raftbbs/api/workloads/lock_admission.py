"""Rejects a second writer of a volume that file locks cannot exclude, and reports earlier ones."""

import asyncio
from collections.abc import AsyncIterator, Iterator, MutableSequence, Sequence
from contextlib import asynccontextmanager
from copy import deepcopy
from dataclasses import dataclass, field, replace

from diegod.internal.v1.command_pb2 import Command
from diegod.models.definitions.file_locks import (
    LockCheck,
    Writer,
    lrp_writer,
    schedule_writers,
    task_writers,
    writes_volumes,
)
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.workloads.quota_admission import MemberReader
from diegod.raftbbs.core.apps.records import find_app, lrps_of
from diegod.raftbbs.core.apps.schedules import schedules_of
from diegod.raftbbs.store.state import StateView
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import App, Cell, DesiredLrp, Task, TaskSchedule

_Row = DesiredLrp | Task | TaskSchedule
_WITH_WRITERS = ("desire_lrp", "scale_lrp", "control_lrp", "desire_schedule", "update_app")
_ALARMS_MAX = 10
_ROWS_A_TURN = 500


@dataclass(frozen=True)
class _Workloads:
    """The rows that may write to volumes, by guid or name."""

    lrps: dict[str, DesiredLrp]
    schedules: dict[str, TaskSchedule]
    tasks: dict[str, Task] = field(default_factory=dict)

    def with_row(self, row: _Row) -> "_Workloads":
        if isinstance(row, DesiredLrp):
            return replace(self, lrps=self.lrps | {row.process_guid: row})
        if isinstance(row, Task):  # a retry gets the existing task
            return replace(self, tasks={row.task_guid: row} | self.tasks)
        return replace(self, schedules=self.schedules | {row.name: row})

    def writers(self, *, with_stopped: bool) -> Iterator[Writer]:
        lrps = [*self.lrps.values()]
        yield from (lrp_writer(each) for each in lrps if with_stopped or not each.stopped)
        schedules = (each for each in self.schedules.values() if with_stopped or not each.paused)
        yield from schedule_writers(schedules, lrps)
        yield from task_writers(self.tasks.values())


class LockAdmission:
    def __init__(self) -> None:
        self._turn = asyncio.Lock()

    @asynccontextmanager
    async def admitted(self, handle: MemberReader, command: Command) -> AsyncIterator[None]:
        """Check a command that the block submits. The next writer's check waits for the block."""
        if not _is_checked(handle, command):
            yield
            return
        async with self._turn:
            await _admit(handle, command)
            yield


async def admit_in_stream(
    handle: MemberReader, command: Command, earlier: MutableSequence[Task]
) -> None:
    """Check a task of a stream. `earlier` collects the stream's writers, which may be in flight."""
    if _is_checked(handle, command):
        with handle.state() as state:
            earlier[:] = [x for x in earlier if state.tombstone(x.task_guid) is None]
        await _admit(handle, command, earlier)
        earlier.append(command.desire_task.task)


async def lock_alarms(state: StateView, domains: Sequence[str]) -> list[Alarm]:
    """Return the conflicts that precede the check, in these domains. No domain means all."""
    check = LockCheck([*state.scan(Cell)], state.volume)
    writers = (await _read(state)).writers(with_stopped=False) if check.is_needed else ()
    return [
        Alarm(
            kind="volume_locks",
            about=f"volume {each.volume}",
            what=each.what,
            fix=each.fix,
            domain=each.domain,
            subject=f"volume/{each.volume}",
            is_warning=True,
        )
        for each in check.conflicts(writers)
        if not domains or each.domain in domains
    ][:_ALARMS_MAX]


def _is_checked(handle: MemberReader, command: Command) -> bool:
    """Only the leader checks. Most commands need no read of the state."""
    kind = command.WhichOneof("command")
    is_possible = kind in _WITH_WRITERS or writes_volumes(command.desire_task.task.needs)
    if not (is_possible and handle.member.leadership.leads):
        return False
    with handle.state() as state:
        return _written_row(state, command) is not None and LockCheck([*state.scan(Cell)]).is_needed


async def _admit(handle: MemberReader, command: Command, in_flight: Sequence[Task] = ()) -> None:
    """Raise DomainError if the command adds a writer to a conflict.

    A task may run while an LRP is stopped, but another LRP or a schedule would outlast the stop.
    """
    async with handle.snapshot() as state:
        if (row := _written_row(state, command)) is None:
            return
        before = await _read(state, with_tasks=True)
        for task in (each for each in in_flight if state.task(each.task_guid) is None):
            before = before.with_row(task)
        if command.HasField("control_lrp"):  # it has shared the volume with all but the tasks
            before = replace(before, lrps={}, schedules={})
        with_stopped = not isinstance(row, Task)
        writers = (x.writers(with_stopped=with_stopped) for x in (before, before.with_row(row)))
        if why := LockCheck([*state.scan(Cell)], state.volume).rejection(*writers):
            raise DomainError(Reason.RESOURCE_CONFLICT, why)


def _written_row(state: StateView, command: Command) -> _Row | None:
    """Return the row after the command, if the command can add a writer of a volume."""
    match command.WhichOneof("command"):
        case "desire_task":
            task = command.desire_task.task
            is_new = writes_volumes(task.needs) and state.task(task.task_guid) is None
            return task if is_new else None
        case "desire_schedule":
            schedule = command.desire_schedule.schedule
            return schedule if _may_write(schedule) else None
        case "update_app" if command.update_app.HasField("set_schedule"):
            return _app_schedule(state, command)
        case "desire_lrp":
            lrp = command.desire_lrp.desired_lrp
        case "scale_lrp":
            lrp = deepcopy(state.desired_lrp(command.scale_lrp.process_guid) or DesiredLrp())
            lrp.instances = command.scale_lrp.instances
        case "control_lrp" if command.control_lrp.verb == ControlLrpRequest.START:
            lrp = state.desired_lrp(command.control_lrp.process_guid) or DesiredLrp()
            lrp = lrp if lrp.stopped else DesiredLrp()
        case _:
            return None
    return lrp if writes_volumes(lrp.needs) else None


def _app_schedule(state: StateView, command: Command) -> TaskSchedule | None:
    update = command.update_app
    app = find_app(state, update.domain, update.name) or App()
    if update.set_schedule.name in schedules_of(state, app):
        return None
    name = f"{app.name}-{update.set_schedule.name}"
    is_writer = any(writes_volumes(each.needs) for each in lrps_of(state, app))
    return TaskSchedule(name=name, domain=app.domain, app=app.name) if is_writer else None


def _may_write(schedule: TaskSchedule) -> bool:
    tasks = (schedule.task, *schedule.steps)
    return bool(schedule.app) or any(writes_volumes(each.needs) for each in tasks)


async def _read(state: StateView, *, with_tasks: bool = False) -> _Workloads:
    tables, transaction = state.tables, state.transaction
    found = _Workloads({}, {x.name: x for x in tables.task_schedules.scan(transaction)})
    for number, (_, lrp) in enumerate(tables.desired_lrps.scan(transaction), 1):
        if not lrp.removing:
            found.lrps[lrp.process_guid] = lrp
        if number % _ROWS_A_TURN == 0:
            await asyncio.sleep(0)
    for number, (_, task) in enumerate(tables.tasks.scan(transaction) if with_tasks else (), 1):
        if writes_volumes(task.needs):
            found.tasks[task.task_guid] = task
        if number % _ROWS_A_TURN == 0:
            await asyncio.sleep(0)
    return found
