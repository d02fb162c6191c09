"""Updates, drains and lost cells with status checks and finished instances."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.v1.definition_pb2 import CrashPolicy, UpdatePolicy
from diegod.v1.record_pb2 import ActualLrp
from tests.unit.scheduler.core.worlds import BrainWorld

FINISH = CrashPolicy(on_success=CrashPolicy.FINISH)


def start(world: BrainWorld, definition: str, health: str = "UNCHECKED", **fields: object) -> None:
    """Desire a version, and start its instance with this health."""
    world.actors.lrp("web", 1, definition=definition, crash_policy=FINISH, **fields)
    world.converge()
    world.auction()
    world.actors.claim(world.instance("web", 0))
    report(world, health)


def report(world: BrainWorld, health: str) -> None:
    row = world.instance("web", 0)
    command = c.StartInstance(instance_guid=row.instance_guid, routable=True, health=health)
    world.board.do(f"cell/{row.cell_id}", start_instance=command)


def finish(world: BrainWorld) -> None:
    row = world.instance("web", 0)
    command = c.CrashInstance(instance_guid=row.instance_guid, succeeded=True)
    world.board.do(f"cell/{row.cell_id}", crash_instance=command)


@pytest.fixture
def world() -> BrainWorld:
    world = BrainWorld()
    for name in ("cell-1", "cell-2"):
        world.actors.cell(name)
    return world


@pytest.mark.parametrize(
    ("old", "new", "remaining", "rollout", "rolled_back"),
    [
        ("HEALTHY", "STARTING", ["HEALTHY", "STARTING"], "ROLLING", False),
        ("HEALTHY", "HEALTHY", ["HEALTHY"], "DONE", False),
        ("HEALTHY", "UNHEALTHY", ["HEALTHY"], "DONE", True),
        ("UNCHECKED", "UNHEALTHY", ["UNCHECKED"], "DONE", True),
        ("UNHEALTHY", "STARTING", ["STARTING"], "DONE", False),
        ("UNHEALTHY", "UNHEALTHY", ["UNHEALTHY"], "DONE", False),
    ],
)
def test_an_update_waits_for_health_only_if_the_old_instance_is_healthy(
    world: BrainWorld, old: str, new: str, remaining: list[str], rollout: str, rolled_back: bool
) -> None:
    start(world, "v1", old)
    world.settle()
    assert world.rollout("web") == "DONE"
    start(world, "v2", new)
    world.settle()
    health = [ActualLrp.Health.Name(row.health) for row in world.board.instances("web")]
    assert (sorted(health), world.rollout("web")) == (remaining, rollout)
    assert world.board.desired_lrp("web").rollout.rolled_back == rolled_back


def test_finished_instance_completes_an_update(world: BrainWorld) -> None:
    start(world, "v1", "HEALTHY")
    world.settle()
    start(world, "v2", "STARTING", update=UpdatePolicy(min_healthy_ms=5000))
    finish(world)
    world.settle_in_time()
    (row,) = world.board.instances("web")
    assert row.finished
    assert (world.rollout("web"), world.board.desired_lrp("web").version) == ("DONE", 2)


@pytest.mark.parametrize(("definition", "is_stopped"), [("v1", True), ("v2", False)])
def test_a_stop_first_drain_waits_for_a_finished_instance_that_an_update_replaces(
    world: BrainWorld, definition: str, is_stopped: bool
) -> None:
    fields = {"crash_policy": FINISH, "update": UpdatePolicy(order=UpdatePolicy.STOP_FIRST)}
    world.actors.lrp("web", 2, definition="v1", **fields)
    world.settle_in_time()
    finish(world)
    world.actors.lrp("web", 2, definition=definition, **fields)
    world.actors.control_cell("DRAIN", world.instance("web", 1).cell_id)
    world.converge()
    assert world.instance("web", 1).stopping == is_stopped


def test_an_update_tolerates_crashes_up_to_max_crashes(world: BrainWorld) -> None:
    policy = CrashPolicy(immediate_restarts=0, backoff_ms=0)
    world.actors.lrp("web", 1, crash_policy=policy, update=UpdatePolicy(max_crashes=3))
    states = []
    for _ in range(3):
        world.settle()
        world.actors.crash(world.instance("web", 0))
        world.converge()
        states.append(world.rollout("web"))
    assert states == ["ROLLING", "ROLLING", "PAUSED"]
