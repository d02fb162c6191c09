"""Divides the routed requests for a service between its canaries and its other instances."""

from collections.abc import Iterable, Mapping
from fractions import Fraction

from diegod.internal.v1.ring_pb2 import TrafficSplit
from diegod.models.lifecycle.canaries import canary_percent, canary_revision, revision_with_share
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Rollout

#: The highest weight that HAProxy accepts.
WEIGHT_MAX = 256


def split_of(desired: DesiredLrp) -> TrafficSplit | None:
    """Return the LRP's traffic split, or None if every instance receives an equal share."""
    is_done = desired.rollout.state == Rollout.DONE
    split = TrafficSplit(
        canary_revision=revision_with_share(desired),
        canary_percent=canary_percent(desired) or 0,
        abandoned_revision=0 if is_done else desired.rollout.abandoned_canary_revision,
    )
    return split if split.ByteSize() else None


def weights(split: TrafficSplit, revisions: Mapping[str, int]) -> dict[str, int]:
    """Return the load-balancing weight of each ready instance, by instance guid.

    `revisions` maps the guid of each ready instance to its definition revision. At least one weight
    is not 0: if only canaries or only other instances are ready, they receive all requests.
    """
    wanted = {
        guid: revision
        for guid, revision in revisions.items()
        if not split.abandoned_revision or revision != split.abandoned_revision
    } or revisions
    canaries = {guid for guid, revision in wanted.items() if 0 != revision == split.canary_revision}
    canary, other = _ratio(split.canary_percent, len(canaries), len(wanted) - len(canaries))
    found = {guid: canary if guid in canaries else other for guid in wanted}
    return {guid: found.get(guid, 0) for guid in revisions}


def canary_share(desired: DesiredLrp, instances: Iterable[ActualLrp]) -> float | None:
    """Return the percentage of routed requests that canaries receive, or None without canaries."""
    if not (revision := canary_revision(desired)):
        return None
    ready = {each.instance_guid: each.definition_revision for each in instances if each.routable}
    found = weights(split_of(desired) or TrafficSplit(), ready)
    own = sum(weight for guid, weight in found.items() if ready[guid] == revision)
    return 100 * own / sum(found.values()) if found else 0.0


def _ratio(percent: int, canaries: int, others: int) -> tuple[int, int]:
    """Return two weights: the weight of each canary, and the weight of each other instance."""
    if not canaries or not others:
        return 1, 1
    canary, other = percent * others, (100 - percent) * canaries
    if not canary or not other:
        return (1, 0) if canary else (0, 1)
    exact = Fraction(min(canary, other), max(canary, other))
    nearest = max(exact.limit_denominator(WEIGHT_MAX), Fraction(1, WEIGHT_MAX))
    low, high = nearest.as_integer_ratio()
    return (low, high) if canary < other else (high, low)
