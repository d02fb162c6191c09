"""Faulty placement plugins: which workloads they block, and which they do not."""

import time
from collections.abc import Callable
from typing import Any

import numpy as np
import pytest

from diegod.contracts.strategy import CellColumns, PlacementFilter, Work
from diegod.plugins import FilterPlugin, Plugins, StrategyPlugin, load_plugins
from diegod.plugins.registry import PluginEntry, PluginSource, PluginState, registry
from diegod.scheduler import builtin, placement_plugins
from diegod.scheduler.core.auction.placement_plan import PlacementPlan
from diegod.scheduler.core.auction.run import PlacementRules, run_auction
from diegod.scheduler.core.explain.cell_verdicts import view
from diegod.scheduler.core.snapshot import InstancesByCell
from diegod.scheduler.placement_plugins import load_filters, load_strategies
from diegod.scheduler.strategies.spread import Spread
from diegod.world import SystemClock
from tests.unit.scheduler.core.auction_inputs import a_cell, a_table, task

Answer = Callable[[CellColumns, Work], Any]


class SteppedClock(SystemClock):
    at = 0.0

    def monotonic(self) -> float:
        return self.at


def with_plugin(record: FilterPlugin | StrategyPlugin) -> Plugins:
    """Return a registry with the built-in plugins and this third-party one."""
    kind = "filter" if isinstance(record, FilterPlugin) else "strategy"
    third_party = PluginEntry(
        kind, record.name, PluginSource("acme", "1", ""), PluginState.READY, "", record
    )
    return registry([*load_plugins([builtin], load_entry_points=False).entries, third_party])


class Filter:
    def __init__(self, admits: Answer, explain: object = "it is Sunday") -> None:
        self._admits, self._explain = admits, explain

    def admits(self, cells: CellColumns, work: Work) -> Any:
        return self._admits(cells, work)

    def explain(self, cells: CellColumns, work: Work, refused: object) -> Any:
        return self._explain


def auction(filters: dict[str, PlacementFilter]) -> PlacementPlan:
    rules = PlacementRules({"spread": Spread()}, filters, "spread")
    batch = [task("small"), task("large", memory_mb=512)]
    return run_auction(batch, a_table([a_cell("c1"), a_cell("c2")]), rules)


def filtered(factory: Callable[[], object], **fields: Any) -> PlacementPlan:
    record = FilterPlugin("odd", 1, factory, **fields)  # type: ignore[arg-type]
    return auction(load_filters(with_plugin(record), SteppedClock()))


def raising(cells: CellColumns, work: Work) -> Any:
    raise KeyError("gpu")


def ending(cells: CellColumns, work: Work) -> Any:
    raise SystemExit(3)


def broken_factory() -> object:
    raise ValueError("no licence")


@pytest.mark.parametrize(
    ("factory", "text"),
    [
        (lambda: Filter(raising), "KeyError('gpu')"),
        (lambda: Filter(ending), "the plugin raised SystemExit(3)"),
        (lambda: Filter(lambda cells, work: None), "object of shape (), expected one boolean"),
        (
            lambda: Filter(lambda cells, work: [1, 1]),
            "of shape (2,), expected one boolean",
        ),
        (lambda: Filter(lambda cells, work: np.ones(3, np.bool_)), "bool of shape (3,), expected"),
        (object, "object has no admits()"),
        (broken_factory, "ValueError('no licence')"),
    ],
)
def test_broken_filter_rejects_workloads_with_a_reason(
    factory: Callable[[], object], text: str
) -> None:
    plan = filtered(factory)
    assert not plan.placements
    for refusal in plan.rejections:
        assert refusal.text.startswith('filter "odd" failed: ')
        assert text in refusal.text
        refusal.decision()  # the text can be encoded in a command


def test_filter_error_blocks_only_the_affected_workload() -> None:
    def admits(cells: CellColumns, work: Work) -> Any:
        return [True] * len(cells) if work.memory_mb < 512 else 1 / 0

    plan = filtered(lambda: Filter(admits))
    assert [each.work_item.title for each in plan.placements] == ["small"]
    assert [each.work_item.title for each in plan.rejections] == ["large"]


def test_failing_advisory_filter_is_skipped() -> None:
    assert len(filtered(lambda: Filter(raising), is_advice=True).placements) == 2
    refusing = lambda: Filter(lambda cells, work: [False] * len(cells))  # noqa: E731
    assert not filtered(refusing, is_advice=True).placements


def test_ignored_filters_disables_plugins_but_not_builtin_filters() -> None:
    plugins = with_plugin(FilterPlugin("odd", 1, lambda: Filter(raising)))
    filters = load_filters(plugins, SteppedClock(), ignored=["odd", "memory"])
    assert "odd" not in filters
    assert "memory" in filters
    assert len(auction(filters).placements) == 2


@pytest.mark.parametrize("reason", [None, "", 7, "two\nlines \ud800", "long " * 500])
def test_rejection_applies_even_if_explain_returns_unusable_text(reason: object) -> None:
    plan = filtered(lambda: Filter(lambda cells, work: [False] * len(cells), reason))
    assert [each.work_item.title for each in plan.rejections] == ["small", "large"]
    for refusal in plan.rejections:
        refusal.text.encode()
        assert "\n" not in refusal.text
        assert len(refusal.text) < 250
        refusal.decision()


@pytest.fixture
def short_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(placement_plugins, "PLUGIN_TIMEOUT_S", 0.1)


@pytest.mark.usefixtures("short_timeout")
def test_hung_filter_times_out_once_and_is_retried_after_a_pause() -> None:
    hangs = [True]

    def admits(cells: CellColumns, work: Work) -> Any:
        while hangs:
            pass
        return [True] * len(cells)

    clock = SteppedClock()
    record = FilterPlugin("odd", 1, lambda: Filter(admits))
    filters = load_filters(with_plugin(record), clock)
    began = time.monotonic()
    for _ in range(20):
        plan = auction(filters)
    assert time.monotonic() - began < 1
    assert "did not return within" in plan.rejections[0].text
    hangs.clear()
    clock.at += placement_plugins.PAUSE_S + 1
    assert len(auction(filters).placements) == 2


def test_explain_reports_the_filters_exception() -> None:
    record = FilterPlugin("odd", 1, lambda: Filter(raising))
    rules = PlacementRules(
        {"spread": Spread()}, load_filters(with_plugin(record), SteppedClock()), "spread"
    )
    seen = view([a_cell("c1")], {}, task("t").work, rules, "", InstancesByCell({}, {}))
    assert "KeyError('gpu')" in seen.refusal
    assert "KeyError('gpu')" in seen.cells[0].reasons[0]


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        (lambda cells, work: ["a", "b"], "could not convert"),
        (lambda cells, work: [1.0], "a finite score for every cell"),
        (lambda cells, work: [1.0, float("inf")], "a finite score for every cell"),
        (raising, "KeyError('gpu')"),
    ],
)
def test_broken_strategy_blocks_only_its_own_workloads(answer: Answer, text: str) -> None:
    class Odd:
        def score(self, cells: CellColumns, work: Work) -> Any:
            return answer(cells, work)

    strategies = load_strategies(with_plugin(StrategyPlugin("odd", 1, Odd)), SteppedClock())
    filters = load_filters(with_plugin(StrategyPlugin("odd", 1, Odd)), SteppedClock())
    rules = PlacementRules(strategies, filters, "spread")
    batch = [task("a", strategy="odd"), task("b")]
    plan = run_auction(batch, a_table([a_cell("c1"), a_cell("c2")]), rules)
    assert [each.work_item.title for each in plan.placements] == ["b"]
    assert text in plan.rejections[0].text
