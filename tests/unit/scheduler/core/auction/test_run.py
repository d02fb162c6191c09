"""The auction's choice of cells, and its errors for workloads that cannot be placed."""

import re
from collections.abc import Sequence
from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.contracts.strategy import CellColumns, Floats, Mask, ScalarStrategy, Work
from diegod.scheduler.core.auction.filters import BUILTIN
from diegod.scheduler.core.auction.pending_work import ordered
from diegod.scheduler.core.auction.placement_plan import PlacementPlan, PlacementRejection
from diegod.scheduler.core.auction.run import PlacementRules, run_auction
from diegod.scheduler.core.auction.work_item import PendingWork
from diegod.scheduler.core.indexes.occupancy import CellLoad
from diegod.scheduler.strategies.spread import Spread
from diegod.v1.record_pb2 import Cell, Drain, PlacementObstacle
from tests.unit.scheduler.core.auction_inputs import (
    RULES,
    a_cell,
    a_table,
    a_work_item,
    instance,
    task,
)

NO_ROOM = PlacementObstacle.NO_ROOM


def cells_of(plan: PlacementPlan) -> list[str]:
    return [placement.cell_id for placement in plan.placements]


def refusal_of(work_item: PendingWork, *cells: Cell, rules: PlacementRules = RULES) -> str:
    (refusal,) = run_auction([work_item], a_table(cells), rules).rejections
    return refusal.text


class TestSpread:
    def test_instances_of_one_app_go_to_different_zones_then_cells(self) -> None:
        cells = [a_cell("a1", "a"), a_cell("a2", "a"), a_cell("b1", "b"), a_cell("b2", "b")]
        plan = run_auction([instance("web", n) for n in range(4)], a_table(cells), RULES)
        assert cells_of(plan) == ["a1", "b1", "a2", "b2"]

    def test_zone_balance_takes_precedence_over_spreading_across_cells(self) -> None:
        cells = [a_cell("a1", "a"), a_cell("a2", "a"), a_cell("b1", "b")]
        placed = {"web": {"a1": 2, "b1": 1}}
        plan = run_auction([instance("web", 3)], a_table(cells, placed=placed), RULES)
        assert cells_of(plan) == ["b1"]

    def test_cell_without_instances_of_the_lrp_is_preferred_to_an_emptier_cell(self) -> None:
        cells = [a_cell("a1"), a_cell("a2")]
        table = a_table(cells, {"a2": CellLoad(800, 9000, 8)}, {"web": {"a1": 1}})
        assert cells_of(run_auction([instance("web", 1)], table, RULES)) == ["a2"]

    def test_emptier_cell_wins_between_equally_balanced_zones(self) -> None:
        cells = [a_cell("a1", "a"), a_cell("b1", "b")]
        table = a_table(cells, {"a1": CellLoad(memory_mb=512)}, {"web": {"a1": 1, "b1": 1}})
        assert cells_of(run_auction([instance("web", 2)], table, RULES)) == ["b1"]

    def test_zone_without_capacity_is_skipped(self) -> None:
        cells = [a_cell("a1", "a", memory_mb=64), a_cell("b1", "b")]
        plan = run_auction([instance("web", n) for n in range(2)], a_table(cells), RULES)
        assert cells_of(plan) == ["b1", "b1"]

    def test_tasks_ignore_zones_and_prefer_cells_with_fewer_tasks(self) -> None:
        cells = [a_cell("a1", "a"), a_cell("a2", "a"), a_cell("b1", "b")]
        table = a_table(cells, {"a1": CellLoad(tasks=1), "b1": CellLoad(tasks=2)})
        assert cells_of(run_auction([task("t1"), task("t2")], table, RULES)) == ["a2", "a1"]

    def test_cell_with_starting_containers_is_avoided(self) -> None:
        cells = [a_cell("a1"), a_cell("a2", memory_mb=2048)]
        table = a_table(cells, {"a2": CellLoad(starting=4)})
        assert cells_of(run_auction([instance("web")], table, RULES)) == ["a1"]

    def test_binpack_weight_fills_the_first_cells_of_a_zone(self) -> None:
        cells = [a_cell("a1"), a_cell("a2")]
        rules = PlacementRules({"spread": Spread(binpack_weight=1.0)}, BUILTIN, "spread")
        pending = [instance(f"app-{n}") for n in range(3)]
        assert cells_of(run_auction(pending, a_table(cells), rules)) == ["a1"] * 3

    def test_first_cell_wins_a_tie(self) -> None:
        cells = [a_cell("a"), a_cell("b")]
        assert cells_of(run_auction([instance("web")], a_table(cells), RULES)) == ["a"]


