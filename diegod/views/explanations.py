"""Reads why a task, an instance, an LRP, a schedule or a cell is in its state."""

import asyncio
from collections.abc import Awaitable, Iterable, Sequence
from typing import TYPE_CHECKING

from diegod.deploy.lookup.dependencies import AwaitedDependency, DependencyReader
from diegod.deploy.lookup.subject import Subject
from diegod.deploy.lookup.workloads import or_none
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.instance_health import EXITED
from diegod.models.lifecycle.listening import is_reachable
from diegod.models.lifecycle.standbys import is_standby
from diegod.status.services import why_unreachable
from diegod.status.workload_texts import instance_ref, instance_state
from diegod.v1.brain_pb2 import ExplainReply
from diegod.v1.cell_pb2 import CellStatus
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.record_pb2 import (
    ActualLrp,
    Cell,
    DesiredLrp,
    Rollout,
    Task,
    TaskSchedule,
    Transition,
)
from diegod.views.cluster_facts import ClusterFacts
from diegod.views.explain_text import (
    Explained,
)

if TYPE_CHECKING:
    from diegod.client import Client

_CONCURRENT_READS = 32
#: The states before a cell accepts a workload, as stories name them.
_WAITING = (Task.State.Name(Task.PENDING), ActualLrp.State.Name(ActualLrp.UNCLAIMED))
#: After these errors, the explanation is based on the rows alone.
_NOT_ASKED = (
    Reason.INVALID_STATE_TRANSITION,  # no brain is active, or it does not answer
    Reason.UNKNOWN_OUTCOME,
)


class ActiveBrain:
    """Queries the active brain, if it is available, for its planned actions and their reasons."""

    def __init__(self, client: "Client") -> None:
        self._brains = client.brains
        self.why_not = ""

    async def of_task(self, task_guid: str) -> ExplainReply:
        return await self._reply_or_empty(self._brains.explain_task(task_guid))

    async def of_instance(self, process_guid: str, index: int) -> ExplainReply:
        return await self._reply_or_empty(self._brains.explain_instance(process_guid, index))

    async def of_lrp(self, process_guid: str) -> ExplainReply:
        return await self._reply_or_empty(self._brains.explain_lrp(process_guid))

    async def _reply_or_empty(self, answer: Awaitable[ExplainReply]) -> ExplainReply:
        try:
            return await answer
        except DomainError as error:
            if error.reason not in _NOT_ASKED:
                raise
            self.why_not = error.message
            return ExplainReply()


async def explained(
    client: "Client", subject: Subject, around: ClusterFacts, brain: ActiveBrain, now: float
) -> list[Explained]:
    """Explain the subject, followed by the rows that belong to it."""
    if subject.task is not None:
        return [await _task(client, subject.task, around, brain, now)]
    if subject.lrp is not None and subject.index is not None:
        if not subject.instances:
            guid = subject.lrp.desired_lrp.process_guid
            raise DeployError(
                Reason.RESOURCE_NOT_FOUND,
                f"instance {subject.ref} not found. To list the instances: diegod explain {guid}",
            )
        return [
            await _instance(client, row, subject.lrp, around, brain, now)
            for row in subject.instances
        ]
    if subject.lrp is not None:
        return await _lrp(client, subject, around, brain, now)
    if subject.schedule is not None:
        return await _schedule(client, subject.schedule, around, now)
    assert subject.cell is not None
    return await _cell(client, subject.cell, around, now)


async def _task(
    client: "Client", task: Task, around: ClusterFacts, brain: ActiveBrain, now: float
) -> Explained:
    needed = await _needed(client, task)
    told = await brain.of_task(task.task_guid)
    cell_id = task.cell_id or task.placed_cell_id
    story = await client.stories.of_task(task.task_guid) if cell_id else []
    return Explained(
        task.task_guid,
        Task.State.Name(task.state),
        cell_id,
        around.of_task(task, now),
        placing_cause(story),
        tuple(_dependency(each) for each in needed),
        tuple(told.due),
        told.placement if told.HasField("placement") else None,
        failed_because=task.failure_reason,
        backend=task.needs.backend,
    )


