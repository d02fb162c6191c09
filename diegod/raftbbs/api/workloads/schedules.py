"""TaskScheduleService: creates tasks from a stored definition, on a schedule or on request."""

import hashlib
from collections.abc import AsyncIterator, Iterator, Mapping

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.schedules.hung_runs import last_task_guids
from diegod.models.schedules.retries import next_retry_at
from diegod.models.schedules.steps import slot_dependencies, without_steps
from diegod.models.timestamps import NS_PER_S
from diegod.models.validation import admission, schedule_rules
from diegod.models.validation.defaults import value_of
from diegod.raftbbs.api.member_handle import MemberHandle, invalid, request_digest, unhurried
from diegod.raftbbs.api.resources.images import ImageNames
from diegod.raftbbs.api.resources.secret_references import unresolved
from diegod.raftbbs.api.workloads.app_tasks import fill_app_schedule
from diegod.raftbbs.api.workloads.restrictions import restrict
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import task_pb2 as api
from diegod.v1.definition_pb2 import TaskDefinition, TaskScheduleDefinition
from diegod.v1.record_pb2 import Task, TaskSchedule

_SERVICE = "diegod.v1.TaskScheduleService"
_DISPATCHED_ID_BYTES = 6


class TaskScheduleService:
    def __init__(self, handle: MemberHandle, images: ImageNames) -> None:
        self._handle = handle
        self._images = images

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/Desire": self.desire,
            f"{_SERVICE}/Control": self.control,
            f"{_SERVICE}/Dispatch": self.dispatch,
            f"{_SERVICE}/Get": self.get,
            f"{_SERVICE}/List": self.list,
        }

    async def desire(
        self, request: api.DesireScheduleRequest, caller: Principal
    ) -> api.DesireScheduleReply:
        digest = request_digest(request)
        await self._handle.admit(request.definition)
        with self._handle.state() as state:
            stored = _tasks(_definition(state, request.definition.name))
        rootfs = [each.rootfs for each in stored]
        await self._images.pin(_tasks(request.definition), rootfs, request.definition.domain)
        admission.fill_defaults(request.definition)
        row = admission.schedule_row(request.definition)
        with self._handle.state() as state:
            old = state.task_schedule(row.name)
            present = max(value_of(t.needs, "priority") for t in _rows_of(old)) if old else 0
            for task, task_row in zip(_tasks(request.definition), _rows_of(row), strict=True):
                restrict(state, caller, task, task_row.needs, present)
        command = _desired(request.definition, row, request.expected_revision)
        outcome = await self._handle.write(caller, request, command, digest)
        reply = api.DesireScheduleReply(already_there=outcome.unchanged)
        reply.schedule.CopyFrom(outcome.task_schedule)
        with self._handle.state() as state:
            reply.schedule.definition.CopyFrom(_definition(state, request.definition.name))
        return reply

    async def control(
        self, request: api.ControlScheduleRequest, caller: Principal
    ) -> api.ControlScheduleReply:
        control = c.ControlSchedule(name=request.name, verb=request.verb)
        outcome = await self._handle.write(caller, request, c.Command(control_schedule=control))
        reply = api.ControlScheduleReply()
        reply.schedule.CopyFrom(outcome.task_schedule)
        return reply

    async def dispatch(
        self, request: api.DispatchTaskRequest, caller: Principal
    ) -> api.DispatchTaskReply:
        """Create a task on request.

        Its guid is derived from the request ID, so a retry creates no second task.
        """
        if not request.request_id:
            raise invalid(
                [Problem("request_id", "is required: the task's guid is derived from it")]
            )
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            schedule = _with_definition(state, request.name)
            definition = schedule.definition
            if found := [*unresolved(state, definition)]:
                raise invalid(found)
        if schedule.app:
            await self._handle.admit(definition)
            definition.task.app = schedule.app
        reply = api.DispatchTaskReply()
        # A dependency may be created after its dependent task, which waits a while for it.
        for command in _dispatched(schedule, definition, request):
            outcome = await self._handle.write(caller, request, command)
            reply.already_there = outcome.unchanged
            reply.task.CopyFrom(outcome.task)
        return reply

    async def get(self, request: api.GetScheduleRequest, caller: Principal) -> api.GetScheduleReply:
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            schedule = _with_definition(state, request.name)
            fill_outcome(state, schedule)
            return api.GetScheduleReply(schedule=schedule, revision=state.counters().revision)

    async def list(
        self, request: api.ListSchedulesRequest, caller: Principal
    ) -> AsyncIterator[api.ListSchedulesReply]:
        pages = self._handle.pages(
            lambda state, after: unhurried(_rows(state, after)),
            request,
            lambda schedule: request.domain in ("", schedule.domain),
        )
        async for rows, revision, token in pages:
            with self._handle.state() as state:
                for schedule in rows:
                    fill_outcome(state, schedule)
            yield api.ListSchedulesReply(schedules=rows, revision=revision, page_token=token)


