"""Rebalancing plans need few moves, match the auction's choices, and even out the load."""

from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.scheduler.core.rebalancing.moves import RebalancePlan, rebalancing
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy
from tests.unit.scheduler.core.worlds import RULES, BrainWorld


def grown(cells: int, more: int, apps: int, instances: int = 2, **lrp: object) -> BrainWorld:
    """Return a cluster to which `more` cells were added after its LRPs were placed."""
    world = BrainWorld()
    for number in range(cells):
        world.actors.cell(f"cell-{number}", zone=f"z{number % 2}")
    for number in range(apps):
        world.actors.lrp(f"app-{number}", instances, **lrp)
    world.settle_in_time()
    for number in range(cells, cells + more):
        world.actors.cell(f"cell-{number}", zone=f"z{number % 2}")
    return world


def plan(world: BrainWorld, **limits: float) -> RebalancePlan:
    return rebalancing(world.snapshot(), RULES, world.board.now, **limits)


def test_new_cells_get_their_share_with_nearly_minimal_moves() -> None:
    found = plan(grown(4, 4, 20))
    assert found.moves
    assert len(found.moves) <= found.moves_min * 1.1
    assert found.imbalance_after < found.imbalance_before / 2
    assert {move.to_cell_id for move in found.moves} == {f"cell-{n}" for n in range(4, 8)}


def test_the_brain_makes_the_moves_as_planned() -> None:
    world = grown(2, 2, 10)
    for move in plan(world).moves:
        world.actors.retire(move.process_guid, move.index)
        world.settle_in_time()
        assert world.instance(move.process_guid, move.index).cell_id == move.to_cell_id
    after = plan(world)
    assert not after.moves
    assert after.imbalance_before <= 0.1 + 128 / 4096


def test_zone_that_has_recovered_gets_its_share_of_each_lrp() -> None:
    world = BrainWorld()
    world.actors.cell("cell-0", zone="z0")
    for number in range(6):
        world.actors.lrp(f"app-{number}", 4)
    world.settle_in_time()
    world.actors.cell("cell-1", zone="z1")
    found = plan(world)
    assert (found.crowded_before, found.crowded_after) == (6, 0)
    assert len(found.moves) == found.moves_min == 12


def test_balanced_cluster_needs_no_moves() -> None:
    found = plan(grown(4, 0, 10))
    assert (found.moves, found.moves_min) == ((), 0)


def test_plan_respects_moves_max() -> None:
    assert len(plan(grown(2, 2, 10), moves_max=2).moves) == 2


def test_stop_first_and_global_lrps_are_not_moved() -> None:
    stop_first = UpdatePolicy(order=UpdatePolicy.STOP_FIRST, max_unavailable=1)
    assert not plan(grown(2, 2, 10, update=stop_first)).moves
    assert not plan(grown(2, 0, 10, 1, mode=LrpDefinition.GLOBAL)).moves


@settings(max_examples=20, deadline=None)
@given(st.integers(1, 4), st.integers(1, 4), st.integers(1, 12), st.integers(1, 3))
def test_plan_never_worsens_spread_or_balance(
    cells: int, more: int, apps: int, instances: int
) -> None:
    found = plan(grown(cells, more, apps, instances))
    assert found.crowded_after <= found.crowded_before
    assert found.crowded_before or found.imbalance_after <= found.imbalance_before + 1e-9


def test_fuller_of_two_equally_crowded_cells_is_relieved_first() -> None:
    world = BrainWorld()
    for number in range(2):
        world.actors.cell(f"cell-{number}", zone=f"z{number}")
    for number in range(4):
        world.actors.lrp(f"app-{number}", 4)
    world.settle_in_time()
    world.actors.cell("cell-2", zone="z2")
    assert (
        sorted(move.from_cell_id for move in plan(world).moves) == ["cell-0"] * 2 + ["cell-1"] * 2
    )


def test_single_instance_lrps_are_rebalanced_to_a_new_zone() -> None:
    world = grown(1, 1, 20, instances=1)
    found = plan(world)
    assert len(found.moves) == found.moves_min == 9
    assert found.imbalance_after < 0.1 < found.imbalance_before
    for move in found.moves:
        world.actors.retire(move.process_guid, move.index)
        world.settle_in_time()
        assert world.instance(move.process_guid, move.index).cell_id == move.to_cell_id
    assert not plan(world).moves


def test_instances_are_not_moved_out_of_a_zone_with_fewer_cells() -> None:
    assert not plan(grown(3, 0, 10)).moves
