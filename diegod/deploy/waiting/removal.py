"""Tracks the instances of an LRP that is being stopped or removed, until none is left. Pure."""

from dataclasses import dataclass, field

from diegod.models.errors import Reason
from diegod.models.network.workload_names import name_of
from diegod.status.rollout.result import WaitResult
from diegod.status.workload_texts import instance_ref
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp


@dataclass
class LrpRemoval:
    """Tracks an LRP that is stopping.

    With `removed`, its row must disappear too. `now` comes from any monotonic clock.
    """

    desired: DesiredLrp
    began_at: float
    removed: bool
    is_removed: bool = True  # until its row is seen
    rows: dict[str, ActualLrp] = field(default_factory=dict)  # by instance_guid

    def observe(self, change: Change, now: float) -> list[str]:
        """Record one change, and return the lines to show for it."""
        if change.HasField("desired_lrp"):
            self.is_removed = change.verb == Change.REMOVED
            self.desired = change.desired_lrp
            return []
        row = change.actual_lrp
        if change.verb != Change.REMOVED:
            self.rows[row.instance_guid] = row
            return []
        self.rows.pop(row.instance_guid, None)
        where = row.cell_id or row.placed_cell_id
        words = [instance_ref(row), where, f"stopped after {now - self.began_at:.1f} s"]
        return ["  " + "  ".join(word for word in words if word)]

    def verdict(self, now: float) -> WaitResult | None:
        """Return the result, or None while any row remains."""
        guid = self.desired.process_guid
        if not self.is_removed and self._is_wanted_again():
            return WaitResult(
                Reason.FAILED, f"{guid} was started again: {self.desired.provenance.cause}"
            )
        if self.rows or (self.removed and not self.is_removed):
            return None
        return WaitResult(
            None, f"{name_of(self.desired)} is {'removed' if self.removed else 'stopped'}"
        )

    def state(self) -> str:
        return "is stopping"

    def _is_wanted_again(self) -> bool:
        """Whether the LRP was started or applied again. A wait for its removal ignores this."""
        return not self.removed and not self.desired.stopped

    def deadline(self, now: float) -> float | None:
        """Return None, because the result does not depend on time."""
        return None
