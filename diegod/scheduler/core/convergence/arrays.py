"""Convergence for one task array: when to create more elements, and when to update its status.

`task_repairs` handles each element, and the array's dependencies, callback and expiry, as it does
for any task.
"""

from diegod.internal.v1.command_pb2 import ExtendArray, ReconcileArray
from diegod.models.cluster.quotas import effective_quota
from diegod.models.lifecycle.dependencies import has_completed
from diegod.models.limits import ARRAY_BATCH_MAX, ARRAY_PENDING_MAX
from diegod.models.timestamps import seconds
from diegod.scheduler.core.convergence.dependencies import task_waits_for
from diegod.scheduler.core.convergence.repairs import Deadline, RepairPlanner
from diegod.scheduler.core.decision import task_key
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.v1.record_pb2 import Task

_COUNT_EVERY_S = 1.0
#: The decisions of a pass share a log entry, which must stay short however many arrays there are.
_ELEMENTS_PER_PASS = 2 * ARRAY_BATCH_MAX


def repair_array(planner: RepairPlanner, array: Task) -> bool:
    """Plan the repairs of a task array, and return whether the array needs no other repair.

    Return False while the array waits for its dependencies and after it has finished. The rules for
    ordinary tasks apply then.
    """
    status, guid, revision = array.array, array.task_guid, array.provenance.revision
    reconcile = ReconcileArray(task_guid=guid, row_revision=revision)
    active = planner.snapshot.array_index.active[guid]
    if status.removing:
        _decide(planner, reconcile, ARRAY_BATCH_MAX, "the array is being deleted")
    elif has_completed(array):
        if not (status.active or status.waiting):
            return False
        _decide(planner, reconcile, min(active, ARRAY_BATCH_MAX), "the array was stopped")
    elif array.state == Task.PENDING and task_waits_for(planner.snapshot, array):
        return False
    elif count := _next_batch(planner.snapshot, array):
        extend = ExtendArray(task_guid=guid, row_revision=revision, count=count)
        _decide(planner, extend, count, "the array has waiting elements")
    elif not active:
        _decide(planner, reconcile, 0, "all elements have finished")
    elif active != status.active and planner.is_due(
        task_key(guid), seconds(status.counted_at) + _COUNT_EVERY_S
    ):
        _decide(planner, reconcile, 0, "some elements have finished")
    return True


def _next_batch(snapshot: ClusterSnapshot, array: Task) -> int:
    """Return how many array elements to create now.

    While many elements are pending, return 0 until a full batch can be created.
    """
    status, index, window = array.array, snapshot.array_index, _pending_max(snapshot, array.domain)
    free = window - index.pending[array.task_guid]
    if free < min(ARRAY_BATCH_MAX, window // 2):
        return 0
    slots = (status.max_running or status.size) - index.active[array.task_guid]
    return max(0, min(free, slots, status.waiting, ARRAY_BATCH_MAX))


def _pending_max(snapshot: ClusterSnapshot, domain: str) -> int:
    """Return how many pending elements each task array of the domain may have.

    A domain's arrays share half of its quota of pending tasks, so that other tasks can still be
    submitted.
    """
    row = snapshot.domains.get(domain)
    quota = effective_quota(
        row.quota if row is not None else None, snapshot.default_quota
    ).tasks_pending
    share = quota // (2 * snapshot.array_index.arrays[domain]) if quota else ARRAY_PENDING_MAX
    return max(1, min(share, ARRAY_PENDING_MAX))


def _decide(
    planner: RepairPlanner, action: ExtendArray | ReconcileArray, elements: int, reason: str
) -> None:
    key = task_key(action.task_guid)
    if planner.array_elements + elements > _ELEMENTS_PER_PASS:
        planner.deadlines.append(Deadline(planner.now, key))
        return
    planner.array_elements += elements
    planner.decide(key, action, reason)
