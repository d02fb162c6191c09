"""Queues the placements of a large auction, so that the brain can send repairs between them.

The placements are sorted by cell, so each cell receives, claims and reports its workloads together.
The capacity of a queued placement stays reserved.
"""

import math
from collections import deque
from collections.abc import Sequence

from diegod.scheduler.core.auction.placement_plan import Placement
from diegod.scheduler.core.convergence.in_flight import InFlight
from diegod.scheduler.core.decision import Decision

#: An auction with at most this many placements is sent immediately.
IMMEDIATE_MAX = 500


class HeldPlacements:
    def __init__(self, in_flight: InFlight) -> None:
        self._in_flight = in_flight
        self._waiting: deque[tuple[Decision, Placement]] = deque()

    def __len__(self) -> int:
        return len(self._waiting)

    def hold_if_many(self, placements: Sequence[Placement]) -> bool:
        if len(placements) <= IMMEDIATE_MAX:
            return False
        for placement in sorted(placements, key=lambda each: each.cell_id):
            decision = placement.decision()
            self._in_flight.sent(decision, placement, math.inf)
            self._waiting.append((decision, placement))
        return True

    def take(self, count: int) -> list[tuple[Decision, Placement]]:
        """Dequeue up to `count` placements, and return those whose workloads are unchanged."""
        taken = [self._waiting.popleft() for _ in range(min(count, len(self._waiting)))]
        return [each for each in taken if self._in_flight.release(each[0])]
