"""After any events, instances are spread as far as capacity allows, or crowding is reported."""

from collections import Counter
from random import Random

import pytest

from diegod.scheduler.core.rebalancing.spreading import Crowding, crowding
from diegod.v1.definition_pb2 import UpdatePolicy
from tests.unit.scheduler.core.worlds import RULES, BrainWorld, a_world

POLICIES = [
    UpdatePolicy(min_healthy_ms=0),
    UpdatePolicy(min_healthy_ms=1000, max_in_flight=3),
    UpdatePolicy(min_healthy_ms=0, order=UpdatePolicy.STOP_FIRST, max_unavailable=2),
    UpdatePolicy(min_healthy_ms=0, strategy=UpdatePolicy.RECREATE),
]


def counts(world: BrainWorld) -> list[int]:
    """Return the number of instances on each cell, in descending order."""
    on_cell = Counter(row.cell_id for row in world.board.instances("web"))
    return [count for _, count in on_cell.most_common()]


def moved_together(instances: int, update: UpdatePolicy = POLICIES[0]) -> BrainWorld:
    """Return a world in which a cancelled drain has left all instances on one cell."""
    world = a_world(2, instances, update=update)
    world.actors.control_cell("DRAIN", "cell-2")
    world.settle_in_time()
    world.actors.control_cell("UNCORDON", "cell-2")
    world.settle_in_time()
    assert counts(world) == [instances]
    return world


@pytest.mark.parametrize("update", POLICIES, ids=["first", "many", "stop", "recreate"])
@pytest.mark.parametrize("instances", [2, 3, 4, 7])
def test_each_restart_spreads_the_instances_over_both_cells(
    instances: int, update: UpdatePolicy
) -> None:
    world = moved_together(instances, update)
    for _ in range(3):
        world.actors.control("web", "RESTART")
        world.settle_in_time()
        assert counts(world) == [instances - instances // 2, instances // 2]


def test_crowding_is_reported_with_a_fix_that_works() -> None:
    world = moved_together(2)
    found = crowding(world.snapshot(), RULES, "web")
    assert found == Crowding("web", 1, "cell-1", 2, "cell-2")
    world.actors.retire("web", found.index)
    world.settle_in_time()
    assert counts(world) == [1, 1]
    assert crowding(world.snapshot(), RULES, "web") is None


def test_no_crowding_is_reported_without_another_eligible_cell() -> None:
    world = moved_together(2)
    world.actors.control_cell("CORDON", "cell-2")
    assert crowding(world.snapshot(), RULES, "web") is None


@pytest.mark.parametrize("seed", range(25))
def test_random_events_leave_instances_spread_or_report_crowding(seed: int) -> None:
    rng = Random(seed)
    world = a_world(3, 3, update=rng.choice(POLICIES))
    for _ in range(6):
        apply_random_event(world, rng)
        world.settle_in_time()
    for cell in ("cell-1", "cell-2", "cell-3"):
        world.actors.control_cell("UNCORDON", cell)
    world.settle_in_time()
    for _ in range(10):
        if (found := crowding(world.snapshot(), RULES, "web")) is None:
            break
        world.actors.retire("web", found.index)
        world.settle_in_time()
    assert is_even(world)
    world.actors.control("web", "RESTART")
    world.settle_in_time()
    assert is_even(world)


def apply_random_event(world: BrainWorld, rng: Random) -> None:
    cell_id = f"cell-{rng.randint(1, 3)}"
    match rng.choice(["drain", "back", "scale", "restart", "crash", "new"]):
        case "drain" if cell_id != "cell-1":
            world.actors.control_cell("DRAIN", cell_id)
        case "back":
            world.actors.control_cell("UNCORDON", cell_id)
        case "scale":
            world.actors.scale("web", rng.randint(1, 7))
        case "restart":
            world.actors.control("web", "RESTART")
        case "crash":
            world.actors.crash(rng.choice(world.board.instances("web")))
        case "new":
            world.actors.lrp("web", rng.randint(1, 7), definition=f"v{rng.random()}")


def is_even(world: BrainWorld) -> bool:
    on_cell = Counter({f"cell-{number}": 0 for number in (1, 2, 3)})
    on_cell.update(row.cell_id for row in world.board.instances("web"))
    return max(on_cell.values()) - min(on_cell.values()) <= 1
