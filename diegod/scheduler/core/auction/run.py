"""`run_auction`: assigns workloads to cells, and explains why some cannot be placed.

For each workload in the batch, the auction filters the cells, scores them, and reserves capacity on
the cell with the lowest score. The general path evaluates all cells for every workload. If the
strategy allows it, the fast path (`rankings`) compares only the best cell of each zone, with the
same result. The scores come from `strategies`.
"""

from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

import numpy as np

from diegod.contracts.strategy import (
    CellColumns,
    Mask,
    PlacementFilter,
    PlacementStrategy,
    Work,
)
from diegod.models.hints.invisible_characters import in_one_line
from diegod.scheduler.core.auction.cell_table import CellTable
from diegod.scheduler.core.auction.eligibility import eligible_cells
from diegod.scheduler.core.auction.filters import (
    BUILTIN,
    CELL_ONLY_FILTERS,
    CapacityFilter,
    FixedFilter,
    HostPortsFilter,
    matching_cells,
)
from diegod.scheduler.core.auction.placement_plan import (
    Placement,
    PlacementPlan,
    PlacementRejection,
    Placements,
    PluginFault,
)
from diegod.scheduler.core.auction.rankings import (
    Rankings,
    RankingStrategy,
    can_rank,
    needs_general_path,
    ranking_key_function,
)
from diegod.scheduler.core.auction.work_item import PendingWork
from diegod.scheduler.core.steps import Steps
from diegod.v1.definition_pb2 import DomainQuota
from diegod.v1.record_pb2 import PlacementObstacle

#: The maximum number of equivalent workloads in one forecast.
_AT_ONCE = 5_000
_ERROR_CHARS_MAX = 300


@dataclass(frozen=True)
class PlacementRules:
    """The configuration of an auction. Filters are applied in order."""

    strategies: Mapping[str, PlacementStrategy]
    filters: Mapping[str, PlacementFilter]
    default_strategy: str
    starting_max: int = 0  # the limit on starting containers in the cluster; 0: no limit
    quota: DomainQuota = field(default_factory=DomainQuota)  # the default for domains

    @cached_property
    def fixed(self) -> Mapping[str, FixedFilter]:
        """The filters whose results can be cached.

        This mapping is computed once, because `isinstance` is slow for a protocol.
        """
        return {n: each for n, each in self.filters.items() if isinstance(each, FixedFilter)}

    @cached_property
    def ranking(self) -> Mapping[str, RankingStrategy]:
        """The strategies for which the auction can cache rankings of the cells (`rankings`)."""
        if not can_rank(self.filters):
            return {}
        return {n: each for n, each in self.strategies.items() if isinstance(each, RankingStrategy)}


def run_auction(
    batch: Sequence[PendingWork], cells: CellTable, rules: PlacementRules
) -> PlacementPlan:
    """Place the batch's workloads in order, and reserve their resources in `cells`."""
    auction = Auction(cells, rules)
    placements = Placements(cells.cell_index, rules.default_strategy)
    rejections: list[PlacementRejection] = []
    at = 0
    for works in _runs(batch, cells, rules):
        begin = at
        while at < begin + len(works):
            alike = works[at - begin :]
            rows, possible = auction.place_many(batch[at], alike) if len(alike) > 1 else ((), ())
            placements.extend(batch[at : at + len(rows)], rows, possible)
            at += len(rows)
            if not rows:
                result = auction.place(batch[at])
                if isinstance(result, Placement):
                    placements.append(result)
                else:
                    rejections.append(result)
                at += 1
    return PlacementPlan(placements, tuple(rejections))


def _runs(
    batch: Sequence[PendingWork], cells: CellTable, rules: PlacementRules
) -> Iterator[list[Work]]:
    """Split the batch into groups of consecutive workloads that have the same requirements."""
    if not rules.ranking:
        yield from ([each.work] for each in batch)
        return
    key_of = ranking_key_function(rules.filters, cells.cell_index.bounded_extras)
    run: list[Work] = []
    key: Hashable = None
    strategy = waits_for = ""
    for each in batch:
        work = each.work
        work_key = key_of(work)
        is_alike = work_key == key and each.strategy == strategy and each.waits_for == waits_for
        if not is_alike or len(run) == _AT_ONCE:
            yield run
            run, key, strategy, waits_for = [], work_key, each.strategy, each.waits_for
        run.append(work)
    yield run


def run_auction_in_steps(
    batch: Sequence[PendingWork], cells: CellTable, rules: PlacementRules
) -> Steps[PlacementPlan]:
    """Like `run_auction`, but interruptible: yield before placing each workload."""
    auction = Auction(cells, rules)
    placements, rejections = [], []
    for work_item in batch:
        yield
        result = auction.place(work_item)
        if isinstance(result, Placement):
            placements.append(result)
        else:
            rejections.append(result)
    return PlacementPlan(tuple(placements), tuple(rejections))


