"""The rules of an autoscaling policy that the BBS, the brain and the CLI share.

The policy and the instance count are stored in the `DesiredLrp` record, and not in the LRP's
versions. So a change of the policy replaces no instance, and a rollback changes neither the policy
nor the instance count.
"""

from diegod.v1.definition_pb2 import AutoscalePolicy, LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp

#: The feature that a brain reports if it applies autoscaling policies.
AUTOSCALING = "autoscaling"


def within_bounds(policy: AutoscalePolicy, instances: int) -> int:
    """Return the number between the policy's `min` and `max` that is closest to `instances`."""
    return max(policy.min, min(instances, policy.max))


def instances_after_desire(stored: DesiredLrp | None, new: DesiredLrp | LrpDefinition) -> int:
    """Return the instance count after the LRP `new`, with defaults filled in, replaces `stored`.

    If `new` has an autoscaling policy, `new.instances` applies only to an LRP that does not exist
    yet.
    """
    if not new.HasField("autoscale"):
        return new.instances
    if stored is None or stored.removing:
        return within_bounds(new.autoscale, new.instances)
    return within_bounds(new.autoscale, stored.instances)


def bounds_text(policy: AutoscalePolicy) -> str:
    """Return the bounds, such as `2-10`."""
    return f"{policy.min}-{policy.max}"


def policy_text(policy: AutoscalePolicy) -> str:
    """Return the bounds and targets, such as `2-10 instances, target 70% CPU per instance`."""
    targets = [f"{policy.cpu_percent}% CPU"] if policy.cpu_percent else []
    if policy.requests_per_second:
        targets.append(f"{policy.requests_per_second:g} requests/s")
    return f"{bounds_text(policy)} instances, target {' and '.join(targets)} per instance"


def reading_text(metric: str, value: float | None, target: float) -> str:
    """Return a metric with its target, such as `CPU 93% per instance (target 70%)`."""
    name, unit = ("CPU", "%") if metric == "cpu_percent" else ("requests", "/s")
    measured = "unknown" if value is None else f"{round(value, 1):g}{unit} per instance"
    return f"{name} {measured} (target {target:g}{unit})"


def may_have_replicas(definition: LrpDefinition) -> bool:
    """Return whether the LRP has more than one instance, or autoscaling can add one."""
    return max(definition.instances, definition.autoscale.max) > 1