async def _instance(
    client: "Client",
    row: ActualLrp,
    reply: GetLrpReply,
    around: ClusterFacts,
    brain: ActiveBrain,
    now: float,
) -> Explained:
    lrp = reply.desired_lrp
    cell_id = row.cell_id or row.placed_cell_id
    needed = [] if lrp.HasField("waiting") else await _needed(client, lrp)
    ordinary = row.presence == ActualLrp.ORDINARY
    told = await brain.of_instance(row.process_guid, row.index) if ordinary else ExplainReply()
    story = await client.stories.of_instance(row.process_guid, row.index) if cell_id else []
    return Explained(
        instance_ref(row),
        instance_state(row),
        cell_id,
        around.of_instance(row, lrp, reply.instances, now),
        placing_cause([each for each in story if each.instance_guid == row.instance_guid]),
        tuple(_dependency(each) for each in needed),
        tuple(told.due),
        told.placement if told.HasField("placement") else None,
        failed_because=row.crash_reason,
        backend=row.needs.backend,
    )


async def _lrp(
    client: "Client", subject: Subject, around: ClusterFacts, brain: ActiveBrain, now: float
) -> list[Explained]:
    """Explain an LRP and its instances."""
    assert subject.lrp is not None
    lrp = subject.lrp.desired_lrp
    rows = [await explained_lrp(client, subject.lrp, around, brain, now)]
    for row in subject.instances:
        theirs = around.of_instance(row, lrp, subject.lrp.instances, now)
        cell_id = row.cell_id or row.placed_cell_id
        rows.append(Explained(instance_ref(row), instance_state(row), cell_id, theirs))
    return rows


async def explained_lrp(
    client: "Client", reply: GetLrpReply, around: ClusterFacts, brain: ActiveBrain, now: float
) -> Explained:
    """Explain the LRP itself, including the number of serving instances."""
    lrp = reply.desired_lrp
    status = around.of_lrp(lrp, reply.instances, now)
    state = "STOPPED" if lrp.stopped else Rollout.State.Name(lrp.rollout.state)
    needed = await _needed(client, lrp)
    depends = tuple(_dependency(each) for each in needed)
    summary = _count(lrp, reply.instances)
    told = await brain.of_lrp(lrp.process_guid)
    return Explained(
        lrp.process_guid,
        state,
        "",
        status,
        depends_on=depends,
        due=tuple(told.due),
        summary=summary,
        backend=lrp.needs.backend,
        crowded=tuple(told.crowded),
        autoscale_policy=lrp.autoscale if lrp.HasField("autoscale") else None,
        autoscale=told.autoscale if told.HasField("autoscale") else None,
        last_autoscale=lrp.last_autoscale if lrp.HasField("last_autoscale") else None,
    )


def _count(lrp: DesiredLrp, instances: Sequence[ActualLrp]) -> str:
    """Summarize an LRP, such as `2 of 3 running and routable, rollout ROLLING`, or `STOPPED`."""
    if lrp.stopped:
        return "STOPPED"
    serving = _serving(instances)
    of = "" if lrp.mode == LrpDefinition.GLOBAL else f" of {lrp.instances}"
    rolling = lrp.rollout.state != Rollout.DONE
    rollout = f", rollout {Rollout.State.Name(lrp.rollout.state)}" if rolling else ""
    exited = sum(row.finished for row in instances)
    others = _standbys(lrp, instances) + (f", {exited} {EXITED}" if exited else "")
    closed = f", but {why}" if (why := why_unreachable(lrp, instances)) else ""
    return f"{serving}{of} running and routable{others}{rollout}{closed}"


def _standbys(lrp: DesiredLrp, instances: Iterable[ActualLrp]) -> str:
    count = sum(is_standby(row, lrp) for row in instances if row.presence == ActualLrp.ORDINARY)
    return f", {count} on standby" if count else ""


def _serving(instances: Iterable[ActualLrp]) -> int:
    """Count the serving indexes, so that an instance and its replacement count once."""
    serving = (row for row in instances if row.state == ActualLrp.RUNNING and is_reachable(row))
    return len({row.index for row in serving})


