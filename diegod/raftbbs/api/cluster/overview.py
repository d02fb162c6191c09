"""Builds the cluster summary for `diegod status`: counts by state, and missing instances."""

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from itertools import islice

from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.cluster.outages import to_messages
from diegod.models.definitions.volume_locations import RESTIC_ROOTFS
from diegod.models.lifecycle.instance_counts import InstanceCondition
from diegod.models.lifecycle.instance_health import state_name
from diegod.models.network.collisions import Collisions
from diegod.models.network.exposure import depends_on_publish_all, has_public_address
from diegod.models.network.maintenance import target_of
from diegod.models.schedules.hung_runs import hung_task, last_task_guids
from diegod.models.timestamps import NS_PER_S, nanoseconds
from diegod.raftbbs.api.instance_index import InstanceIndex, InstanceSummary
from diegod.raftbbs.api.member_handle import unhurried
from diegod.raftbbs.api.workloads.paused_repairs import kept_while_stale, mass_loss_of
from diegod.raftbbs.api.workloads.schedules import fill_outcome
from diegod.raftbbs.core.formats import is_private_by_default
from diegod.raftbbs.offsite.reporting import backup_overview
from diegod.raftbbs.store.state import StateView
from diegod.v1.cluster_pb2 import CellNotice, GetStatusReply, LrpShortfall
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import (
    OVER_QUOTA,
    ActualLrp,
    Cell,
    DesiredLrp,
    Domain,
    Lock,
    NetworkNode,
    Rollout,
    Task,
    TaskSchedule,
)

#: The maximum number of listed LRPs that lack instances. The total includes all of them.
SHORTFALLS_MAX = 100
ROLLOUTS_MAX = 100
_MAINTENANCE_MAX = 100
_FAILING_MAX = 100
_FULL_MAX = 100
_LOOPBACK_MAX = 100
_COLLISIONS_MAX = 100
_OPEN_MAX = 100
_NOTICES_MAX = 20
_NOTICES_OF_NS = 86_400 * NS_PER_S


@dataclass
class _Counted:
    rows: int = 0
    running: int = 0
    finished: int = 0
    loopback_only: int = 0


@dataclass
class WorkloadRows:
    """The rows that `overview` has read, and that the list of problems needs too."""

    summary: InstanceSummary = field(default_factory=lambda: InstanceSummary({}, {}, {}))
    lrps: list[DesiredLrp] = field(default_factory=list)
    undesired: list[ActualLrp] = field(default_factory=list)
    pending_tasks: list[Task] = field(default_factory=list)
    backup_tasks: list[Task] = field(default_factory=list)
    schedules: list[TaskSchedule] = field(default_factory=list)


async def overview(
    state: StateView, index: InstanceIndex | None = None, rows: WorkloadRows | None = None
) -> GetStatusReply:
    """Build the summary from one snapshot of the state, and fill `rows`."""
    rows = rows or WorkloadRows()
    summary = rows.summary = await (index or InstanceIndex()).summary(state)
    reply = GetStatusReply(revision=state.counters().revision)
    reply.collected_tasks = state.counters().collected_tasks
    reply.backups.CopyFrom(backup_overview(state))
    await _count_tasks(state, reply, rows)
    await _count_lrps(state, reply, _count_instances(summary, reply), rows)
    rows.undesired = [row async for row in kept_while_stale(state, summary)]
    reply.stale_domains.extend(sorted({row.domain for row in rows.undesired}))
    rows.schedules = [*state.tables.task_schedules.scan(state.transaction)]
    for schedule in rows.schedules:
        fill_outcome(state, schedule)
        is_retried = schedule.HasField("next_retry_at")
        if schedule.last_outcome == TaskSchedule.FAILED and not is_retried:
            reply.failing_schedules.append(schedule.name)
        if hung_task(schedule, map(state.task, last_task_guids(schedule))):
            reply.hung_schedules.append(schedule.name)
    del reply.failing_schedules[_FAILING_MAX:], reply.hung_schedules[_FAILING_MAX:]
    closed = (each for domain in state.scan(Domain) for each in domain.maintenance)
    reply.maintenance.extend(islice(map(target_of, closed), _MAINTENANCE_MAX))
    lock = state.lock(BRAIN_LOCK)
    reply.brain_id = _brain_id(lock)
    if (loss := mass_loss_of(state, lock)) is not None:
        reply.mass_loss.CopyFrom(loss)
    reply.standstills.extend(to_messages(state.standstills()))
    since_ns = state.counters().at_ns - _NOTICES_OF_NS
    for cell in state.scan(Cell):
        reply.cells[Cell.State.Name(cell.state)] += 1
        reply.notices.extend(
            CellNotice(cell_id=cell.cell_id, at=notice.at, what=notice.what)
            for notice in cell.notices
            if nanoseconds(notice.at) >= since_ns
        )
    del reply.notices[_NOTICES_MAX:]
    return reply


