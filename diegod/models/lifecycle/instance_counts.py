"""Counts the instances of an LRP by state, for the LRP record that clients receive."""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from diegod.models.lifecycle.listening import is_loopback_only
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, InstanceCounts


class InstanceCondition(NamedTuple):
    """The fields of an instance that determine how it is counted."""

    state: "ActualLrp.State.ValueType"
    presence: "ActualLrp.Presence.ValueType"
    finished: bool
    unhealthy: bool
    loopback_only: bool


def condition_of(row: ActualLrp) -> InstanceCondition:
    unhealthy, loopback_only = row.health == ActualLrp.UNHEALTHY, is_loopback_only(row.listening)
    return InstanceCondition(row.state, row.presence, row.finished, unhealthy, loopback_only)


def instance_counts(instances: Iterable[ActualLrp]) -> InstanceCounts:
    return counts_of(Counter(map(condition_of, instances)).items())


def counts_of(conditions: Iterable[tuple[InstanceCondition, int]]) -> InstanceCounts:
    """Sum the counts by state. A suspect or evacuating instance is counted in no other category."""
    counts = InstanceCounts()
    for condition, count in conditions:
        if condition.presence == ActualLrp.SUSPECT:
            counts.suspect += count
        elif condition.presence == ActualLrp.EVACUATING:
            counts.evacuating += count
        elif condition.finished:
            counts.finished += count
        else:
            counts.unhealthy += count * condition.unhealthy
            counts.loopback_only += count * condition.loopback_only
            name = ActualLrp.State.Name(condition.state).lower()
            setattr(counts, name, getattr(counts, name) + count)
    return counts


def wants_no_instances(lrp: DesiredLrp) -> bool:
    return lrp.stopped or lrp.removing or not (lrp.instances or lrp.mode == LrpDefinition.GLOBAL)