class TestPlacements:
    def test_placement_command_identifies_the_workload_the_cell_and_its_incarnation(self) -> None:
        plan = run_auction([instance("web"), task("backup")], a_table([a_cell("cell-1")]), RULES)
        on_instance, on_task = (placement.decision() for placement in plan.placements)
        action = on_instance.action
        assert (action.instance_guid, action.row_revision) == ("lrp-web-0", 42)
        assert (action.cell_id, action.cell_incarnation) == ("cell-1", 7)
        assert on_instance.reason == "web/0: cell-1 is the only eligible cell"
        assert on_task.action.task_guid == "task-backup-0"

    def test_each_placement_reserves_capacity_before_the_next_is_chosen(self) -> None:
        plan = run_auction([task(f"t{n}", 400) for n in range(3)], a_table([a_cell("c")]), RULES)
        assert cells_of(plan) == ["c", "c"]
        assert [refusal.work_item.title for refusal in plan.rejections] == ["t2"]

    def test_workload_can_choose_its_strategy(self) -> None:
        rules = PlacementRules({"spread": Spread(), "last": Last()}, BUILTIN, "spread")
        cells = [a_cell("a"), a_cell("b")]
        plan = run_auction([task("t", strategy="last")], a_table(cells), rules)
        assert cells_of(plan) == ["b"]
        assert (
            plan.placements[0].reason == "t: b is the last strategy's choice among 2 eligible cells"
        )


class Last(ScalarStrategy):
    def score_one(self, cells: CellColumns, row: int, work: Work) -> float:
        return float(-row)


class TestPlacementErrors:
    def test_error_reports_the_memory_shortfall(self) -> None:
        text = refusal_of(instance("big", memory_mb=53_424), a_cell("cell-1"), a_cell("cell-2"))
        assert text == "0/2 cells available: 2 short of memory (nearest: cell-1 lacks 52400 MB)"

    def test_error_names_the_cell_with_the_smallest_shortfall(self) -> None:
        cells = [a_cell("cell-1"), a_cell("cell-2", memory_mb=2000)]
        assert "(nearest: cell-2 lacks 500 MB)" in refusal_of(task("t", 2500), *cells)

    def test_error_counts_each_cell_once_under_its_first_rejection_reason(self) -> None:
        cells = [
            a_cell("cell-1"),
            a_cell("cell-2", placement_tags=["gold"]),
            a_cell("cell-3", rootfs_providers=["preloaded:jammy"], memory_mb=1),
            a_cell("cell-4", unhealthy_reason="no runc"),
            a_cell("cell-5", cordoned=True),
        ]
        assert refusal_of(instance("web", memory_mb=2000), *cells) == (
            "0/5 cells available: 1 unhealthy (cell-4: no runc), "
            "1 unschedulable (cell-5 is cordoned), "
            "1 without rootfs preloaded:busybox, "
            "1 with mismatched placement tags (cell-2 accepts only workloads tagged gold), "
            "1 short of memory (nearest: cell-1 lacks 976 MB)"
        )

    def test_error_reports_disk_and_container_shortfalls(self) -> None:
        text = refusal_of(task("t", disk_mb=10_001), a_cell("c"))
        assert text == "0/1 cells available: 1 short of disk (nearest: c lacks 1 MB)"
        text = refusal_of(task("t", containers=12), a_cell("c"))
        assert text == "0/1 cells available: 1 short of containers (nearest: c lacks 2)"

    def test_draining_cell_accepts_no_workloads(self) -> None:
        draining = a_cell("cell-1", cordoned=True, drain=Drain())
        assert refusal_of(task("t"), draining) == (
            "0/1 cells available: 1 unschedulable (cell-1 is draining)"
        )

    def test_pinned_workload_is_placed_only_on_its_cell(self) -> None:
        cells = [a_cell("cell-1"), a_cell("cell-2", memory_mb=256)]
        plan = run_auction([task("t", cell_id="cell-2"), task("u")], a_table(cells), RULES)
        assert cells_of(plan) == ["cell-2", "cell-1"]
        assert refusal_of(task("t", 512, cell_id="cell-2"), *cells) == (
            "0/2 cells available: 1 other than cell-2, 1 short of memory (nearest: "
            "cell-2 lacks 256 MB)"
        )
        assert refusal_of(task("t", cell_id="cell-9"), *cells) == (
            "0/2 cells available: 2 other than cell-9 (cell-9 is not available)"
        )

    def test_unmet_dependency_is_reported_and_reserves_no_capacity(self) -> None:
        waits = replace(task("t", 1024), waits_for="waits for lrp db: 0 of 1 healthy")
        plan = run_auction([waits, task("u", 1024)], a_table([a_cell("cell-1")]), RULES)
        assert [refusal.text for refusal in plan.rejections] == [waits.waits_for]
        assert [placement.work_item.title for placement in plan.placements] == ["u"]

    def test_error_reports_a_cluster_without_cells(self) -> None:
        assert refusal_of(task("t")) == "no cells are available"

    def test_error_reports_an_unknown_strategy(self) -> None:
        text = refusal_of(task("t", strategy="magic"), a_cell("c"))
        assert text == 'unknown placement strategy "magic" (available on the brain: spread)'

    def test_error_counts_as_changed_only_if_its_text_differs(self) -> None:
        text = "0/1 cells available: 1 short of memory (nearest: c lacks 976 MB)"
        assert not PlacementRejection(task("t", placement_error=text), text, NO_ROOM).text_changed
        older = text.replace("976", "10")
        refusal = PlacementRejection(task("t", placement_error=older), text, NO_ROOM)
        assert refusal.text_changed
        assert not refusal.reason_changed
        assert PlacementRejection(task("t"), text, NO_ROOM).reason_changed

    def test_placement_error_is_written_to_the_task_or_instance_record(self) -> None:
        on_task = PlacementRejection(task("t"), "no room", NO_ROOM).decision().action
        assert (on_task.task_guid, on_task.placement_error) == ("task-t-0", "no room")
        assert on_task.obstacle == NO_ROOM
        on_instance = PlacementRejection(instance("web"), "no room", NO_ROOM).decision().action
        assert (on_instance.instance_guid, on_instance.row_revision) == ("lrp-web-0", 42)

    @pytest.mark.parametrize(
        ("fields", "cells", "obstacle"),
        [
            ({}, [], PlacementObstacle.NO_SUITABLE_CELL),
            ({"memory_mb": 2000}, ["z1"], NO_ROOM),
            ({"rootfs_provider": "docker"}, ["z1"], PlacementObstacle.NO_SUITABLE_CELL),
            ({"strategy": "magic"}, ["z1"], PlacementObstacle.NO_STRATEGY),
        ],
    )
    def test_rejection_has_a_machine_readable_cause(
        self, fields: dict[str, object], cells: list[str], obstacle: PlacementObstacle
    ) -> None:
        table = a_table([a_cell(f"c-{zone}", zone) for zone in cells])
        (refusal,) = run_auction([task("t", **fields)], table, RULES).rejections
        assert refusal.obstacle == obstacle