def _brain_id(lock: Lock | None) -> str:
    """Return the ID of the brain that holds the lock, or "".

    After a restore, the BBS itself holds the lock for a while.
    """
    role, _, name = lock.owner.partition("/") if lock is not None else ("", "", "")
    return name if role == "brain" else ""


async def _count_tasks(state: StateView, reply: GetStatusReply, rows: WorkloadRows) -> None:
    oldest: Task | None = None
    async for _, task in unhurried(state.tables.tasks.scan(state.transaction)):
        reply.tasks[Task.State.Name(task.state)] += 1
        if task.state == Task.PENDING:
            rows.pending_tasks.append(task)
        elif task.state == Task.COMPLETED and task.needs.rootfs_provider == RESTIC_ROOTFS:
            rows.backup_tasks.append(task)
        if task.state == Task.COMPLETED and (oldest is None or _ended(task) < _ended(oldest)):
            oldest = task
    full = {x.domain for x in rows.pending_tasks if x.placement_obstacle == OVER_QUOTA}
    reply.full_domains.extend(sorted(full)[:_FULL_MAX])
    if oldest is not None:
        reply.oldest_ended_task.CopyFrom(oldest.completed_at)


def _ended(task: Task) -> int:
    return nanoseconds(task.completed_at)


def _count_instances(summary: InstanceSummary, reply: GetStatusReply) -> dict[str, _Counted]:
    """Add the totals to the reply, and return the counts of each LRP's ORDINARY instances."""
    counted: dict[str, _Counted] = defaultdict(_Counted)
    totals = Counter[InstanceCondition]()
    for guid, groups in summary.lrps.items():
        for group, count in groups.items():
            condition = group.condition
            totals[condition] += count
            if condition.presence == ActualLrp.ORDINARY:
                counted[guid].rows += count
                counted[guid].running += count * (condition.state == ActualLrp.RUNNING)
                counted[guid].finished += count * condition.finished
                counted[guid].loopback_only += count * condition.loopback_only
    for condition, count in totals.items():
        name = state_name(ActualLrp(state=condition.state, finished=condition.finished))
        if condition.presence != ActualLrp.ORDINARY:
            name = ActualLrp.Presence.Name(condition.presence)
        reply.instances[name] += count
    return counted


async def _count_lrps(
    state: StateView, reply: GetStatusReply, counted: dict[str, _Counted], rows: WorkloadRows
) -> None:
    collisions = Collisions(router.domain for router in state.routers())
    is_open, has_domain = _is_open_to_internet(state), any(each.domain for each in state.routers())
    async for _, desired in unhurried(state.tables.desired_lrps.scan(state.transaction)):
        is_listed = is_open and len(reply.open_lrps) < _OPEN_MAX
        if is_listed and depends_on_publish_all(desired, has_router_domain=has_domain):
            reply.open_lrps.append(desired.process_guid)
        reply.lrps += 1
        rows.lrps.append(desired)
        has_routes = bool(desired.routes.http or desired.routes.tcp)
        reply.routed_lrps += has_routes and not (desired.stopped or desired.removing)
        collisions.note(desired)
        if desired.rollout.state != Rollout.DONE and len(reply.rollouts) < ROLLOUTS_MAX:
            reply.rollouts.append(desired.process_guid)
        if counted[desired.process_guid].loopback_only and len(reply.loopback_lrps) < _LOOPBACK_MAX:
            reply.loopback_lrps.append(desired.process_guid)
        _note_shortfall(reply, desired, counted[desired.process_guid])
    reply.collisions.extend(collisions.of_lrps())
    if any(user.domains for user in state.users()):  # otherwise domains are not a security boundary
        reply.collisions.extend(collisions.of_hosts(state.scan(Domain)))
    del reply.collisions[_COLLISIONS_MAX:]


def _is_open_to_internet(state: StateView) -> bool:
    """Whether ports are public by default, and a machine has a public address."""
    if is_private_by_default(state):
        return False
    nodes = (each for each in state.scan(NetworkNode) if not each.HasField("removed_at"))
    return any(has_public_address(each.host_addresses) for each in nodes) or any(
        has_public_address(each.addresses) for each in state.routers()
    )


def _note_shortfall(reply: GetStatusReply, desired: DesiredLrp, counted: _Counted) -> None:
    """Add the LRP to the reply if it lacks instances.

    A GLOBAL LRP needs one instance per row, and has a row for each eligible cell.
    """
    if desired.stopped or desired.removing:
        return
    is_global = desired.mode == LrpDefinition.GLOBAL
    wanted = counted.rows if is_global else desired.instances
    if counted.running + counted.finished >= wanted:
        return
    reply.short_lrps_total += 1
    if len(reply.short_lrps) < SHORTFALLS_MAX:
        reply.short_lrps.append(
            LrpShortfall(process_guid=desired.process_guid, desired=wanted, running=counted.running)
        )
