"""Counts the instances of an LRP by state, for the row that clients read."""

from collections.abc import Iterable

from diegod.models.lifecycle.listening import is_loopback_only
from diegod.v1.record_pb2 import ActualLrp, InstanceCounts


def instance_counts(instances: Iterable[ActualLrp]) -> InstanceCounts:
    """One that is replaced, or whose cell is missing, counts as that and as nothing else."""
    counts = InstanceCounts()
    for row in instances:
        if row.presence == ActualLrp.SUSPECT:
            counts.suspect += 1
        elif row.presence == ActualLrp.EVACUATING:
            counts.evacuating += 1
        elif row.finished:
            counts.finished += 1
        else:
            counts.unhealthy += row.health == ActualLrp.UNHEALTHY
            counts.loopback_only += is_loopback_only(row.listening)
            name = ActualLrp.State.Name(row.state).lower()
            setattr(counts, name, getattr(counts, name) + 1)
    return counts
