"""Converts the metrics that the BBS collected into one sample of an LRP's load.

Load is expressed in instances: 2.5 means two and a half times the target of one instance. Missing
metrics are handled as in Kubernetes' autoscaler: an instance without them counts as idle for
scaling up, and as exactly at the target for scaling down.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from diegod.internal.v1.ring_pb2 import CpuCounter, ReadLoadReply
from diegod.models.lifecycle.standbys import is_standby
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp

CPU_PERCENT, REQUESTS_PER_SECOND = "cpu_percent", "requests_per_second"


class LoadReading(NamedTuple):
    """An LRP's load according to one metric, as a multiple of that metric's target per instance."""

    metric: str
    target: float
    value: float | None  # per instance; None: unknown
    low: float  # the load that was measured
    high: float  # the load that is assumed where metrics are missing
    missing: str = ""  # why the metrics are incomplete


@dataclass(frozen=True)
class LoadSample:
    """An LRP's load readings, one per metric. The metric that needs the most instances decides."""

    readings: tuple[LoadReading, ...]

    @property
    def low(self) -> float:
        return max(each.low for each in self.readings)

    @property
    def high(self) -> float:
        return max(each.high for each in self.readings)

    @property
    def missing(self) -> str:
        return next((each.missing for each in self.readings if each.missing), "")


def is_ready(row: ActualLrp) -> bool:
    """Return whether the instance serves traffic, so its CPU usage is load and not startup cost."""
    return row.state == ActualLrp.RUNNING and row.routable and not row.stopping


def cpu_percents(
    before: Mapping[str, CpuCounter], after: Mapping[str, CpuCounter]
) -> dict[str, float]:
    """Return each instance's CPU usage between two counter readings, in percent of one CPU."""
    return {
        guid: 100 * (new.cpu_ns - old.cpu_ns) / (new.at_ns - old.at_ns)
        for guid, new in after.items()
        if (old := before.get(guid)) and new.at_ns > old.at_ns and new.cpu_ns >= old.cpu_ns
    }


def sample_of(
    desired: DesiredLrp,
    rows: Sequence[ActualLrp],
    percents: Mapping[str, float],
    load: ReadLoadReply,
) -> LoadSample:
    readings = []
    if desired.autoscale.cpu_percent:
        readings.append(_cpu(desired, rows, percents))
    if desired.autoscale.requests_per_second:
        readings.append(_requests(desired, rows, load))
    return LoadSample(tuple(readings))


def _cpu(
    desired: DesiredLrp, rows: Sequence[ActualLrp], percents: Mapping[str, float]
) -> LoadReading:
    target = desired.autoscale.cpu_percent
    measured = [
        percents[row.instance_guid]
        for row in rows
        if is_ready(row) and row.instance_guid in percents
    ]
    gaps = [*filter(None, (_cpu_gap(desired, row, percents) for row in rows))]
    if not measured:
        why = gaps[0] if gaps else "no instance is running"
        return LoadReading(CPU_PERCENT, target, None, 0.0, desired.instances, why)
    average = sum(measured) / len(measured)
    # The additional instances of a rolling update or a drain are no additional load.
    low = average * min(len(measured), desired.instances) / target
    return LoadReading(CPU_PERCENT, target, average, low, low + len(gaps), gaps[0] if gaps else "")


def _cpu_gap(desired: DesiredLrp, row: ActualLrp, percents: Mapping[str, float]) -> str:
    """Return why the instance's CPU usage is unknown, or "" if it is known or not needed."""
    has_container = row.state in (ActualLrp.CLAIMED, ActualLrp.RUNNING)
    if not has_container or row.stopping or is_standby(row, desired):
        return ""
    if not is_ready(row):
        return f"instance {row.index} is not ready"
    if row.instance_guid not in percents:
        return f"cell {row.cell_id} has not reported the CPU usage of instance {row.index}"
    return ""


def _requests(desired: DesiredLrp, rows: Sequence[ActualLrp], load: ReadLoadReply) -> LoadReading:
    target = desired.autoscale.requests_per_second
    rate = load.requests_per_second.get(desired.process_guid, 0.0)
    missing = load.missing_requests
    if not missing and desired.HasField("routes") and not load.has_counting_router:
        missing = "no router counts requests"
    ready = len({row.index for row in rows if is_ready(row)})
    value = None if missing and not rate else rate / max(1, ready)
    low = rate / target
    high = max(low, desired.instances) if missing else low
    return LoadReading(REQUESTS_PER_SECOND, target, value, low, high, missing)
