"""Convergence for one task (Diego: bbs/db/sqldb/task_convergence.go).

A task is started at most once: a placement can be withdrawn and repeated, but a started task is
never placed again. It completes when its cell reports a result, or when the cell is lost. Does not
belong here: sending its callback (`scheduler.callbacks`).
"""

from diegod.internal.v1.command_pb2 import (
    ClaimCallback,
    ExpireTask,
    FailTask,
    ReopenTask,
    WithdrawTask,
)
from diegod.models.cluster.outages import deadline
from diegod.models.timestamps import seconds
from diegod.scheduler.core.convergence.arrays import repair_array
from diegod.scheduler.core.convergence.dependencies import in_vain, met_at, task_waits_for, vanished
from diegod.scheduler.core.convergence.placements import not_taken_up
from diegod.scheduler.core.convergence.repairs import RepairPlanner
from diegod.scheduler.core.decision import Action, task_key
from diegod.scheduler.core.snapshot import ClusterSnapshot, Key
from diegod.v1.record_pb2 import Callback, Task

#: One caller may keep a completed task to itself for so long; then another one may take it.
RESOLVING_S = 30.0
#: A task may be submitted so long before what it waits for: people submit both, in any order.
DEPENDENCY_GRACE_S = 30.0


def repair_task(planner: RepairPlanner, task: Task) -> None:
    key = task_key(task.task_guid)
    if task.HasField("array"):
        is_late = task.state == Task.PENDING and _fail_if_late(planner, key, task)
        if is_late or repair_array(planner, task):
            return
    if task.state == Task.PENDING:
        _repair_pending(planner, key, task)
    elif task.state == Task.RUNNING:
        if not _fail_if_cell_is_gone(planner, key, task):
            _fail_if_drained(planner, key, task)
    elif task.state == Task.RESOLVING:
        _reopen_if_left_alone(planner, key, task)
    elif task.state == Task.COMPLETED:
        is_told = not callback_is_due_sometime(task)
        # A policy without an end of its own goes on until the record goes, and so can't keep it.
        expires = is_told or not task.callback.give_up_after_ms
        if not (expires and _expire_if_old(planner, key, task)) and not is_told:
            _claim_if_due(planner, key, task)


def start_deadline(snapshot: ClusterSnapshot, task: Task) -> float:
    """Not started by then, it is failed and never run; infinite: there is none. It counts from when
    the task could have run: what waits for others is not late."""
    if not task.start_deadline_ms or task_waits_for(snapshot, task):
        return float("inf")
    since = max(seconds(task.created_at), met_at(snapshot, task.depends_on, task.domain))
    return deadline(since, task.start_deadline_ms / 1000, snapshot.standstills)


def callback_is_due_sometime(task: Task) -> bool:
    """Whether its end is still to be told."""
    callback = task.callback
    return task.HasField("callback") and not callback.delivered and not callback.given_up


def callback_due_at(task: Task) -> float:
    if task.callback.HasField("next_try_at"):
        return seconds(task.callback.next_try_at)
    return seconds(task.completed_at)


def _repair_pending(planner: RepairPlanner, key: Key, task: Task) -> None:
    if _fail_if_late(planner, key, task):
        return
    if task.placed_cell_id:
        _withdraw_if_not_taken_up(planner, key, task)
    elif task.depends_on:
        _fail_if_it_waits_in_vain(planner, key, task)


def _fail_if_late(planner: RepairPlanner, key: Key, task: Task) -> bool:
    at = start_deadline(planner.snapshot, task)
    if at == float("inf") or not planner.is_due(key, at):
        return False
    action = _failure(task, Task.NOT_STARTED_IN_TIME, "not started within time limit")
    reason = f"not started within {task.start_deadline_ms / 1000:g} s"
    planner.decide_unless_held(key, [(action, reason)])
    return True


def _withdraw_if_not_taken_up(planner: RepairPlanner, key: Key, task: Task) -> None:
    if why := not_taken_up(planner, key, task):
        action = WithdrawTask(task_guid=task.task_guid, row_revision=task.provenance.revision)
        planner.decide(key, action, why)


def _fail_if_it_waits_in_vain(planner: RepairPlanner, key: Key, task: Task) -> None:
    why = in_vain(planner.snapshot, task.depends_on, task.domain)
    if not why and (guid := vanished(planner.snapshot, task.depends_on, task.domain)):
        if not planner.is_due(key, planner.deadline(seconds(task.created_at), DEPENDENCY_GRACE_S)):
            return
        why = f"it depends on task {guid}, which does not exist"
    if why:
        planner.decide_unless_held(key, [(_failure(task, Task.DEPENDENCY, why), why)])


def _fail_if_cell_is_gone(planner: RepairPlanner, key: Key, task: Task) -> bool:
    """A cell that registered again keeps its tasks: only one that is missing has lost them.

    Of a cell that was removed, or whose loss was accepted, a person said that it never comes back:
    a mass loss of others does not hold that up.
    """
    cell = planner.snapshot.cells.get(task.cell_id)
    if cell is not None and planner.snapshot.is_present(task.cell_id):
        return False
    action = _failure(
        task, Task.CELL_LOST, "cell disappeared before completion", outcome_unknown=True
    )
    step: tuple[Action, str] = action, f"cell {task.cell_id} disappeared before completion"
    if cell is None or cell.loss_accepted:
        planner.decide(key, *step)
    else:
        planner.decide_unless_held(key, [step])
    return True


def _fail_if_drained(planner: RepairPlanner, key: Key, task: Task) -> None:
    """A drain waits for tasks until its deadline. It was asked for: no mass loss holds it up."""
    cell = planner.snapshot.cells[task.cell_id]
    if cell.HasField("drain") and planner.is_due(key, planner.drain_deadline(cell)):
        why = f"its cell was drained: {task.cell_id}"
        planner.decide(key, _failure(task, Task.DRAINED, why), why)


def _reopen_if_left_alone(planner: RepairPlanner, key: Key, task: Task) -> None:
    if planner.is_due(key, planner.deadline(seconds(task.since), RESOLVING_S)):
        action = ReopenTask(task_guid=task.task_guid, row_revision=task.provenance.revision)
        planner.decide(key, action, f"it has been RESOLVING for {RESOLVING_S:g} s without progress")


def _claim_if_due(planner: RepairPlanner, key: Key, task: Task) -> None:
    if planner.is_due(key, callback_due_at(task)):
        action = ClaimCallback(task_guid=task.task_guid, row_revision=task.provenance.revision)
        planner.decide(key, action, f"sending its completion callback, {_try(task.callback)}")


def _expire_if_old(planner: RepairPlanner, key: Key, task: Task) -> bool:
    if not planner.is_due(key, seconds(task.completed_at) + task.retention_ms / 1000):
        return False
    action = ExpireTask(task_guid=task.task_guid, row_revision=task.provenance.revision)
    reason = f"completed more than {task.retention_ms / 1000:g} s ago"
    planner.decide_unless_held(key, [(action, reason)])
    return True


def _failure(
    task: Task, failure: Task.Failure.ValueType, why: str, *, outcome_unknown: bool = False
) -> FailTask:
    return FailTask(
        task_guid=task.task_guid,
        row_revision=task.provenance.revision,
        failure_reason=why,
        failure=failure,
        outcome_unknown=outcome_unknown,
    )


def _try(callback: Callback) -> str:
    return f"attempt {callback.tries + 1}"
