"""The state transitions of a task: which command is allowed in which state, and its result.

The rules in `diegod.raftbbs.core.tasks` also check a command's cell, attempt and revision. They
make only the transitions in `TRANSITIONS`, from which the diagram in `docs/lifecycle.md` is
generated.
"""

from diegod.v1.record_pb2 import Task

State = Task.State

#: (from, command) -> to. None is the state of a task that does not exist.
#: If a command has two results, the second applies once the placement attempts are used up.
TRANSITIONS: dict[tuple[State.ValueType | None, str], tuple[State.ValueType | None, ...]] = {
    (None, "desire_task"): (Task.PENDING,),
    (None, "fire_schedule"): (Task.PENDING,),
    (None, "retry_slot"): (Task.PENDING,),
    (Task.PENDING, "place_task"): (Task.PENDING,),
    (Task.PENDING, "refuse_task"): (Task.PENDING,),
    (Task.PENDING, "withdraw_task"): (Task.PENDING,),
    (Task.PENDING, "start_task"): (Task.RUNNING,),
    (Task.PENDING, "reject_task"): (Task.PENDING, Task.COMPLETED),
    # The cell was allowed to start the task, but the task is known never to have started.
    (Task.RUNNING, "reject_task"): (Task.PENDING, Task.COMPLETED),
    (Task.PENDING, "fail_task"): (Task.COMPLETED,),
    (Task.RUNNING, "fail_task"): (Task.COMPLETED,),
    (Task.PENDING, "cancel_task"): (Task.COMPLETED,),
    (Task.RUNNING, "cancel_task"): (Task.COMPLETED,),
    (Task.RUNNING, "complete_task"): (Task.COMPLETED,),
    (Task.COMPLETED, "resolve_task"): (Task.RESOLVING,),
    (Task.COMPLETED, "claim_callback"): (Task.RESOLVING,),
    (Task.RESOLVING, "finish_callback"): (Task.COMPLETED,),
    (Task.RESOLVING, "reopen_task"): (Task.COMPLETED,),
    (Task.COMPLETED, "expire_task"): (None,),
    (Task.COMPLETED, "delete_task"): (None,),
    (Task.RESOLVING, "delete_task"): (None,),
}

#: The additional transitions of a task array, which is never placed or started itself.
ARRAY_TRANSITIONS: dict[tuple[State.ValueType, str], tuple[State.ValueType | None, ...]] = {
    (Task.PENDING, "extend_array"): (Task.RUNNING, Task.COMPLETED),
    (Task.RUNNING, "extend_array"): (Task.RUNNING, Task.COMPLETED),
    (Task.RUNNING, "reconcile_array"): (Task.RUNNING, Task.COMPLETED),
    (Task.COMPLETED, "reconcile_array"): (Task.COMPLETED, None),
    (Task.RESOLVING, "reconcile_array"): (Task.RESOLVING, None),
}
#: Only the elements of an array are placed, and have a cell.
_NOT_FOR_ARRAYS = frozenset(
    {(Task.PENDING, "place_task"), (Task.PENDING, "refuse_task"), (Task.RUNNING, "fail_task")}
)


def allows_array(state: State.ValueType, command: str) -> bool:
    if (state, command) in _NOT_FOR_ARRAYS:
        return False
    return (state, command) in ARRAY_TRANSITIONS or allows(state, command)


def allows(state: State.ValueType, command: str) -> bool:
    return (state, command) in TRANSITIONS
