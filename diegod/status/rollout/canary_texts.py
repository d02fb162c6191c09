"""Describes the canaries' share of an LRP's routed requests."""

from collections.abc import Sequence

from diegod.models.lifecycle.canaries import canary_percent, is_canary
from diegod.models.network.traffic_split import canary_share
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp


def split_text(lrp: DesiredLrp, instances: Sequence[ActualLrp]) -> str:
    """Return the split as it is now, or "" if the LRP has no canaries."""
    share = canary_share(lrp, instances)
    if share is None:
        return ""
    ready = [is_canary(lrp, each) for each in instances if each.routable]
    if not ready:
        return "no instance is ready"
    canaries, others, percent = sum(ready), len(ready) - sum(ready), round(share)
    text = (
        f"{percent}% to {_count(canaries, 'ready canary', 'ready canaries')}, "
        f"{100 - percent}% to {_count(others, 'other instance', 'other instances')}"
    )
    wanted = canary_percent(lrp)
    return text if wanted in (None, percent) else f"{text} (set to {wanted}%)"


def share_text(lrp: DesiredLrp) -> str:
    """Return the share that is set for the present canaries, or ""."""
    percent = canary_percent(lrp)
    return "" if percent is None else f"{percent}%"


def _count(number: int, singular: str, plural: str) -> str:
    return f"{number} {singular if number == 1 else plural}"
