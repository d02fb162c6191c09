"""Decides when the rollout of one of an app's LRPs has failed, and which logs show why. Pure."""

from dataclasses import dataclass, field

from diegod.models.errors import Reason
from diegod.models.lifecycle.instance_health import has_crashed
from diegod.models.network.workload_names import name_of
from diegod.models.timestamps import seconds
from diegod.models.validation.field_rules import shortened
from diegod.status.rollout.progress import RolloutProgress, is_refused
from diegod.status.rollout.result import WaitResult
from diegod.status.workload_texts import instance_ref, size_hint
from diegod.v1.record_pb2 import ActualLrp, Change, Rollout

_REASON_CHARS_MAX = 100


@dataclass
class ReleaseProgress(RolloutProgress):
    """Tracks the rollout of one of an app's LRPs.

    A failure is reported immediately and without `lrp` hints, because the deployment undoes it.
    """

    started: dict[str, ActualLrp] = field(default_factory=dict)  # of this version, by guid
    crashed_indexes: set[int] = field(default_factory=set)
    #: If set, the first instance that exceeds it fails the rollout. A second attempt would double
    #: the outage of an app whose old instance stops first.
    start_timeout_s: float = 0.0
    timed_out: ActualLrp | None = None
    #: If set, an old instance that needs this long to stop counts as killed.
    stop_timeout_s: float = 0.0
    killed: list[ActualLrp] = field(default_factory=list)
    _last_crash: ActualLrp | None = None
    _claimed_at: dict[str, float] = field(default_factory=dict)  # by guid, on the cluster's clock
    _stopping_at: dict[str, float] = field(default_factory=dict)

    def observe(self, change: Change, now: float) -> list[str]:
        lines = super().observe(change, now)
        row = change.actual_lrp
        if self._is_ours(row) and self.desired.version == self.version:
            if row.cell_id:
                self.started[row.instance_guid] = row
            if row.crash_count:
                self.crashed_indexes.add(row.index)
            if has_crashed(row):
                self._last_crash = row
            self._observe_start(row)
        elif self.stop_timeout_s and row.stopping:
            since = self._stopping_at.setdefault(
                row.instance_guid, seconds(change.at) or seconds(self.desired.rollout.began_at)
            )
            if change.verb == Change.REMOVED and seconds(change.at) - since >= self.stop_timeout_s:
                self.killed.append(row)
        return lines

    def _observe_start(self, row: ActualLrp) -> None:
        at = seconds(row.since)
        if row.state == ActualLrp.CLAIMED:
            self._claimed_at.setdefault(row.instance_guid, at)
        elif 0 < self.start_timeout_s <= at - self._claimed_at.pop(
            row.instance_guid, at
        ) and has_crashed(row):
            self.timed_out = row

    def verdict(self, now: float) -> WaitResult | None:
        name, rollout = name_of(self.desired), self.desired.rollout
        if self.desired.stopped and not (self.removed or self.desired.removing):
            return WaitResult(None, f"{name} is stopped")
        if self._is_rolled_back():  # a progress line has the complete reason
            why = shortened(self._reason(), _REASON_CHARS_MAX)
            return WaitResult(Reason.FAILED, f"{name} did not start: {why}")
        if self.timed_out is not None:
            return WaitResult(Reason.FAILED, self._crash_line(self.timed_out))
        if rollout.state == Rollout.PAUSED and rollout.reason:
            return WaitResult(Reason.FAILED, f"{name} did not start: {self._reason()}")
        if rollout.state == Rollout.CANARIES and self.desired.version == self.version:
            hint = f"To continue: {self._command('lrp promote')}"
            return WaitResult(None, f"{name}: the canaries of the release are healthy. {hint}")
        result = super().verdict(now)
        if result is None or result.failure is not Reason.NOT_PLACED:
            return result
        row = next(filter(is_refused, self.rows.values()))
        why = f"{instance_ref(row)} cannot be placed: {row.placement_error}"
        if self._is_rolling():
            why += ". An update needs capacity for one more instance of each process type"
        return WaitResult(Reason.NOT_PLACED, why + size_hint(row))

    def _failure_line(self, version: int) -> str:
        return f"  the new instances of {name_of(self.desired)} failed: {self._reason()}"

    def _crash_line(self, row: ActualLrp) -> str:
        return f"{name_of(self.desired)} did not start: {row.crash_reason}"

    def crash_summary(self) -> str:
        """Describe the last crash without the output that its reason quotes, or return ""."""
        row = self._last_crash
        if row is None or not row.crash_summary:
            return ""
        return f"{name_of(self.desired)} did not start: {instance_ref(row)} {row.crash_summary}"

    def failed_instances(self) -> list[ActualLrp]:
        """Return the instances that crashed or never became ready, oldest first."""
        return [
            row
            for row in self.started.values()
            if row.index in self.crashed_indexes or has_crashed(row) or not row.routable
        ]
