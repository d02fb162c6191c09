"""The allowed state transitions of a rollout."""

from itertools import product

from diegod.models.lifecycle.rollout_lifecycle import TRANSITIONS, allows
from diegod.v1.record_pb2 import Rollout

COMMANDS = ("finish_rollout", "await_promotion", "fail_rollout", "PAUSE", "RESUME", "PROMOTE")


def test_only_transitions_in_the_table_are_allowed() -> None:
    states = Rollout.State.values()
    allowed = {
        (state, command) for state, command in product(states, COMMANDS) if allows(state, command)
    }
    assert allowed == set(TRANSITIONS)


def test_finished_rollout_accepts_only_the_fail_rollout_command() -> None:
    assert [command for command in COMMANDS if allows(Rollout.DONE, command)] == ["fail_rollout"]


def test_done_is_reachable_from_every_state() -> None:
    reached = {Rollout.DONE}
    for _ in Rollout.State.values():
        reached |= {state for (state, _), to in TRANSITIONS.items() if to in reached}
    assert reached == set(Rollout.State.values())