class Broken:
    def __init__(self, answer: Floats | None) -> None:
        self.answer = answer

    def score(self, cells: CellColumns, work: Work) -> Floats:
        if self.answer is None:
            raise KeyError("gpu")
        return self.answer


class Meddling:
    def admits(self, cells: CellColumns, work: Work) -> Mask:
        cells.memory_mb_free[0] = 10**9
        return np.ones(len(cells), dtype=np.bool_)

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        return "never"


class TestFaultyPlugins:
    @pytest.mark.parametrize(
        ("answer", "text"),
        [
            (None, "strategy \"bad\" failed: KeyError('gpu')"),
            (np.array([np.nan]), 'strategy "bad" did not return a finite score for every cell'),
            (np.array([1.0, 2.0]), 'strategy "bad" did not return a finite score for every cell'),
        ],
    )
    def test_broken_strategy_affects_only_its_own_workloads(
        self, answer: Floats | None, text: str
    ) -> None:
        rules = PlacementRules({"bad": Broken(answer), "spread": Spread()}, BUILTIN, "spread")
        plan = run_auction([task("a", strategy="bad"), task("b")], a_table([a_cell("c")]), rules)
        assert [refusal.text for refusal in plan.rejections] == [text]
        assert [placement.work_item.title for placement in plan.placements] == ["b"]

    def test_plugin_cannot_modify_the_cell_table(self) -> None:
        rules = PlacementRules({"spread": Spread()}, {"meddling": Meddling()}, "spread")
        why = refusal_of(task("t"), a_cell("c"), rules=rules)
        assert 'filter "meddling" failed: ' in why
        assert "read-only" in why


# A naive reference implementation of the auction, for small clusters.

ZONES, TAGS = ("a", "b", "c"), ("gold", "gpu")
tag_sets = st.lists(st.sampled_from(TAGS), max_size=2, unique=True)
clusters = st.lists(
    st.builds(
        dict,
        zone=st.sampled_from(ZONES),
        memory_mb=st.sampled_from([0, 128, 256, 1024]),
        placement_tags=tag_sets,
        optional_placement_tags=tag_sets,
        unhealthy_reason=st.sampled_from(["", "", "", "ill"]),
        cordoned=st.sampled_from([False, False, False, True]),
    ),
    max_size=6,
)
batches = st.lists(
    st.builds(
        lambda kind, guid, index, memory_mb, tags, cell_id: a_work_item(
            kind,
            f"{kind}-{guid}",
            index if kind == "lrp" else 0,
            memory_mb,
            placement_tags=frozenset(tags),
            cell_id=cell_id,
        ),
        st.sampled_from(["lrp", "lrp", "task"]),
        st.integers(0, 2),
        st.integers(0, 3),
        st.sampled_from([0, 32, 64, 128]),
        tag_sets,
        st.sampled_from(["", "", "", "cell-1", "cell-9"]),
    ),
    max_size=12,
)


