"""`explain`: reports why a task or an instance is in its state, what happens next, and when.

This module runs convergence and the auction on the given snapshot, so it reports what a brain with
that snapshot would do. `cli` formats the result.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from diegod.models.arrays.outcomes import summary_text
from diegod.models.lifecycle.instance_health import health_label, state_name
from diegod.models.lifecycle.listening import listening_problem
from diegod.models.lifecycle.restart import RestartAt, restart
from diegod.models.timestamps import seconds
from diegod.scheduler.core.auction.domain_use import DomainUse
from diegod.scheduler.core.auction.eligibility import eligible_cells
from diegod.scheduler.core.auction.failing_cells import may_blame_cells
from diegod.scheduler.core.auction.first_uses import FirstUses
from diegod.scheduler.core.auction.pending_work import pending_instance, pending_task
from diegod.scheduler.core.auction.run import PlacementRules
from diegod.scheduler.core.auction.shared_networks import on_owners_cell
from diegod.scheduler.core.auction.work_item import PendingWork
from diegod.scheduler.core.convergence.dependencies import (
    instances_wait_for,
    task_waits_for,
    version_waits_for,
)
from diegod.scheduler.core.convergence.run import converge
from diegod.scheduler.core.convergence.task_repairs import has_pending_callback
from diegod.scheduler.core.decision import process_key, task_key
from diegod.scheduler.core.explain.cell_verdicts import PlacementView, view, without
from diegod.scheduler.core.indexes.keys import Key, Occupant
from diegod.scheduler.core.indexes.occupancy import CellLoad, is_starting
from diegod.scheduler.core.limits import ConvergenceLimits
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.status.images import fetching
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Cell, Change, DesiredLrp, Rollout, Task, TaskSchedule

_DEFAULTS = ConvergenceLimits()
Row = Task | DesiredLrp | ActualLrp | Cell | TaskSchedule


@dataclass(frozen=True)
class Explanation:
    title: str  # "backup", "web/0"
    state: str  # the state's name; empty if the row does not exist
    reason: str  # one sentence
    cell_id: str = ""  # the cell that it runs or is placed on
    due: tuple[str, ...] = ()  # the reasons of the repairs that a brain would make now
    deadline: float | None = None  # the time of the next automatic action, if any
    placement: PlacementView | None = None  # None if it has finished, or needs no placement


def snapshot_of(rows: Iterable[Row], now: float = 0.0) -> ClusterSnapshot:
    """Build a snapshot that holds only these BBS records."""
    snapshot = ClusterSnapshot()
    snapshot.apply_changes(_as_change(row) for row in rows)
    snapshot.at = now
    return snapshot


def explain_task(
    snapshot: ClusterSnapshot,
    task_guid: str,
    rules: PlacementRules,
    now: float,
    limits: ConvergenceLimits = _DEFAULTS,
) -> Explanation:
    task = snapshot.tasks.get(task_guid)
    if task is None:
        return Explanation(task_guid, "", f"task {task_guid} does not exist")
    due, deadline = _next_actions(snapshot, task_key(task_guid), now, limits)
    placement, waits_for = None, task_waits_for(snapshot, task)
    if task.state in (Task.PENDING, Task.RUNNING) and not task.HasField("array"):
        work_item = pending_task(snapshot, task)
        placement = _placement(snapshot, task, work_item, rules, now)
        waits_for = (
            waits_for or work_item.waits_for or DomainUse(snapshot, rules.quota).waits(work_item)
        )
        deadline = _earliest(deadline, _times_out_at(task))
    reason = _task_reason(snapshot, task, waits_for, placement)
    state = Task.State.Name(task.state)
    return Explanation(task_guid, state, reason, _cell_of(task), due, deadline, placement)


def explain_instance(
    snapshot: ClusterSnapshot,
    process_guid: str,
    index: int,
    rules: PlacementRules,
    now: float,
    limits: ConvergenceLimits = _DEFAULTS,
) -> Explanation:
    """Explain the LRP's instance at this index.

    If the index has several instances, explain the one that is neither evacuating nor suspect.
    """
    title = f"{process_guid}/{index}"
    due, deadline = _next_actions(snapshot, process_key(process_guid), now, limits)
    desired = snapshot.desired.get(process_guid)
    rows = [row for row in snapshot.instance_index.instances_of(process_guid) if row.index == index]
    if not rows:
        return Explanation(title, "", _why_none(desired, process_guid, index), "", due, deadline)
    row, placement = rows[0], None
    waits_for = instances_wait_for(snapshot, desired)
    if row.state != ActualLrp.CRASHED:
        work_item = pending_instance(
            snapshot, row, blames_cells=may_blame_cells(snapshot, process_guid)
        )
        work_item = on_owners_cell(snapshot, work_item, row.needs.network_of)
        waits_for = waits_for or work_item.waits_for
        placement = _placement(snapshot, row, work_item, rules, now)
    elif desired is not None and not row.finished:
        restarts = restart(desired.crash_policy, row.crash_count, seconds(row.since), now)
        deadline = _earliest(deadline, restarts.at if isinstance(restarts, RestartAt) else None)
    reason = "; ".join(
        [
            _instance_reason(snapshot, row, waits_for, placement),
            *map(_other_instance_text, rows[1:]),
        ]
    )
    return Explanation(title, _state(row), reason, _cell_of(row), due, deadline, placement)


def explain_process(
    snapshot: ClusterSnapshot,
    process_guid: str,
    now: float,
    limits: ConvergenceLimits = _DEFAULTS,
) -> Explanation:
    """Explain the LRP as a whole, including the repairs that are due for any of its instances."""
    desired = snapshot.desired.get(process_guid)
    if desired is None:
        return Explanation(process_guid, "", f"LRP {process_guid} does not exist")
    due, deadline = _next_actions(snapshot, process_key(process_guid), now, limits)
    state = Rollout.State.Name(desired.rollout.state)
    waits_for = version_waits_for(snapshot, desired) or instances_wait_for(snapshot, desired)
    return Explanation(process_guid, state, waits_for, "", due, deadline)


def _as_change(row: Row) -> Change:
    change = Change(verb=Change.CREATED, revision=row.provenance.revision)
    if isinstance(row, Task):
        change.task.CopyFrom(row)
    elif isinstance(row, DesiredLrp):
        change.desired_lrp.CopyFrom(row)
    elif isinstance(row, ActualLrp):
        change.actual_lrp.CopyFrom(row)
    elif isinstance(row, Cell):
        change.cell.CopyFrom(row)
    else:
        change.task_schedule.CopyFrom(row)
    return change


def _next_actions(
    snapshot: ClusterSnapshot, key: Key, now: float, limits: ConvergenceLimits
) -> tuple[tuple[str, ...], float | None]:
    """Return the reasons of the repairs that are due now, and the time of the next deadline."""
    repairs = converge(snapshot, [key], now, limits)
    return tuple(decision.reason for decision in repairs.decisions), repairs.next_deadline


def _placement(
    snapshot: ClusterSnapshot,
    row: Task | ActualLrp,
    work_item: PendingWork,
    rules: PlacementRules,
    now: float,
) -> PlacementView:
    """Evaluate all cells as if the task or instance were placed now, ignoring its current load."""
    cell_id, work = _cell_of(row), work_item.work
    if only := FirstUses(snapshot).restriction(work, eligible_cells):
        work = only.apply(work)
    cells = list(snapshot.cells.values())
    loads = {each.cell_id: snapshot.load_at(each.cell_id, now) for each in cells}
    locations = snapshot.instances_by_cell(work.guid)  # empty for a task
    instances = dict(locations.staying)
    if cell_id:
        load = loads.get(cell_id) or CellLoad()
        loads[cell_id] = without(load, work, is_starting=is_starting(row))
        if isinstance(row, ActualLrp) and row.presence == ActualLrp.ORDINARY:
            instances[cell_id] = max(instances.get(cell_id, 0) - 1, 0)
    seen = locations._replace(staying=instances)
    cluster = snapshot.volumes, snapshot.settings, snapshot.measurements
    return view(cells, loads, work, rules, work_item.strategy, seen, *cluster, now)


def _task_reason(
    snapshot: ClusterSnapshot, task: Task, waits_for: str, placement: PlacementView | None
) -> str:
    if task.HasField("array") and task.state in (Task.PENDING, Task.RUNNING):
        if task.state == Task.PENDING and waits_for:
            return f"it {waits_for}"
        hint = f"diegod task ls --array {task.task_guid}"
        return f"it is an array: {summary_text(task.array)}. To list its elements: {hint}"
    if task.state == Task.PENDING:
        return _why_waiting(snapshot, task, waits_for, placement)
    if task.state == Task.RUNNING:
        cell = snapshot.cells.get(task.cell_id)
        if cell is None or cell.state != Cell.PRESENT:
            return f"it was started on {task.cell_id}, which is missing"
        drains = ", which is being drained" if cell.HasField("drain") else ""
        return f"it is running on {task.cell_id}{drains}"
    if task.state == Task.RESOLVING:
        return "a client is processing its result, or its callback is being sent"
    ended = f"it failed: {task.failure_reason}" if task.failed else "it succeeded"
    return f"{ended}; {_callback_reason(task)}" if task.HasField("callback") else ended


def _callback_reason(task: Task) -> str:
    callback = task.callback
    if callback.delivered:
        return f"its callback returned status {callback.http_status}"
    if not has_pending_callback(task):
        return f"its callback was abandoned after {callback.tries} attempts: {callback.last_error}"
    if callback.tries:
        return f"its callback has failed {_times(callback.tries)}: {callback.last_error}"
    return "its callback is about to be sent"


def _why_waiting(
    snapshot: ClusterSnapshot, row: Occupant, waits_for: str, placement: PlacementView | None
) -> str:
    if placed_on := row.placed_cell_id:
        pull = fetching(snapshot.cells.get(placed_on), row)
        return f"it is placed on {placed_on}, which {pull or 'has not claimed it yet'}"
    if waits_for:
        return f"it {waits_for}"
    if movers := _movers_for(snapshot, row):
        return f"capacity is being freed for it on {movers[0].cell_id} by moving {_listed(movers)}"
    if placement is not None and placement.refusal:
        return f"it cannot be placed: {placement.refusal}"
    return "it is about to be placed"


def _movers_for(snapshot: ClusterSnapshot, row: Occupant) -> list[ActualLrp]:
    guid = row.task_guid if isinstance(row, Task) else row.instance_guid
    return [
        each for each in snapshot.instance_index.preempted.values() if each.makes_way_for == guid
    ]


def _listed(rows: Sequence[ActualLrp]) -> str:
    return ", ".join(f"{row.process_guid}/{row.index}" for row in rows)


def _instance_reason(
    snapshot: ClusterSnapshot, row: ActualLrp, waits_for: str, placement: PlacementView | None
) -> str:
    if row.state == ActualLrp.UNCLAIMED:
        return _why_waiting(snapshot, row, waits_for, placement)
    if row.finished:
        return "it exited with status 0, and is not restarted"
    if row.state == ActualLrp.CRASHED:
        return f"it crashed {_times(row.crash_count)}: {row.crash_reason}"
    if row.stopping:
        return f"it is being stopped on {row.cell_id}"
    if row.presence == ActualLrp.EVACUATING:
        return f"it keeps running on {row.cell_id} until its replacement is ready"
    if row.presence == ActualLrp.SUSPECT:
        return f"it was running on {row.cell_id}, which is missing"
    if row.state == ActualLrp.CLAIMED:
        pull = fetching(snapshot.cells.get(row.cell_id), row)
        why = f": {row.unready_reason}" if row.unready_reason else ""
        return f"{row.cell_id} {pull or 'is starting it'}{why}"
    if problem := listening_problem(row.listening):
        return f"it is running on {row.cell_id}, but is {problem}"
    if row.health and row.routable:
        why = f": {row.health_reason}" if row.health_reason else ""
        return f"it is running on {row.cell_id} and is {health_label(row)}{why}"
    return f"it is running on {row.cell_id}" + ("" if row.routable else " and is not routable")


def _other_instance_text(row: ActualLrp) -> str:
    return f"another instance with this index is {_state(row)} on {_cell_of(row) or 'no cell'}"


def _why_none(desired: DesiredLrp | None, process_guid: str, index: int) -> str:
    if desired is None:
        return f"LRP {process_guid} does not exist"
    if desired.stopped:
        return f"{process_guid} is stopped"
    if desired.mode != LrpDefinition.GLOBAL and index >= desired.instances:
        return f"only {desired.instances} instances of {process_guid} are desired"
    return "it is about to be created"


def _state(row: ActualLrp) -> str:
    words = [state_name(row)]
    if row.presence != ActualLrp.ORDINARY:
        words.append(ActualLrp.Presence.Name(row.presence))
    return " ".join(words)


def _times(count: int) -> str:
    return "once" if count == 1 else f"{count} times"


def _cell_of(row: Task | ActualLrp) -> str:
    if isinstance(row, Task):
        is_over = row.state in (Task.COMPLETED, Task.RESOLVING)
    else:
        is_over = row.state == ActualLrp.CRASHED
    return "" if is_over else row.cell_id or row.placed_cell_id


def _times_out_at(task: Task) -> float | None:
    if task.state != Task.RUNNING or not task.execution_timeout_ms:
        return None
    return seconds(task.started_at) + task.execution_timeout_ms / 1000


def _earliest(*moments: float | None) -> float | None:
    return min((at for at in moments if at is not None), default=None)
