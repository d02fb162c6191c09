"""Flow control for placements: limits how many placed instances their cells have not claimed yet.

Without the limit, a backlog of claims would delay the lease renewals, and placements would expire
and be made again.
"""

from collections.abc import Iterable

from diegod.scheduler.core.auction.placement_plan import Placement
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.v1.record_pb2 import ActualLrp

UNCLAIMED_MAX = 400
#: An older placement does not count, so a cell that has stopped cannot block the others.
COUNTED_S = 5.0


class ClaimWindow:
    """Counts the recently placed instances that their cells have not claimed yet.

    Tasks do not count, because a cell claims a task only after it has prepared the task's
    container.
    """

    def __init__(self) -> None:
        self._counted_until: dict[str, float] = {}

    def note_sent(self, placements: Iterable[Placement], now: float) -> None:
        for each in placements:
            self._counted_until[each.work_item.row_guid] = now + COUNTED_S

    def is_full(self, snapshot: ClusterSnapshot, now: float) -> bool:
        if len(self._counted_until) >= UNCLAIMED_MAX:
            self._counted_until = {
                guid: until
                for guid, until in self._counted_until.items()
                if now < until
                and (row := snapshot.instances.get(guid)) is not None
                and row.state == ActualLrp.UNCLAIMED
            }
        return len(self._counted_until) >= UNCLAIMED_MAX
