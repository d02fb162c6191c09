"""The auction's fast path, for strategies that score each cell independently.

Equivalent workloads share one ranking of the cells, with one heap per zone. A placement changes the
score of only one cell. So the next placement compares only the best cell of each candidate zone,
however many cells there are. The placements are identical to those of the general path in `run`,
which scores all cells for every workload and also explains rejections. The scores come from
`strategies`.
"""

from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import replace
from heapq import heapify, heappop, heappush, heapreplace
from operator import attrgetter
from typing import Protocol, TypeAlias, runtime_checkable

import numpy as np

from diegod.contracts.strategy import CellColumns, Floats, Ints, Mask, PlacementFilter, Work
from diegod.scheduler.core.auction.cell_table import CellRows, CellTable, Siblings
from diegod.scheduler.core.auction.filters import (
    BUILTIN,
    CapacityFilter,
    CrowdingFilter,
    FixedFilter,
    HostPortsFilter,
)
from diegod.scheduler.core.auction.next_cells import place_many
from diegod.scheduler.core.indexes.keys import TASK

#: A cell's score, its row, and its number of bookings when the score was computed.
_Entry: TypeAlias = tuple[float, int, int]
#: Forecasting pays off from `_MANY` workloads, plus one for every `_CELLS_PER_WORKLOAD` cells.
_MANY, _CELLS_PER_WORKLOAD = 40, 25
#: All cells are ranked again once new bookings exceed both this and a quarter of the cells.
_RERANK_AFTER = 200
#: A process that has to skip more than this many cells for one placement gets its own ranking.
_PASSED_OVER_MAX = 30


@runtime_checkable
class RankingStrategy(Protocol):
    """A strategy whose `score` is the sum of three terms, so that the auction can rank the cells.

    The terms are the cell's own score (`scorer`), a penalty for instances of the same LRP on the
    cell, and a penalty for such instances in the cell's zone. The zone's penalty outweighs the
    other two terms.
    """

    #: Whether a booking can only make a cell's score worse.
    only_grows: bool

    def score(self, cells: CellColumns, work: Work) -> Floats: ...

    def scorer(self, rows: CellRows, work: Work) -> Callable[[int], float]:
        """Return a function that computes the current score of the cell at a given table row.

        That score excludes the penalties for instances of the same LRP.
        """

    def sibling_weight(self, same_process: int, outdated: int) -> float:
        """Return the score penalty for a cell's current and outdated instances of the same LRP.

        The penalty must be 0 without such instances, and must not decrease as their numbers grow.
        """


class _Ranking:
    """The eligible cells for a group of equivalent workloads, in one heap per zone, by score.

    A heap entry may be out of date until it reaches the top of its heap.
    """

    def __init__(
        self, cells: CellTable, work: Work, score: Callable[[int], float], only_grows: bool
    ) -> None:
        self.work = work
        self.score = score
        self.only_grows = only_grows
        self.is_open = bytearray()  # by row: the cell is eligible and has capacity
        self.possible = 0
        self.heaps: list[list[_Entry]] = []
        self.seen = 0  # the number of bookings processed
        self.seen_full = 0  # the number of `filling_bookings` processed
        self.pushed = 0  # since the last full ranking
        self.siblings: Siblings | None = None  # set if the scores include their weight
        self._cells = cells
        self._needs = work.memory_mb, work.disk_mb, work.containers

    def fits(self, row: int) -> bool:
        cells, rows = self._cells, self._cells.rows
        memory_mb, disk_mb, containers = self._needs
        return (
            rows.memory_mb_free[row] >= memory_mb
            and rows.disk_mb_free[row] >= disk_mb
            and rows.containers_free[row] >= containers
            and (not cells.cell_index.bounded_extras or cells.extras.fits(row, self.work))
        )

    def close(self, row: int) -> None:
        self.is_open[row] = 0
        self.possible -= 1

    def push(self, row: int) -> None:
        heap = self.heaps[self._cells.zone_of[row]]
        heappush(heap, (self.score(row), row, self._cells.booked[row]))
        self.pushed += 1

    def top(self, heap: list[_Entry]) -> _Entry | None:
        """Update or drop stale entries at the top of the heap, and return the best entry."""
        booked = self._cells.booked
        while heap:
            top = heap[0]
            row = top[1]
            if top[2] == booked[row]:
                return top
            if self.only_grows and self.is_open[row]:
                heapreplace(heap, (self.score(row), row, booked[row]))
            else:  # the cell is full, or the heap has a newer entry for it
                heappop(heap)
        return None