async def _schedule(
    client: "Client", schedule: TaskSchedule, around: ClusterFacts, now: float
) -> list[Explained]:
    """Explain a schedule and its unfinished tasks."""
    state = "paused" if schedule.paused else "active"
    rows = [Explained(schedule.name, state, "", around.of_schedule(schedule, now))]
    for task in await client.tasks.list(domain=schedule.domain):
        if task.schedule_name == schedule.name and task.state in (Task.PENDING, Task.RUNNING):
            where = task.cell_id or task.placed_cell_id
            state = Task.State.Name(task.state)
            rows.append(Explained(task.task_guid, state, where, around.of_task(task, now)))
    return rows


async def _cell(
    client: "Client", status: CellStatus, around: ClusterFacts, now: float
) -> list[Explained]:
    """Explain a cell and its workloads, which are what a drain waits for."""
    cell_id = status.cell.cell_id
    state = Cell.State.Name(status.cell.state)
    rows = [Explained(cell_id, state, "", around.of_cell(status, now))]
    instances = await client.lrps.instances(cell_id=cell_id)
    replies = await _replies_of(client, sorted({row.process_guid for row in instances}))
    for instance in sorted(instances, key=lambda row: (row.process_guid, row.index)):
        reply = replies[instance.process_guid]
        lrp = reply.desired_lrp if reply is not None else None
        others = reply.instances if reply is not None and reply.instances else [instance]
        theirs = around.of_instance(instance, lrp, others, now)
        rows.append(Explained(instance_ref(instance), instance_state(instance), cell_id, theirs))
    for task in await client.tasks.list(cell_id=cell_id):
        if task.state in (Task.PENDING, Task.RUNNING):
            state = Task.State.Name(task.state)
            rows.append(Explained(task.task_guid, state, cell_id, around.of_task(task, now)))
    return rows


async def _replies_of(client: "Client", guids: Sequence[str]) -> dict[str, GetLrpReply | None]:
    """Read these LRPs.

    An LRP in another user's domain has only the fields that a list shows, and no instances.
    """

    async def read(guid: str) -> GetLrpReply | None:
        try:
            return await or_none(client.lrps.get(guid))
        except DomainError as error:
            if error.reason is not Reason.PERMISSION_DENIED:
                raise
            denied.add(guid)
            return None

    denied: set[str] = set()
    replies: list[GetLrpReply | None] = []
    for first in range(0, len(guids), _CONCURRENT_READS):
        batch = guids[first : first + _CONCURRENT_READS]
        replies += await asyncio.gather(*map(read, batch))
    found = dict(zip(guids, replies, strict=True))
    for lrp in await client.lrps.list() if denied else ():
        if lrp.process_guid in denied:
            found[lrp.process_guid] = GetLrpReply(desired_lrp=lrp)
    return found


def placing_cause(story: list[Transition]) -> str:
    """Return the cause of the latest placement in the story.

    A placement is the first transition in which a waiting row has a cell.
    """
    placing: Transition | None = None
    for transition in reversed(story):
        if transition.state in _WAITING and transition.cell_id:
            placing = transition
        elif placing is not None:
            break
    return f"{placing.cause} (revision {placing.revision}, {placing.by})" if placing else ""


async def _needed(client: "Client", row: Task | DesiredLrp) -> list[AwaitedDependency]:
    return await DependencyReader(client).statuses(row)


def _dependency(awaited: AwaitedDependency) -> str:
    """Describe a dependency's current state, such as `lrp db: 1 of 2 running and routable`."""
    each, found, status = awaited.dependency, awaited.found, awaited.status
    name = f"task {each.task}" if each.task else f"lrp {each.lrp}"
    if found is None:
        is_retained = status.is_met and each.task and not each.optional
        return f"{name}: {'succeeded, and its record was deleted' if is_retained else 'not found'}"
    if isinstance(found, Task):
        ended = " (failed)" if found.failed else ""
        return f"{name}: {Task.State.Name(found.state)}{ended}"
    wanted = found.desired_lrp.instances
    standbys = _standbys(found.desired_lrp, found.instances)
    serving = _serving(found.instances)
    is_unexplained = not status.is_met and serving >= wanted
    but = f", but {status.detail}" if is_unexplained else ""
    return f"{name}: {serving} of {wanted} running and routable{standbys}{but}"