def make(cluster: list[dict[str, object]]) -> list[Cell]:
    return [a_cell(f"cell-{number}", **fields) for number, fields in enumerate(cluster)]


@pytest.mark.integration
@settings(max_examples=200, deadline=None)
@given(clusters, batches)
def test_auction_matches_a_naive_search(
    cluster: list[dict[str, object]], batch: list[PendingWork]
) -> None:
    cells, pending = make(cluster), ordered(batch)
    plan = run_auction(pending, a_table(cells), RULES)
    expected = PlainAuction(cells).run_auction(pending)
    assert [(p.work_item, p.cell_id) for p in plan.placements] == expected
    assert len(plan.placements) + len(plan.rejections) == len(pending)


@settings(max_examples=100, deadline=None)
@given(clusters, batches)
def test_no_cell_is_overfilled_and_the_cell_counts_in_each_error_add_up(
    cluster: list[dict[str, object]], batch: list[PendingWork]
) -> None:
    cells = make(cluster)
    plan = run_auction(ordered(batch), a_table(cells), RULES)
    for cell in cells:
        works = [p.work_item.work for p in plan.placements if p.cell_id == cell.cell_id]
        assert sum(work.memory_mb for work in works) <= cell.capacity.memory_mb
        assert sum(work.disk_mb for work in works) <= cell.capacity.disk_mb
        assert sum(work.containers for work in works) <= cell.capacity.containers
    for refusal in plan.rejections:
        assert counted(refusal.text) == len(cells)


def counted(text: str) -> int:
    head, _, reasons = text.partition(": ")
    if not reasons:
        return 0
    total = sum(map(int, re.findall(r"(?:^|, )(\d+) ", reasons)))
    assert head == f"0/{total} cells available"
    return total


@settings(max_examples=50, deadline=None)
@given(clusters, batches)
def test_the_same_input_gives_the_same_plan(
    cluster: list[dict[str, object]], batch: list[PendingWork]
) -> None:
    cells, pending = make(cluster), ordered(batch)
    assert run_auction(pending, a_table(cells), RULES) == run_auction(
        pending, a_table(cells), RULES
    )


class PlainAuction:
    def __init__(self, cells: Sequence[Cell]) -> None:
        self.cells = cells
        self.on: dict[str, list[Work]] = {cell.cell_id: [] for cell in cells}

    def run_auction(self, pending: Sequence[PendingWork]) -> list[tuple[PendingWork, str]]:
        placed = []
        for work_item in pending:
            possible = [cell for cell in self.cells if self.can_run(cell, work_item.work)]
            if possible:
                best = min(possible, key=lambda cell: self.rank(cell, work_item.work))
                self.on[best.cell_id].append(work_item.work)
                placed.append((work_item, best.cell_id))
        return placed

    def can_run(self, cell: Cell, work: Work) -> bool:
        required, optional = set(cell.placement_tags), set(cell.optional_placement_tags)
        tags_match = required <= work.placement_tags <= required | optional
        works = [*self.on[cell.cell_id], work]
        fits = all(
            sum(getattr(w, name) for w in works) <= getattr(cell.capacity, name)
            for name in ("memory_mb", "disk_mb", "containers")
        )
        is_open = not cell.unhealthy_reason and not cell.cordoned
        return tags_match and fits and is_open and work.cell_id in ("", cell.cell_id)

    def rank(self, cell: Cell, work: Work) -> tuple[float, ...]:
        """Rank by zone, then siblings, then load, without weights.

        The load is rounded, because a sum of floats depends on the order of its terms.
        """
        works = [*self.on[cell.cell_id], work]
        shares = [
            self.share(sum(getattr(w, name) for w in works), getattr(cell.capacity, name))
            for name in ("memory_mb", "disk_mb", "containers")
        ]
        load = round(sum(shares) / 3 + len(self.on[cell.cell_id]) * 0.25, 6)
        if work.kind == "task":
            return (sum(w.kind == "task" for w in self.on[cell.cell_id]), load)
        zone = [other for other in self.cells if other.zone == cell.zone]
        in_zone = sum(self.siblings(other, work) for other in zone)
        return (in_zone, self.siblings(cell, work), load)

    def share(self, used: int, total: int) -> float:
        return used / total if total else 1.0

    def siblings(self, cell: Cell, work: Work) -> int:
        return sum(w.kind == "lrp" and w.guid == work.guid for w in self.on[cell.cell_id])
