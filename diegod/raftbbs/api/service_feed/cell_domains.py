"""Tracks the domains that have workloads on each cell, or had one recently. Pure."""

from collections import Counter, OrderedDict
from collections.abc import Iterable

#: How long a domain stays served after its last workload has left a cell. A series of short tasks
#: then does not resend it, and a cancelled task keeps its network while it stops.
LINGER_S = 600.0

_Place = tuple[str, str]  # cell id, domain


class CellDomains:
    def __init__(self) -> None:
        self._places: dict[str, tuple[_Place, ...]] = {}  # by workload
        self._workloads: Counter[_Place] = Counter()
        self._idle_until: OrderedDict[_Place, float] = OrderedDict()  # the earliest first
        self._domains: dict[str, frozenset[str]] = {}  # by cell id

    def of_cell(self, cell_id: str) -> frozenset[str]:
        return self._domains.get(cell_id, frozenset())

    def place(
        self, workload: str, cell_id: str, domain: str, now: float, others: Iterable[str] = ()
    ) -> bool:
        """Record a workload's cell ("": none). Return whether it is new on that cell.

        `others`: the domains whose networks it is in.
        """
        places = tuple((cell_id, each) for each in (domain, *others))
        if self._places.get(workload) == places:
            return False
        old = self._places.pop(workload, ())
        if cell_id:
            self._places[workload] = places
            self._workloads.update(places)
            for place in places:
                self._idle_until.pop(place, None)
                if place[1] not in self.of_cell(cell_id):
                    self._domains[cell_id] = self.of_cell(cell_id) | {place[1]}
        for place in old:
            self._workloads[place] -= 1
            if not self._workloads[place]:
                del self._workloads[place]
                self._idle_until[place] = now + LINGER_S
        return bool(cell_id)

    def expire(self, now: float) -> list[str]:
        """Drop the domains that have been idle for `LINGER_S`, and return their cells."""
        cell_ids = []
        while self._idle_until and next(iter(self._idle_until.values())) <= now:
            (cell_id, domain), _ = self._idle_until.popitem(last=False)
            if remaining := self._domains.pop(cell_id) - {domain}:
                self._domains[cell_id] = remaining
            cell_ids.append(cell_id)
        return cell_ids
