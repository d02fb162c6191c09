"""Constraints, preferences and instance limits in an auction, and cells with repeated crashes."""

from collections import Counter

import pytest

from diegod.models.definitions.constraints import parse_constraint
from diegod.scheduler.core.auction.cell_table import CellTable
from diegod.scheduler.core.auction.placement_plan import PlacementPlan
from diegod.scheduler.core.auction.run import run_auction
from diegod.scheduler.core.indexes.occupancy import CellLoad
from diegod.scheduler.core.snapshot import InstancesByCell
from diegod.v1.record_pb2 import Cell
from tests.unit.scheduler.core.auction_inputs import RULES, a_cell, a_table, instance, task
from tests.unit.scheduler.core.worlds import BrainWorld

CELLS = [
    a_cell("a1", "a", arch="arm64"),
    a_cell("a2", "a", arch="amd64", optional_placement_tags=["disk=ssd"]),
    a_cell("b1", "b", arch="amd64"),
]


def cells_of(plan: PlacementPlan) -> list[str]:
    return [placement.cell_id for placement in plan.placements]


def run(*pending: object, cells: list[Cell] = CELLS) -> PlacementPlan:
    return run_auction(pending, a_table(cells), RULES)  # type: ignore[arg-type]


def test_chosen_cell_meets_all_constraints() -> None:
    asked = ("arch = amd64", "zone != b")
    assert cells_of(run(*(task(f"t{n}", constraints=asked) for n in range(5)))) == ["a2"] * 5


def test_error_names_the_unmet_constraint() -> None:
    (refusal,) = run(task("t", constraints=("zone = a", "arch = s390x"))).rejections
    assert refusal.text == (
        "0/3 cells available: 3 excluded by constraints (a1 has arch arm64, but the constraint "
        "is arch = s390x)"
    )


def test_preferences_outrank_the_strategy_but_not_the_filters() -> None:
    weighted = (("tag.disk = ssd", 1), ("zone = b", 2))
    small = [
        a_cell("a2", "a", optional_placement_tags=["disk=ssd"]),
        a_cell("b1", "b", 300),
        a_cell("c1", "c"),
    ]
    tasks = [task(f"t{n}", preferences=weighted) for n in range(4)]
    assert cells_of(run(*tasks, cells=small)) == ["b1", "b1", "a2", "a2"]


def test_max_per_cell_and_max_per_zone_are_enforced() -> None:
    plan = run(*(instance("web", n, max_per_cell=1) for n in range(4)))
    assert Counter(cells_of(plan)) == {"a1": 1, "a2": 1, "b1": 1}
    assert (
        plan.rejections[0].text == "0/3 cells available: 3 at the instance limit for web (1 on a1)"
    )
    plan = run(*(instance("web", n, max_per_zone=1) for n in range(3)))
    assert sorted(cells_of(plan)) == ["a1", "b1"]


def test_max_per_cell_counts_instances_placed_earlier_in_the_same_auction() -> None:
    plan = run(instance("web", 0), instance("api", 0), instance("web", 1, max_per_cell=1))
    assert len(set(cells_of(plan)[::2])) == 2


def test_cell_with_repeated_crashes_loses_to_a_similar_cell() -> None:
    cells = [a_cell("a"), a_cell("b", memory_mb=500)]
    seen = InstancesByCell({}, {}, {"a": 3})
    table = CellTable(cells, [CellLoad()] * 2, lambda _: seen)
    assert cells_of(run_auction([instance("web")], table, RULES)) == ["b"]


def test_snapshot_counts_repeated_crashes_by_cell() -> None:
    world = BrainWorld()
    world.actors.cell("cell-1")
    world.actors.lrp("web", 1)
    world.settle()
    for _ in range(2):
        world.actors.crash(world.instance("web", 0))
        if world.board.instances("web")[0].crash_count < 2:
            world.settle_in_time()
    seen = world.snapshot().instances_by_cell("web")
    assert seen == InstancesByCell({}, {}, {"cell-1": 2})


@pytest.mark.parametrize(
    ("constraint", "cells"),
    [
        ("tag.price < 0.25", "0.1 0.9"),
        ("number(tag.price) < 0.25", "-1 0.1"),
        ("number(tag.price)>=.25", "0.250 0.9"),
        ("number(tag.price) = 0.25", "0.250"),
        ("number(tag.price) != 0.25", "-1 0.1 0.9 free"),
    ],
)
def test_versions_and_numbers_have_different_orders(constraint, cells) -> None:
    prices = ("-1", "0.1", "0.250", "0.9", "free")
    holds = parse_constraint(constraint).holds
    assert [each for each in prices if holds({"tag.price": each})] == cells.split()


@pytest.mark.parametrize("text", ["< cheap", "< 1.2.3", "< nan", "exists", "in 1, 2"])
def test_a_numeric_constraint_needs_one_number(text) -> None:
    with pytest.raises(ValueError, match="must compare with a number"):
        parse_constraint(f"number(tag.price) {text}")