class Rankings:
    """Places workloads with one strategy during one auction, from cached rankings of the cells."""

    def __init__(
        self,
        cells: CellTable,
        strategy: RankingStrategy,
        filters: Mapping[str, PlacementFilter],
        admitted: Callable[[CellColumns, Work], Mask],
    ) -> None:
        self._cells = cells
        self._strategy = strategy
        self._admitted = admitted
        self._key_of = ranking_key_function(filters, cells.cell_index.bounded_extras)
        #: None marks a kind of workload that was seen only once, and is not worth ranking yet.
        self._rankings: dict[Hashable, _Ranking | None] = {}
        self._crowded: set[str] = set()  # processes that have rankings of their own
        self._weighs_siblings = strategy.sibling_weight(1, 0) > 0

    def place_many(self, works: Sequence[Work]) -> tuple[list[int], list[int]]:
        """Place as many as possible of these equivalent workloads, in order.

        Return two lists with an entry for each placed workload: the table row of its cell, and the
        number of cells that were eligible for it.
        """
        many = _MANY + len(self._cells.cells) // _CELLS_PER_WORKLOAD
        if len(works) >= many and self._strategy.only_grows:
            work, cells = works[0], self._cells
            columns = cells.columns(without_siblings(work))
            admitted = self._admitted(columns, work)
            rows, possible = place_many(works, cells, columns, admitted, self._strategy.score)
            if rows:
                return rows, possible
        rows, possible = [], []
        common = self._ranking(works[0], is_one_of_many=True)
        for work in works[:many]:
            ranking = self._ranking(work) if work.guid in self._crowded else common
            choice = None if ranking is None else self._place_by(ranking, work)
            if choice is None:
                break
            rows.append(choice[0])
            possible.append(choice[1])
        return rows, possible

    def place(self, work: Work) -> tuple[int, int] | None:
        """Place the workload on the cell that scoring all cells would choose.

        Return the cell's table row and the number of eligible cells. Return None if the caller must
        score all cells instead.
        """
        ranking = self._ranking(work)
        return None if ranking is None else self._place_by(ranking, work)

    def _place_by(self, ranking: _Ranking, work: Work) -> tuple[int, int] | None:
        cells = self._cells
        if ranking.seen != len(cells.bookings):
            self._catch_up(ranking)
        if work.kind == TASK:
            best = min((top for top in map(ranking.top, ranking.heaps) if top), default=None)
        else:
            siblings = cells.siblings(work.guid)
            best = self._best(ranking, siblings, min(siblings.in_zone), work.guid)
        if best is None:
            return None
        row, possible = best[1], ranking.possible
        cells.book(row, work)
        heap = ranking.heaps[cells.zone_of[row]]
        if heap[0] is best:  # otherwise `top` finds the stale entry later
            ranking.seen += 1
            if ranking.fits(row):
                heapreplace(heap, (ranking.score(row), row, cells.booked[row]))
            else:
                heappop(heap)
                ranking.close(row)
        return row, possible

    def _ranking(self, work: Work, *, is_one_of_many: bool = False) -> _Ranking | None:
        """Return the ranking of the cells for this workload, and build it if necessary.

        Return None for the first of a group of equivalent workloads, unless `is_one_of_many` is
        set, because a ranking for a single workload costs more than it saves.
        """
        key = self._key_of(work)
        if work.guid in self._crowded:
            key = (work.guid, key)
        ranking = self._rankings.get(key)
        if ranking is None:
            if key not in self._rankings and not is_one_of_many:
                self._rankings[key] = None
                return None
            ranking = self._rankings[key] = self._make(work)
        return ranking

    def _best(self, ranking: _Ranking, siblings: Siblings, fewest: int, guid: str) -> _Entry | None:
        """Return the best cell's heap entry among the zones with `fewest` instances of the LRP.

        If those zones have no eligible cell, try the zones with the next higher number of
        instances.
        """
        booked, on_cell, outdated = self._cells.booked, siblings.on_cell, siblings.outdated
        best: _Entry | None = None
        for heap, count in zip(ranking.heaps, siblings.in_zone, strict=True):
            if count != fewest or not heap:
                continue
            top: _Entry | None = heap[0]
            row = heap[0][1]
            if booked[row] != heap[0][2] or row in on_cell or row in outdated:
                top = self._top_with_siblings(ranking, heap, siblings, guid)
            if top is not None and (best is None or top < best):
                best = top
        if best is None:
            more = [count for count in siblings.in_zone if count > fewest]
            return self._best(ranking, siblings, min(more), guid) if more else None
        return best

    def _top_with_siblings(
        self, ranking: _Ranking, heap: list[_Entry], siblings: Siblings, guid: str
    ) -> _Entry | None:
        """Return the heap's best entry, counting the penalty for instances of the same LRP."""
        if not self._weighs_siblings or ranking.siblings is not None:
            return ranking.top(heap)
        passed_over: list[_Entry] = []
        while (top := ranking.top(heap)) is not None:
            if top[1] not in siblings.on_cell and top[1] not in siblings.outdated:
                break
            passed_over.append(heappop(heap))
        if len(passed_over) > _PASSED_OVER_MAX:
            self._crowded.add(guid)
        best = [] if top is None else [top]
        for each in passed_over:
            heappush(heap, each)
            best.append((each[0] + self._weight(siblings, each[1]), each[1], each[2]))
        return min(best, default=None)

    def _catch_up(self, ranking: _Ranking) -> None:
        """Update the ranking for all placements that were made since the ranking was last used."""
        cells, is_open = self._cells, ranking.is_open
        new, ranking.seen = len(cells.bookings) - ranking.seen, len(cells.bookings)
        if new > max(_RERANK_AFTER, len(is_open) // 4):
            self._rank(ranking)
            return
        if ranking.only_grows:  # `top` updates the scores lazily
            filled = cells.filling_bookings[ranking.seen_full :]
            ranking.seen_full = len(cells.filling_bookings)
            for row in filled:
                if is_open[row] and not ranking.fits(row):
                    ranking.close(row)
            return
        for row in set(cells.bookings[-new:]):
            if not is_open[row]:
                continue
            if ranking.fits(row):
                ranking.push(row)
            else:
                ranking.close(row)
        if ranking.pushed > 4 * len(is_open):
            self._rank(ranking)

    def _make(self, work: Work) -> _Ranking:
        self._cells.expect(work)
        score = self._strategy.scorer(self._cells.rows, work)
        ranking = _Ranking(self._cells, work, score, self._strategy.only_grows)
        if work.guid in self._crowded:
            siblings = self._cells.siblings(work.guid)
            ranking.siblings = siblings
            ranking.score = lambda row: score(row) + self._weight(siblings, row)
        self._rank(ranking)
        return ranking

    def _rank(self, ranking: _Ranking) -> None:
        """Rebuild the ranking by scoring all cells at once."""
        cells, work = self._cells, ranking.work
        alone = without_siblings(work)
        admitted = self._admitted(cells.columns(work), work)
        scores = self._strategy.score(cells.columns(alone), alone)
        if (siblings := ranking.siblings) is not None:
            for row in siblings.on_cell.keys() | siblings.outdated.keys():
                scores[row] += self._weight(siblings, row)
        ranking.is_open = bytearray(admitted.tobytes())
        ranking.possible = int(np.count_nonzero(admitted))
        ranking.heaps = [
            self._entries(
                scores, np.flatnonzero(admitted & (cells.cell_index.zone_numbers == zone))
            )
            for zone in range(cells.zone_count)
        ]
        ranking.seen, ranking.pushed = len(cells.bookings), 0
        ranking.seen_full = len(cells.filling_bookings)

    def _entries(self, scores: Floats, rows: Ints) -> list[_Entry]:
        booked, numbers = self._cells.booked, rows.tolist()
        entries = list(
            zip(scores[rows].tolist(), numbers, [booked[row] for row in numbers], strict=True)
        )
        heapify(entries)
        return entries

    def _weight(self, siblings: Siblings, row: int) -> float:
        return self._strategy.sibling_weight(
            siblings.on_cell.get(row, 0), siblings.outdated.get(row, 0)
        )


def without_siblings(work: Work) -> Work:
    """Return a copy of the workload without its guid, so that scores ignore its LRP's instances."""
    return replace(work, guid="")


def can_rank(filters: Mapping[str, PlacementFilter]) -> bool:
    """Return whether cached rankings are valid with these filters.

    A ranking is valid only if the filters' results change solely because cells fill up.
    """
    known = FixedFilter | CapacityFilter | CrowdingFilter | HostPortsFilter
    return all(isinstance(each, known) for each in filters.values())


def needs_general_path(work: Work) -> bool:
    """Return whether all cells must be scored for this workload, without a cached ranking.

    That is necessary if the workload has a limit on instances per cell or zone, host ports, or
    placement preferences, because earlier placements then affect which cells it may use.
    """
    has_ports = work.host_ports or work.published_ports
    return bool(work.max_per_cell or work.max_per_zone or work.preferences or has_ports)


def ranking_key_function(
    filters: Mapping[str, PlacementFilter], bounded_extras: Sequence[str]
) -> Callable[[Work], Hashable]:
    """Return a key function. Workloads with equal keys can share a ranking of the cells."""
    more: list[Callable[[Work], Hashable]] = [
        each.fixed_for
        for name, each in filters.items()
        if BUILTIN.get(name) is not each and isinstance(each, FixedFilter)
    ]
    if bounded_extras:
        more.append(attrgetter(*bounded_extras))
    if not more:
        return _builtin_key
    return lambda work: (_builtin_key(work), *[each(work) for each in more])


def _builtin_key(work: Work) -> Hashable:
    """Return the workload's fields that the built-in filters and strategies read.

    The fields are listed one by one because `attrgetter` would be slower.
    """
    return (
        work.kind,
        work.memory_mb,
        work.disk_mb,
        work.containers,
        work.rootfs_provider,
        work.placement_tags,
        work.cell_id,
        work.host_folders,
        work.volumes,
        work.constraints,
        work.preferences,
        work.max_per_cell,
        work.max_per_zone,
        work.host_ports,
        work.published_ports,
        work.features,
        work.host_access,
        work.grants,
        work.backend,
        work.backend_options,
        work.may_exceed_memory,
    )