def _desired(
    definition: TaskScheduleDefinition, row: TaskSchedule, expected_revision: int
) -> c.Command:
    """Build the command that stores a schedule's row and its two encoded definitions."""
    if definition.steps:
        tasks = (without_steps(step.task, definition.steps) for step in definition.steps)
        encoded = [each.SerializeToString(deterministic=True) for each in tasks]
        task = c.EncodedSteps(definitions=encoded).SerializeToString(deterministic=True)
    else:
        task = definition.task.SerializeToString(deterministic=True)
        definition.ClearField("task")
    desire = c.DesireSchedule(
        schedule=row,
        definition=definition.SerializeToString(deterministic=True),
        task_definition=task,
        expected_revision=expected_revision,
    )
    return c.Command(desire_schedule=desire)


def _dispatched(
    schedule: TaskSchedule, definition: TaskScheduleDefinition, request: api.DispatchTaskRequest
) -> list[c.Command]:
    """Build the commands that create the task, or one task per step.

    Raises if any of them is invalid, so that none is created.
    """
    variables, found = schedule_rules.dispatch_environment(
        schedule, request.parameters, request.payload
    )
    if found:
        raise invalid(found)
    digest = hashlib.blake2b(request.request_id.encode(), digest_size=_DISPATCHED_ID_BYTES)
    base = f"{schedule.name}-dispatched-{digest.hexdigest()}"
    if not definition.steps:
        return [_desired_task(schedule, schedule.task, definition.task, base, variables)]
    guids = {step.name: f"{base}-{step.name}" for step in definition.steps}
    commands = []
    for step, stored in zip(definition.steps, schedule.steps, strict=True):
        every, _ = slot_dependencies(step.task.depends_on, guids)
        del step.task.depends_on[:]
        step.task.depends_on.extend(every)
        commands.append(_desired_task(schedule, stored, step.task, guids[step.name], variables))
    return commands


def _desired_task(
    schedule: TaskSchedule,
    stored: Task,
    definition: TaskDefinition,
    guid: str,
    given: Mapping[str, str],
) -> c.Command:
    definition.task_guid, variables = guid, dict(given)
    payload = variables.pop(schedule_rules.PAYLOAD_VARIABLE, None)
    definition.environment_variables.update(variables)
    if problems := admission.problems(definition):
        raise invalid(problems)
    if payload is not None:  # its name is reserved, so only the BBS may set it
        definition.environment_variables[schedule_rules.PAYLOAD_VARIABLE] = payload
    row = admission.task_row(definition)
    row.schedule_name = schedule.name
    if stored.needs.restricted_domain:  # inherited from the user who stored the schedule
        row.needs.CopyFrom(stored.needs)
    encoded = definition.SerializeToString(deterministic=True)
    return c.Command(desire_task=c.DesireTask(task=row, definition=encoded))


def fill_outcome(state: StateView, schedule: TaskSchedule) -> None:
    """Fill in the outcome of the schedule's last slot, and the time of its next retry."""
    if schedule.last_slot_blocked:
        schedule.last_outcome, schedule.last_failure = (
            TaskSchedule.FAILED,
            schedule.last_skip_reason,
        )
        return
    rows = [state.task(guid) for guid in last_task_guids(schedule)]
    if (retry_at := next_retry_at(schedule, rows)) is not None:
        schedule.next_retry_at.FromNanoseconds(round(retry_at * NS_PER_S))
    tasks = [task for task in rows if task is not None]
    failed = next((task for task in tasks if task.failed), None)
    if failed is not None:
        schedule.last_outcome = TaskSchedule.FAILED
        schedule.last_failure = f"{failed.task_guid}: {failed.failure_reason}"
    elif any(task.state != Task.COMPLETED for task in tasks):
        schedule.last_outcome = TaskSchedule.UNFINISHED
    elif tasks:
        schedule.last_outcome = TaskSchedule.SUCCEEDED


def _tasks(definition: TaskScheduleDefinition) -> list[TaskDefinition]:
    return [step.task for step in definition.steps] or [definition.task]


def _rows_of(schedule: TaskSchedule) -> list[Task]:
    """Return the scheduling rows of the schedule's tasks, in the order of `_tasks`."""
    return list(schedule.steps) or [schedule.task]


def _definition(state: StateView, name: str) -> TaskScheduleDefinition:
    definition = TaskScheduleDefinition.FromString(state.schedule_definition(name) or b"")
    if not definition.steps:
        stored = state.schedule_task_definition(name) or b""
        definition.task.CopyFrom(TaskDefinition.FromString(stored))
    return definition


def _rows(state: StateView, after: bytes) -> Iterator[tuple[bytes, TaskSchedule]]:
    for schedule in state.tables.task_schedules.scan(state.transaction):
        key = schedule.name.encode()
        if key > after:
            yield key, schedule


def _with_definition(state: StateView, name: str) -> TaskSchedule:
    schedule = state.task_schedule(name)
    if schedule is None:
        raise DomainError(Reason.RESOURCE_NOT_FOUND, f'schedule "{name}" not found')
    if schedule.app:
        fill_app_schedule(state, schedule)
    else:
        schedule.definition.CopyFrom(_definition(state, name))
    return schedule
