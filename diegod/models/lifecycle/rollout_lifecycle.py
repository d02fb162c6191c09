"""The state transitions of a rollout: which command is allowed in which state, and its result.

Each new definition, restart and rollback starts a new rollout in ROLLING, from any state. All other
transitions are in `TRANSITIONS`, and anything else is rejected. `scheduler.core` decides when the
brain sends each command.
"""

from diegod.models.timestamps import seconds
from diegod.models.validation.defaults import value_of
from diegod.v1.definition_pb2 import UpdatePolicy
from diegod.v1.record_pb2 import DesiredLrp, Rollout

State = Rollout.State

#: (from, command) -> to. The brain's commands are in lower case, a user's in upper case.
TRANSITIONS: dict[tuple[State.ValueType, str], State.ValueType] = {
    (Rollout.ROLLING, "finish_rollout"): Rollout.DONE,
    (Rollout.ROLLING, "await_promotion"): Rollout.CANARIES,
    (Rollout.ROLLING, "fail_rollout"): Rollout.PAUSED,  # or ROLLING, if it is rolled back
    (Rollout.CANARIES, "fail_rollout"): Rollout.PAUSED,
    (Rollout.DONE, "fail_rollout"): Rollout.ROLLING,  # a rollback within `update.watch_ms`
    (Rollout.ROLLING, "PAUSE"): Rollout.PAUSED,
    (Rollout.CANARIES, "PAUSE"): Rollout.PAUSED,
    (Rollout.PAUSED, "PAUSE"): Rollout.PAUSED,
    (Rollout.PAUSED, "RESUME"): Rollout.ROLLING,
    (Rollout.ROLLING, "RESUME"): Rollout.ROLLING,
    (Rollout.CANARIES, "PROMOTE"): Rollout.ROLLING,
    (Rollout.ROLLING, "PROMOTE"): Rollout.ROLLING,  # without waiting for the canaries
}


def allows(state: State.ValueType, command: str) -> bool:
    return (state, command) in TRANSITIONS


def rollback_deadline(desired: DesiredLrp) -> float | None:
    """Return the time until which a finished update can still be rolled back automatically.

    Return None if the update is not finished, or is never rolled back.
    """
    rollout, policy = desired.rollout, desired.update
    if rollout.state != Rollout.DONE or not rollout.HasField("finished_at"):
        return None
    if not rollout.way_back_revision or policy.on_failure != UpdatePolicy.ROLLBACK:
        return None
    return seconds(rollout.finished_at) + value_of(policy, "watch_ms") / 1000
