"""The auction's fast path, for strategies that score each cell independently.

Equivalent workloads share one ranking of the cells, with one heap per zone. A booking changes the
score of one cell, so the next choice checks only the top of each zone that can still win, however
many cells there are. The placements are identical to those of the general path in `run`. Does not
belong here: computing scores (`strategies`), and explaining rejections (`run`).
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
    CrowdingFilter,
    FixedFilter,
    HostPortsFilter,
    RoomFilter,
)
from diegod.scheduler.core.auction.next_cells import place_alike
from diegod.scheduler.core.snapshot import TASK

#: The score of a cell, its row, and how often it had been booked when that was its score.
_Entry: TypeAlias = tuple[float, int, int]
#: From so many on, and one more for every so many cells, it pays to foresee which cells they take.
_MANY, _CELLS_A_LOT = 40, 25
#: After so many bookings, and those of a quarter of the cells, all are ranked anew.
_RANKED_ANEW_AFTER = 200
#: So many cells of one process are passed over at a time; after that it has its own ranking.
_PASSED_OVER_MAX = 30


@runtime_checkable
class RankingStrategy(Protocol):
    """A strategy whose `score` is the sum of what `scorer` says of the cell, of a weight for the
    siblings on it, and of one for the siblings in its zone that outweighs both."""

    #: Whether a booking can only make a cell's score worse.
    only_grows: bool

    def score(self, cells: CellColumns, work: Work) -> Floats: ...

    def scorer(self, rows: CellRows, work: Work) -> Callable[[int], float]:
        """The score of a row as it is at that moment, siblings aside."""

    def sibling_weight(self, same_process: int, outdated: int) -> float:
        """What siblings on a cell add to its score: nothing for none, and never less for more."""


class _Ranking:
    """Of all cells that may run this work, by zone. Only the tops of the heaps are up to date."""

    def __init__(
        self, cells: CellTable, work: Work, score: Callable[[int], float], only_grows: bool
    ) -> None:
        self.work = work
        self.score = score
        self.only_grows = only_grows
        self.is_open = bytearray()  # by row: the cell may run it and has the room
        self.possible = 0
        self.heaps: list[list[_Entry]] = []
        self.seen = 0  # so many bookings
        self.seen_full = 0  # so many of those after which a cell was nearly full
        self.pushed = 0  # since all was ranked
        self.siblings: Siblings | None = None  # whose weight is part of the scores
        self._cells = cells
        self._needs = work.memory_mb, work.disk_mb, work.containers

    def fits(self, row: int) -> bool:
        cells, rows = self._cells, self._cells.rows
        memory_mb, disk_mb, containers = self._needs
        return (
            rows.memory_mb_free[row] >= memory_mb
            and rows.disk_mb_free[row] >= disk_mb
            and rows.containers_free[row] >= containers
            and (not cells.facts.bounded_extras or cells.extras.fits(row, self.work))
        )

    def close(self, row: int) -> None:
        self.is_open[row] = 0
        self.possible -= 1

    def push(self, row: int) -> None:
        heap = self.heaps[self._cells.zone_of[row]]
        heappush(heap, (self.score(row), row, self._cells.booked[row]))
        self.pushed += 1

    def top(self, heap: list[_Entry]) -> _Entry | None:
        """The best that is up to date; it stays in the heap."""
        booked = self._cells.booked
        while heap:
            top = heap[0]
            row = top[1]
            if top[2] == booked[row]:
                return top
            if self.only_grows and self.is_open[row]:
                heapreplace(heap, (self.score(row), row, booked[row]))
            else:  # full, or its newer entry is in the heap too
                heappop(heap)
        return None


class Rankings:
    """Of one strategy, for as long as an auction goes on."""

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
        self._likeness = likeness(filters, cells.facts.bounded_extras)
        #: None: such work was seen once, and may be the only one.
        self._rankings: dict[Hashable, _Ranking | None] = {}
        self._crowded: set[str] = set()  # processes that have rankings of their own
        self._minds_siblings = strategy.sibling_weight(1, 0) > 0

    def place_alike(self, works: Sequence[Work]) -> tuple[list[int], list[int]]:
        """Books the first of these, which are alike, as many as it can: the row of each, and how
        many cells were possible."""
        many = _MANY + len(self._cells.cells) // _CELLS_A_LOT
        if len(works) >= many and self._strategy.only_grows:
            work, cells = works[0], self._cells
            columns = cells.columns(nobody(work))
            admitted = self._admitted(columns, work)
            rows, possible = place_alike(works, cells, columns, admitted, self._strategy.score)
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
        """Books it on the cell that the general way would choose: its row, and how many cells were
        possible. None: the general way has to be asked."""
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
        if heap[0] is best:  # or it comes up later, and is seen to be out of date
            ranking.seen += 1
            if ranking.fits(row):
                heapreplace(heap, (ranking.score(row), row, cells.booked[row]))
            else:
                heappop(heap)
                ranking.close(row)
        return row, possible

    def _ranking(self, work: Work, *, is_one_of_many: bool = False) -> _Ranking | None:
        """Where it is worth having."""
        key = self._likeness(work)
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
        """In the zones with the fewest siblings, or else in those with the next more."""
        booked, on_cell, outdated = self._cells.booked, siblings.on_cell, siblings.outdated
        best: _Entry | None = None
        for heap, count in zip(ranking.heaps, siblings.in_zone, strict=True):
            if count != fewest or not heap:
                continue
            top: _Entry | None = heap[0]
            row = heap[0][1]
            if booked[row] != heap[0][2] or row in on_cell or row in outdated:
                top = self._top_beside(ranking, heap, siblings, guid)
            if top is not None and (best is None or top < best):
                best = top
        if best is None:
            more = [count for count in siblings.in_zone if count > fewest]
            return self._best(ranking, siblings, min(more), guid) if more else None
        return best

    def _top_beside(
        self, ranking: _Ranking, heap: list[_Entry], siblings: Siblings, guid: str
    ) -> _Entry | None:
        """The best entry with the weight of siblings."""
        if not self._minds_siblings or ranking.siblings is not None:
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
        """With what was booked since its last turn, for whatever work."""
        cells, is_open = self._cells, ranking.is_open
        new, ranking.seen = len(cells.bookings) - ranking.seen, len(cells.bookings)
        if new > max(_RANKED_ANEW_AFTER, len(is_open) // 4):
            self._rank(ranking)
            return
        if ranking.only_grows:  # the tops of the heaps tell the rest
            filled = cells.bookings_to_the_brim[ranking.seen_full :]
            ranking.seen_full = len(cells.bookings_to_the_brim)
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
        """Anew, all cells at once."""
        cells, work = self._cells, ranking.work
        alone = nobody(work)
        admitted = self._admitted(cells.columns(work), work)
        scores = self._strategy.score(cells.columns(alone), alone)
        if (siblings := ranking.siblings) is not None:
            for row in siblings.on_cell.keys() | siblings.outdated.keys():
                scores[row] += self._weight(siblings, row)
        ranking.is_open = bytearray(admitted.tobytes())
        ranking.possible = int(np.count_nonzero(admitted))
        ranking.heaps = [
            self._entries(scores, np.flatnonzero(admitted & (cells.facts.zone_numbers == zone)))
            for zone in range(cells.zone_count)
        ]
        ranking.seen, ranking.pushed = len(cells.bookings), 0
        ranking.seen_full = len(cells.bookings_to_the_brim)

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


def nobody(work: Work) -> Work:
    """The same, without siblings."""
    return replace(work, guid="")


def can_rank(filters: Mapping[str, PlacementFilter]) -> bool:
    """Whether the answers of the filters only change as cells fill up."""
    known = FixedFilter | RoomFilter | CrowdingFilter | HostPortsFilter
    return all(isinstance(each, known) for each in filters.values())


def is_alone(work: Work) -> bool:
    """Whether it has to be asked of all cells each time: what is possible changes with siblings,
    with the ports of others, or with how full the cells are that it prefers."""
    has_ports = work.host_ports or work.published_ports
    return bool(work.max_per_cell or work.max_per_zone or work.preferences or has_ports)


def likeness(
    filters: Mapping[str, PlacementFilter], bounded_extras: Sequence[str]
) -> Callable[[Work], Hashable]:
    """All that a ranking depends on, beside the cells."""
    more: list[Callable[[Work], Hashable]] = [
        each.fixed_for
        for name, each in filters.items()
        if BUILTIN.get(name) is not each and isinstance(each, FixedFilter)
    ]
    if bounded_extras:
        more.append(attrgetter(*bounded_extras))
    if not more:
        return _looked_at
    return lambda work: (_looked_at(work), *[each(work) for each in more])


def _looked_at(work: Work) -> Hashable:
    """By our own filters and strategies. Written out: `attrgetter` is slower."""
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
    )
