"""Decides whether a domain is fresh, and which instances are retained only because it is not.

A domain is fresh while a client confirms that its list of desired LRPs is complete. In a stale
domain, instances without a desired LRP keep running, because the LRP's record may have been lost.
"""

from diegod.models.timestamps import nanoseconds
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Domain


def is_fresh(name: str, row: Domain | None, now_ns: int) -> bool:
    """Return whether a domain is fresh. The default domain and a row without a TTL always are."""
    if name == DEFAULT_DOMAIN:
        return True
    if row is None:
        return False
    until = row.fresh_until
    return row.ttl_s == 0 or nanoseconds(until) > now_ns


def waits_for_freshness(row: ActualLrp, desired: DesiredLrp | None) -> bool:
    """Return whether this instance is undesired, although no client requested its removal.

    A request to scale, stop or remove an LRP applies to the instances that were known at that time.
    It does not apply to an instance that was adopted later, after a restore.
    """
    if desired is None:
        return True
    if desired.mode == LrpDefinition.GLOBAL and not (desired.stopped or desired.removing):
        return False
    wanted = 0 if desired.stopped or desired.removing else desired.instances
    return row.index >= wanted and row.adopted_revision > desired.scaled_revision