@dataclass
class Auction:
    """Places workloads on the given cells, one after another."""

    cells: CellTable
    rules: PlacementRules
    _cached_masks: dict[tuple[str, Hashable], Mask] = field(default_factory=dict)
    _current_plugin: str = ""  # the filter or strategy being called, which is named if it raises
    #: By strategy name. None if the strategy must evaluate all cells each time.
    _rankings: dict[str, Rankings | None] = field(default_factory=dict)

    def place_many(
        self, first: PendingWork, works: Sequence[Work]
    ) -> tuple[Sequence[int], Sequence[int]]:
        """Place as many of `works` as possible without scoring all cells for each workload.

        All of `works` must be equivalent to `first`. Return two sequences with an entry for each
        placed workload: the table row of its cell, and the number of cells that were eligible for
        it.
        """
        if first.waits_for or self.rules.starting_max or needs_general_path(first.work):
            return (), ()
        first_uses = self.cells.first_uses
        if first.work.volumes and first_uses is not None and first_uses.has_first_use(first.work):
            return (), ()
        if first.work.grants and first_uses is not None and first_uses.has_unused_path(first.work):
            return (), ()
        rankings = self._rankings_of(first.strategy or self.rules.default_strategy)
        return ((), ()) if rankings is None else rankings.place_many(works)

    def place(self, work_item: PendingWork) -> Placement | PlacementRejection:
        work, first_uses = work_item.work, self.cells.first_uses
        if not (work.volumes or work.grants) or first_uses is None or work_item.waits_for:
            return self._place_as_given(work_item)
        if (only := first_uses.restriction(work, eligible_cells)) is None:
            return self._place_as_given(work_item)
        result = self._place_as_given(replace(work_item, work=only.apply(work)))
        if isinstance(result, Placement):
            return result._replace(work_item=work_item)
        return replace(result, work_item=work_item, text=f"{result.text}; {only.reason}")

    def _place_as_given(self, work_item: PendingWork) -> Placement | PlacementRejection:
        if work_item.waits_for:
            return PlacementRejection(
                work_item, work_item.waits_for, PlacementObstacle.WAITS_FOR_DEPENDENCY
            )
        if not self.cells.cells:
            return PlacementRejection(
                work_item, "no cells are available", PlacementObstacle.NO_SUITABLE_CELL
            )
        name = work_item.strategy or self.rules.default_strategy
        if (strategy := self.rules.strategies.get(name)) is None:
            known = ", ".join(self.rules.strategies) or "none"
            text = f'unknown placement strategy "{name}" (available on the brain: {known})'
            return PlacementRejection(work_item, text, PlacementObstacle.NO_STRATEGY)
        if 0 < self.rules.starting_max <= self.cells.starting_count:
            text = (
                f"too many containers are starting: {self.cells.starting_count} "
                "(see [brain] starting_max)"
            )
            return PlacementRejection(work_item, text, PlacementObstacle.NO_ROOM)
        rankings = None if needs_general_path(work_item.work) else self._rankings_of(name)
        if rankings is not None and (choice := rankings.place(work_item.work)):
            row, possible = choice
            return self._placement(work_item, row, name, possible)
        columns = self.cells.columns(work_item.work)
        try:
            return self._place(work_item, columns, name, strategy)
        except Exception as error:  # a failing plugin must affect only this workload
            text = f"{self._current_plugin} failed: {format_error(error)}"
            fault = PluginFault(self._current_plugin, error)
            return PlacementRejection(work_item, text, PlacementObstacle.NO_STRATEGY, fault)

    def _place(
        self, work_item: PendingWork, columns: CellColumns, name: str, strategy: PlacementStrategy
    ) -> Placement | PlacementRejection:
        admitted, refused_by = self._apply_filters(work_item, columns)
        if not admitted.any():
            text = self._explanation(work_item, columns, refused_by)
            return PlacementRejection(work_item, text, self._obstacle(refused_by))
        self._current_plugin = f'strategy "{name}"'
        scores = strategy.score(columns, work_item.work)
        if scores.shape != admitted.shape or not np.isfinite(scores).all():
            text = f'strategy "{name}" did not return a finite score for every cell'
            return PlacementRejection(work_item, text, PlacementObstacle.NO_STRATEGY)
        wanted = _preferred(columns, work_item.work, admitted)
        row = int(np.argmin(np.where(wanted, scores, np.inf)))
        self.cells.book(row, work_item.work)
        possible = int(np.count_nonzero(admitted))
        return self._placement(work_item, row, name, possible)

    def _placement(self, work_item: PendingWork, row: int, name: str, possible: int) -> Placement:
        cell_index = self.cells.cell_index
        return Placement(
            work_item, cell_index.cell_ids[row], cell_index.incarnations[row], name, possible
        )

    def _rankings_of(self, name: str) -> Rankings | None:
        if name not in self._rankings:
            self._rankings[name] = None
            if self.cells.cells and (strategy := self.rules.ranking.get(name)):
                filters = self.rules.filters
                self._rankings[name] = Rankings(self.cells, strategy, filters, self._admitted)
        return self._rankings[name]

    def _admitted(self, columns: CellColumns, work: Work) -> Mask:
        """Return the mask of the cells that pass all filters. No cell passes if a filter raises."""
        admitted = np.ones(len(columns), dtype=np.bool_)
        try:
            for name, each in self.rules.filters.items():
                admitted &= self._filter_mask(name, each, work, columns)
        except Exception:  # with no cell left, the general path runs and names the plugin
            admitted[:] = False
        return admitted

    def _apply_filters(
        self, work_item: PendingWork, columns: CellColumns
    ) -> tuple[Mask, dict[str, Mask]]:
        """Return the mask of the cells that pass all filters, and the cells each filter rejected.

        A rejected cell appears only in the mask of the first filter that rejected it.
        """
        admitted = np.ones(len(columns), dtype=np.bool_)
        refused_by: dict[str, Mask] = {}
        for name, placement_filter in self.rules.filters.items():
            self._current_plugin = f'filter "{name}"'
            answer = self._filter_mask(name, placement_filter, work_item.work, columns)
            refused_by[name] = admitted & ~answer
            admitted = admitted & answer
        return admitted, refused_by

    def _obstacle(self, refused_by: Mapping[str, Mask]) -> PlacementObstacle.ValueType:
        """Return NO_ROOM if any cell was rejected only for capacity or ports, else
        NO_SUITABLE_CELL.
        """
        capacity_types = CapacityFilter | HostPortsFilter
        capacity_filters = [
            n for n, each in self.rules.filters.items() if isinstance(each, capacity_types)
        ]
        if any(refused_by[name].any() for name in capacity_filters):
            return PlacementObstacle.NO_ROOM
        return PlacementObstacle.NO_SUITABLE_CELL

    def _filter_mask(
        self,
        name: str,
        placement_filter: PlacementFilter,
        work: Work,
        columns: CellColumns,
    ) -> Mask:
        if (fixed := self.rules.fixed.get(name)) is None:
            return placement_filter.admits(columns, work)
        key = (name, fixed.fixed_for(work))
        if (cached := self._cached_masks.get(key)) is None:
            cell_index = (
                self.cells.cell_index
                if name in CELL_ONLY_FILTERS and BUILTIN[name] is fixed
                else None
            )
            cached = cell_index.answer(key) if cell_index is not None else None
            if cached is None:
                cached = placement_filter.admits(columns, work)
                if cell_index is not None:
                    cell_index.cache_mask(key, cached)
            self._cached_masks[key] = cached
        return cached

    def _explanation(
        self, work_item: PendingWork, columns: CellColumns, refused_by: Mapping[str, Mask]
    ) -> str:
        count = len(self.cells.cells)
        parts = [
            f"{np.count_nonzero(refused)} {self._filter_text(name, work_item, columns, refused)}"
            for name, refused in refused_by.items()
            if refused.any()
        ]
        return f"0/{count} cells available: {', '.join(parts)}"

    def _filter_text(
        self, name: str, work_item: PendingWork, columns: CellColumns, refused: Mask
    ) -> str:
        self._current_plugin = f'filter "{name}"'
        return self.rules.filters[name].explain(columns, work_item.work, refused)


def format_error(error: Exception) -> str:
    """Format a plugin's exception as one line of limited length, for use in a placement error."""
    try:
        return in_one_line(repr(error), _ERROR_CHARS_MAX)
    except Exception:  # `__repr__` is plugin code too
        return type(error).__name__


def _preferred(columns: CellColumns, work: Work, admitted: Mask) -> Mask:
    """Return the cells in `admitted` that best match the workload's weighted preferences."""
    if not work.preferences:
        return admitted
    fulfilled = np.zeros(len(columns), dtype=np.int64)
    for text, weight in work.preferences:
        fulfilled += matching_cells(columns, text) * weight
    preferred: Mask = admitted & (fulfilled == fulfilled[admitted].max(initial=0))
    return preferred
