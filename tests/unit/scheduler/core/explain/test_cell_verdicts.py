"""The verdicts for cells match a naive evaluation, on 500 random clusters."""

import random
from collections.abc import Callable, Mapping, Sequence

import pytest

from diegod.contracts.strategy import CellColumns, Floats, Mask, Work
from diegod.scheduler.core.auction.filters import BUILTIN
from diegod.scheduler.core.auction.run import PlacementRules, run_auction
from diegod.scheduler.core.explain.cell_verdicts import PRESENCE, PlacementView
from diegod.scheduler.core.explain.cell_verdicts import view as view_of
from diegod.scheduler.core.indexes.occupancy import CellLoad
from diegod.scheduler.core.snapshot import InstancesByCell
from diegod.scheduler.strategies.spread import Spread
from diegod.v1.cell_pb2 import CellStatus
from diegod.v1.record_pb2 import Cell, Drain, Resources
from tests.unit.scheduler.core.auction_inputs import RULES, a_cell, a_table, a_work_item

CLUSTERS = 500
TAGS = ("gold", "gpu", "eu")


def a_status(cell: Cell, memory_mb: int = 0, disk_mb: int = 0, containers: int = 0) -> CellStatus:
    used = Resources(memory_mb=memory_mb, disk_mb=disk_mb, containers=containers)
    return CellStatus(cell=cell, used=used)


def a_work(**fields: object) -> Work:
    return a_work_item("lrp", "web", 0, fields.pop("memory_mb", 128), **fields).work


def explain(
    cells: Sequence[CellStatus],
    work: Work,
    rules: PlacementRules,
    strategy: str = "",
    instances_by_cell: Mapping[str, int] | None = None,
) -> PlacementView:
    seen = InstancesByCell(instances_by_cell or {}, {})
    return view_of([each.cell for each in cells], loads_of(cells), work, rules, strategy, seen)


def loads_of(cells: Sequence[CellStatus]) -> dict[str, CellLoad]:
    return {
        each.cell.cell_id: CellLoad(
            each.used.memory_mb, each.used.disk_mb, each.used.containers, tasks=each.tasks
        )
        for each in cells
    }


class Case:
    """A random cluster and a random workload."""

    def __init__(self, seed: int) -> None:
        self._rng = random.Random(seed)
        self.cells = [self._cell(number) for number in range(self._rng.randint(0, 12))]
        self._rng.shuffle(self.cells)
        self.work = a_work(
            memory_mb=self._rng.choice([0, 64, 512, 2000]),
            disk_mb=self._rng.choice([0, 100, 9_999]),
            containers=self._rng.choice([1, 1, 4]),
            placement_tags=self._tags(),
            cell_id=self._rng.choice(["", "", "", "cell-3", "cell-99"]),
        )

    def _cell(self, number: int) -> CellStatus:
        pick = self._rng.choice
        cell = a_cell(
            f"cell-{number}",
            pick("abc"),
            memory_mb=pick([256, 1024, 2048]),
            rootfs_providers=pick([["preloaded:busybox"], ["preloaded:busybox"], ["dir"]]),
            placement_tags=self._tags(),
            optional_placement_tags=self._tags(),
            unhealthy_reason=pick(["", "", "", "no runc"]),
            cordoned=pick([False, False, False, True]),
            drain=pick([None, None, None, Drain()]),
        )
        cell.state = pick([Cell.PRESENT, Cell.PRESENT, Cell.PRESENT, Cell.MISSING])
        return a_status(cell, pick([0, 128, 500]), pick([0, 50, 9_000]), pick([0, 3, 9]))

    def _tags(self) -> frozenset[str]:
        return frozenset(self._rng.sample(TAGS, self._rng.choice([0, 0, 0, 1, 2])))


def is_short(name: str) -> Callable[[CellStatus, Work], bool]:
    def short(s: CellStatus, w: Work) -> bool:
        return getattr(s.cell.capacity, name) - getattr(s.used, name) < getattr(w, name)

    return short


