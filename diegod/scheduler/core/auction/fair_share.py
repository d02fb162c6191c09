"""Orders pending workloads across priorities and domains.

The highest priority goes first. To prevent starvation, one placement in ten goes to the lower
priorities, in order of arrival. Within a priority, the first instances of LRPs come before tasks,
and tasks before the other instances (`pending_work.turn`). Within each of those groups, the domain
that uses the smallest fraction of its quota (`domain_use`) goes first. So ten thousand tasks of one
domain do not delay the only task of another domain.
"""

from collections.abc import Hashable
from heapq import heappop, heappush, heapreplace
from typing import TypeAlias

from diegod.scheduler.core.auction.domain_use import DomainUse
from diegod.scheduler.core.auction.work_item import PendingWork, Turn

#: The number of consecutive placements that go to the highest priority while lower ones wait.
PASSED_OVER_MAX = 9

#: The class and index, the domain's share when it was last read, the full sort key, the item, and
#: its line.
_Head: TypeAlias = tuple[tuple[int, int], float, Turn, PendingWork, Hashable]


class FairShareQueue:
    """A priority queue that chooses which of several queues of waiting workloads is served next.

    The caller keeps those queues (lines), and adds only the first item of each one here.
    """

    def __init__(self, use: DomainUse, passed_over: int = 0) -> None:
        self.passed_over = passed_over  # placements since a lower priority last had a turn
        self._use = use
        self._heads: dict[int, list[_Head]] = {}  # by priority
        self._is_first = True  # whether the last turn went to the highest priority

    def add(self, turn: Turn, work_item: PendingWork, line: Hashable) -> None:
        heads = self._heads.setdefault(work_item.priority, [])
        heappush(heads, (turn[:2], self._use.share(work_item), turn, work_item, line))

    def next(self) -> Hashable | None:
        """Remove the item that must be placed next, and return the key of that item's queue.

        Return None if no item is left.
        """
        if not self._heads:
            return None
        chosen = highest = max(self._heads)
        if self.passed_over >= PASSED_OVER_MAX and len(self._heads) > 1:
            others = [priority for priority in self._heads if priority != highest]
            chosen = min(others, key=lambda priority: self._first(priority)[:3])
        self._is_first = chosen == highest
        line = self._first(chosen)[-1]
        heads = self._heads[chosen]
        heappop(heads)
        if not heads:
            del self._heads[chosen]
        return line

    def placed(self, work_item: PendingWork) -> None:
        """Record that the item that `next` last chose was placed."""
        self._use.book(work_item)
        if not self._is_first:
            self.passed_over = 0
        elif self._heads and min(self._heads) < work_item.priority:
            self.passed_over += 1

    def _first(self, priority: int) -> _Head:
        """Return the first heap entry of this priority, by the domains' current quota usage.

        Usage only grows during an auction, so the top entry is correct once its own usage is up to
        date.
        """
        heads = self._heads[priority]
        while True:
            rank, share, turn, work_item, line = heads[0]
            if (now := self._use.share(work_item)) == share:
                return heads[0]
            heapreplace(heads, (rank, now, turn, work_item, line))
