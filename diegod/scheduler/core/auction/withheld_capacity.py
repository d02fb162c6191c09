"""Briefly keeps capacity reserved on a cell that rejected a placement or did not claim it.

A cell can be fuller than the BBS shows: it frees a container's resources some time after the
workload is recorded as completed, and it can have load that the BBS has no record of. The
reservation prevents the brain from placing the workload on that cell repeatedly.
`convergence.placements` decides when an unclaimed placement is withdrawn.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain

from diegod.v1.record_pb2 import PlacementNeeds

HELD_S = 5.0


@dataclass(frozen=True)
class _Held:
    until: float
    memory_mb: int
    disk_mb: int
    containers: int


class WithheldCapacity:
    def __init__(self) -> None:
        self._held: dict[str, list[_Held]] = {}  # by cell, in order of expiry

    def hold(self, cell_id: str, needs: PlacementNeeds, now: float) -> None:
        resources = needs.resources
        held = _Held(
            now + HELD_S, resources.memory_mb, resources.disk_mb, resources.containers or 1
        )
        self._held[cell_id] = [*self._on(cell_id, now), held]

    def forget(self, cell_id: str) -> None:
        """Release all capacity reserved on a cell, because the cell restarted or was removed."""
        self._held.pop(cell_id, None)

    def next_at(self, now: float) -> float | None:
        """Return when the next reservation expires, or None if no capacity is reserved."""
        held = chain.from_iterable(self._held.values())
        return min((each.until for each in held if each.until > now), default=None)

    def on(self, cell_id: str, now: float) -> tuple[int, int, int]:
        """Return the memory, disk and containers reserved on the cell for failed placements."""
        held = list(self._on(cell_id, now))
        return (
            sum(each.memory_mb for each in held),
            sum(each.disk_mb for each in held),
            sum(each.containers for each in held),
        )

    def _on(self, cell_id: str, now: float) -> Iterator[_Held]:
        return (each for each in self._held.get(cell_id, ()) if each.until > now)