def tags_differ(s: CellStatus, w: Work) -> bool:
    required, allowed = set(s.cell.placement_tags), set(s.cell.optional_placement_tags)
    return bool(required - w.placement_tags or w.placement_tags - required - allowed)


#: A naive version of each filter for a single cell, in evaluation order.
REFUSES: Mapping[str, Callable[[CellStatus, Work], bool]] = {
    "cell": lambda s, w: w.cell_id not in ("", s.cell.cell_id),
    "health": lambda s, w: s.cell.unhealthy_reason != "",
    "cordon": lambda s, w: s.cell.cordoned or s.cell.HasField("drain"),
    "rootfs": lambda s, w: w.rootfs_provider not in s.cell.rootfs_providers,
    "placement-tags": tags_differ,
    "memory": is_short("memory_mb"),
    "disk": is_short("disk_mb"),
    "containers": is_short("containers"),
}


def refused_by(status: CellStatus, work: Work) -> list[str]:
    """Return all filters that reject the cell. No filter is applied to a missing cell."""
    if status.cell.state != Cell.PRESENT:
        return [PRESENCE]
    return [name for name, refuses in REFUSES.items() if refuses(status, work)]


@pytest.mark.parametrize("block", range(10))
def test_filter_counts_match_a_naive_count(block: int) -> None:
    seen = set()
    for seed in range(block * CLUSTERS // 10, (block + 1) * CLUSTERS // 10):
        case = Case(seed)
        view = explain(case.cells, case.work, RULES)
        check_against_plain_count(view, case)
        seen |= {count.name for count in view.filters if count.alone}
    assert len(seen) >= 5  # the cases differ


def check_against_plain_count(view: PlacementView, case: Case) -> None:
    plain = {each.cell.cell_id: refused_by(each, case.work) for each in case.cells}
    assert {each.cell_id: list(each.refused_by) for each in view.cells} == plain
    assert [each.cell_id for each in view.cells] == sorted(plain)
    for count in view.filters:
        named = [names for names in plain.values() if count.name in names]
        assert count.refused == len(named)
        assert count.first == sum(names[0] == count.name for names in named)
        assert count.alone == sum(names == [count.name] for names in named)
        assert bool(count.text) == bool(named)
    assert len(view.possible) == sum(not names for names in plain.values())
    assert sum(count.first for count in view.filters) + len(view.possible) == len(case.cells)
    if missed := [names for names in plain.values() if names]:
        assert len(view.nearest_miss.reasons) == min(map(len, missed))


@pytest.mark.integration
def test_explained_cell_choice_and_error_match_the_real_auction() -> None:
    chosen, refused = 0, 0
    for seed in range(200):
        case = Case(seed)
        present = sorted(
            (each for each in case.cells if each.cell.state == Cell.PRESENT),
            key=lambda each: each.cell.cell_id,
        )
        loads = {
            each.cell.cell_id: CellLoad(
                each.used.memory_mb, each.used.disk_mb, each.used.containers
            )
            for each in present
        }
        table = a_table([each.cell for each in present], loads)
        work_item = a_work_item("lrp", "web", 0, 0)
        plan = run_auction([type(work_item)(case.work, "web-0", 1)], table, RULES)
        view = explain(case.cells, case.work, RULES)
        if plan.placements:
            chosen += 1
            assert view.choice == plan.placements[0].cell_id == view.possible[0].cell_id
            assert view.refusal == ""
        else:
            refused += 1
            assert (view.choice, view.refusal) == ("", plan.rejections[0].text)
            for count in view.filters:
                expected = f"{count.first} {count.text}"
                assert count.name == PRESENCE or not count.first or expected in view.refusal
    assert chosen > 20
    assert refused > 20


class TestNearestMiss:
    def test_closest_ineligible_cell_is_the_one_that_fails_the_fewest_filters(self) -> None:
        cells = [
            a_status(a_cell("a", memory_mb=1000, cordoned=True)),
            a_status(a_cell("b", memory_mb=100)),
        ]
        miss = explain(cells, a_work(memory_mb=1024), RULES).nearest_miss
        assert (miss.cell_id, miss.reasons) == ("b", ("lacks 924 MB of memory",))

    def test_tie_for_the_closest_ineligible_cell_goes_to_the_smallest_shortage(self) -> None:
        cells = [a_status(a_cell(name), memory_mb=used) for name, used in [("a", 600), ("b", 550)]]
        miss = explain(cells, a_work(memory_mb=512), RULES).nearest_miss
        assert (miss.cell_id, miss.reasons) == ("b", ("lacks 38 MB of memory",))

    def test_no_closest_ineligible_cell_is_reported_if_all_cells_are_eligible(self) -> None:
        assert explain([a_status(a_cell("a"))], a_work(), RULES).nearest_miss is None


def test_verdict_lists_all_reasons_for_a_cell() -> None:
    cell = a_cell(
        "c",
        memory_mb=100,
        placement_tags=["gold"],
        rootfs_providers=["dir"],
        unhealthy_reason="no runc",
        drain=Drain(),
    )
    work = a_work(memory_mb=128, cell_id="d", disk_mb=10_001, containers=12)
    (verdict,) = explain([a_status(cell)], work, RULES).cells
    assert verdict.reasons == (
        "is not the requested cell d",
        "is unhealthy: no runc",
        "is draining",
        "has no rootfs preloaded:busybox",
        "accepts only workloads tagged gold",
        "lacks 28 MB of memory",
        "lacks 1 MB of disk",
        "lacks 2 containers",
    )
    assert verdict.score is None


def test_eligible_cells_are_sorted_by_score() -> None:
    cells = [a_status(a_cell("a"), memory_mb=512), a_status(a_cell("b"))]
    view = explain(cells, a_work(), RULES, instances_by_cell={"b": 1})
    assert [each.cell_id for each in view.possible] == ["a", "b"]
    assert view.possible[1].score - view.possible[0].score > 900
    assert view.choice == "a"


class Odd:
    """A third-party filter that implements only the required methods."""

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        return cells.index_in_zone % 2 == 0

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        return "odd"


def test_filter_without_explain_one_is_still_explained() -> None:
    rules = PlacementRules({"spread": Spread()}, BUILTIN | {"even": Odd()}, "spread")
    cells = [a_status(a_cell("a")), a_status(a_cell("b"))]
    view = explain(cells, a_work(), rules)
    assert [each.reasons for each in view.cells] == [(), ("odd",)]
    assert (view.filters[-1].name, view.filters[-1].alone) == ("even", 1)


class Broken:
    def admits(self, cells: CellColumns, work: Work) -> Mask:
        raise KeyError("gpu")

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        raise KeyError("gpu")

    def score(self, cells: CellColumns, work: Work) -> Floats:
        raise KeyError("gpu")


def test_a_plugin_that_fails_is_part_of_the_explanation() -> None:
    cells = [a_status(a_cell("a"))]
    view = explain(
        cells, a_work(), PlacementRules({"spread": Spread()}, {"broken": Broken()}, "spread")
    )
    assert view.cells[0].reasons == ("failed: KeyError('gpu')",)
    assert (view.choice, view.filters[0].alone) == ("", 1)
    view = explain(cells, a_work(), PlacementRules({"bad": Broken()}, BUILTIN, "bad"))
    assert view.refusal == "strategy \"bad\" failed: KeyError('gpu')"
    assert [each.score for each in view.possible] == [None]


def test_unknown_strategy_is_reported() -> None:
    view = explain([a_status(a_cell("a"))], a_work(), RULES, "magic")
    assert view.refusal == 'unknown placement strategy "magic" (available on the brain: spread)'
    assert view.possible[0].score is None


def test_cluster_without_cells_is_reported() -> None:
    view = explain([], a_work(), RULES)
    assert (view.cells, view.refusal) == ((), "no cells are available")
