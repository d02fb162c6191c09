"""Decides how many instances an autoscaled LRP should have now, and gives the reason.

The rules follow Kubernetes' HorizontalPodAutoscaler. The instance count is proportional to the
load, and a deviation within the tolerance changes nothing. Each scale-up is limited in size, and a
scale-down is based on the highest load in the scale-down window.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from math import ceil
from typing import NamedTuple

from diegod.models.lifecycle.autoscaling import reading_text
from diegod.models.lifecycle.canaries import canary_revision
from diegod.scheduler.core.autoscaling.history import LoadHistory
from diegod.scheduler.core.autoscaling.samples import LoadSample, is_ready
from diegod.v1.brain_pb2 import AutoscaleStatus
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Rollout

TOLERANCE = 0.1
#: One step at most doubles the instances, or adds this many if that is more.
STEP_UP_INSTANCES = 4


class Recommendation(NamedTuple):
    instances: int
    state: AutoscaleStatus.State.ValueType
    reason: str


@dataclass(frozen=True)
class ScalingSituation:
    """The inputs of the scaling decision for one LRP."""

    desired: DesiredLrp
    rows: Sequence[ActualLrp]
    sample: LoadSample
    history: LoadHistory  # it ends with `sample`
    now: float
    quota_instances: int  # the highest number of instances that its domain's quota allows
    is_mass_loss: bool = False


def recommend(situation: ScalingSituation) -> Recommendation:
    sample, current = situation.sample, situation.desired.instances
    if _is_above(sample.low, current):
        return _scale_up(situation)
    if sample.missing:
        why = f"not scaling down while metrics are missing: {sample.missing}"
        return Recommendation(current, AutoscaleStatus.MISSING_METRICS, why)
    if any(_is_above((each.value or 0) / each.target, 1) for each in sample.readings):
        why = "the load is above the target, because too few of the instances are ready"
        return Recommendation(current, AutoscaleStatus.BLOCKED, why)
    if _instances_for(situation, sample.high) < current:
        return _scale_down(situation)
    return Recommendation(current, AutoscaleStatus.STEADY, "the number of instances fits the load")


def _is_above(load: float, instances: int) -> bool:
    return load > instances * (1 + TOLERANCE)


def _scale_up(situation: ScalingSituation) -> Recommendation:
    desired, history = situation.desired, situation.history
    current, policy = desired.instances, desired.autoscale
    needs = f"the load needs {ceil(situation.sample.low)} instances"
    if current >= policy.max:
        why = f"{needs}, but the maximum is {policy.max}"
        return Recommendation(current, AutoscaleStatus.AT_MAX, why)
    if obstacle := _obstacle_to_growth(situation):
        return Recommendation(current, AutoscaleStatus.BLOCKED, f"{needs}, but {obstacle}")
    window_s = policy.scale_up_window_ms / 1000
    load = history.sustained(window_s)
    if situation.now - history.since < window_s or not _is_above(load, current):
        why = f"{needs}; scaling up when it has stayed high for {window_s:g}s"
        return Recommendation(current, AutoscaleStatus.STABILIZING, why)
    step_limit = max(2 * current, current + STEP_UP_INSTANCES)
    return _step(situation, min(ceil(load), step_limit, policy.max, situation.quota_instances))


def _obstacle_to_growth(situation: ScalingSituation) -> str:
    desired = situation.desired
    if situation.quota_instances <= desired.instances:
        return f"the quota of domain {desired.domain} allows no more"
    if desired.rollout.state == Rollout.PAUSED:
        return "its update is paused, and new instances would run the new version"
    if canary_revision(desired):
        return "its canaries are not promoted, and new instances would run their version"
    for row in situation.rows:
        if row.state == ActualLrp.UNCLAIMED and row.placement_error and not row.placed_cell_id:
            return f"instance {row.index} cannot be placed: {row.placement_error}"
    return ""


def _scale_down(situation: ScalingSituation) -> Recommendation:
    desired, history = situation.desired, situation.history
    current, policy = desired.instances, desired.autoscale
    if current <= policy.min:
        why = f"the load is below the target, and the minimum is {policy.min}"
        return Recommendation(current, AutoscaleStatus.AT_MIN, why)
    if obstacle := _obstacle_to_shrinking(situation):
        why = f"the load is below the target, but {obstacle}"
        return Recommendation(current, AutoscaleStatus.BLOCKED, why)
    window_s = policy.scale_down_window_ms / 1000
    instances = _instances_for(situation, history.peak(window_s))
    if situation.now - history.since < window_s or instances >= current:
        why = f"the load is below the target; scaling down when it has stayed low for {window_s:g}s"
        return Recommendation(current, AutoscaleStatus.STABILIZING, why)
    step = _step(situation, max(instances, policy.min))
    peak = f"at most {history.peak(window_s) / current:.0%} of the target for {window_s:g}s"
    return step._replace(reason=f"{step.reason}, and {peak}")


def _obstacle_to_shrinking(situation: ScalingSituation) -> str:
    if situation.is_mass_loss:
        return "repairs are paused because many cells are missing"
    if situation.desired.rollout.state != Rollout.DONE:
        return "its rollout has not finished"
    return ""


def _instances_for(situation: ScalingSituation, load: float) -> int:
    """Return the instance count to scale down to for this load, or the current count.

    Scaling down stops the instances with the highest indexes, so enough of the remaining instances
    must be ready. The count includes spare capacity, so that random variation of the load does not
    cause an immediate scale-up.
    """
    current = situation.desired.instances
    needed = max(1, ceil(load * (1 + TOLERANCE)))
    ready = sorted({row.index for row in situation.rows if is_ready(row) and row.index < current})
    if load >= current * (1 - TOLERANCE) or not ready:
        return current
    if current == 1:
        return 0  # below every minimum
    if needed <= len(ready):
        return ready[needed - 1] + 1
    return min(current, ready[-1] + 1 + needed - len(ready))


def _step(situation: ScalingSituation, instances: int) -> Recommendation:
    readings = situation.sample.readings
    measured = "; ".join(reading_text(each.metric, each.value, each.target) for each in readings)
    noun = "instance" if instances == 1 else "instances"
    why = f"autoscaled from {situation.desired.instances} to {instances} {noun}: {measured}"
    return Recommendation(instances, AutoscaleStatus.SCALING, why)
