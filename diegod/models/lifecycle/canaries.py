"""Identifies the canaries of a rollout, and their share of the routed requests.

`scheduler.core.lrps.rollout` decides how many canaries the brain starts.
`models.network.traffic_split` computes the weights that routers give to instances.
"""

from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Rollout


def canary_revision(desired: DesiredLrp) -> int:
    """Return the definition revision of the canaries that are not promoted yet, or 0.

    An LRP's first version has no canaries. Neither does a rollback to the last stable version.
    """
    rollout, revision = desired.rollout, desired.definition_revision
    if not desired.update.canaries or desired.version <= 1 or rollout.state == Rollout.DONE:
        return 0
    is_rollback = rollout.rolled_back or rollout.stable_definition_revision == revision
    return 0 if rollout.promoted or is_rollback else revision


def is_canary(desired: DesiredLrp, instance: ActualLrp) -> bool:
    return 0 != canary_revision(desired) == instance.definition_revision


def canary_percent(desired: DesiredLrp) -> int | None:
    """Return `update.canary_percent`, or None if it is unset or the rollout has no canaries now."""
    is_set = canary_revision(desired) and desired.update.HasField("canary_percent")
    return desired.update.canary_percent if is_set else None


def revision_with_share(desired: DesiredLrp) -> int:
    """Return the canaries' definition revision if `update.canary_percent` is set, otherwise 0."""
    return canary_revision(desired) if canary_percent(desired) is not None else 0
