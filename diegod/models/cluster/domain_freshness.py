"""Decides whether a domain is fresh, and which instances keep running because it is stale.

A domain is fresh while a client confirms that its list of desired LRPs is complete, and stale
otherwise. In a stale domain, instances without a desired LRP keep running, because the LRP's record
may have been lost.
"""

from diegod.models.timestamps import nanoseconds
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Domain


def is_fresh(name: str, row: Domain | None, now_ns: int) -> bool:
    """Return whether a domain is fresh.

    The default domain is always fresh, and so is a domain whose record has no TTL.
    """
    if name == DEFAULT_DOMAIN:
        return True
    if row is None:
        return False
    until = row.fresh_until
    return row.ttl_s == 0 or nanoseconds(until) > now_ns


def waits_for_freshness(row: ActualLrp, desired: DesiredLrp | None) -> bool:
    """Return whether this instance is undesired, but may be stopped only once its domain is fresh.

    This applies if no client requested the instance's removal. A request to scale, stop or remove
    an LRP covers only the instances that the BBS knew at that time. It does not cover an instance
    that the BBS adopted from a cell later, after a restore.
    """
    if desired is None:
        return True
    if desired.mode == LrpDefinition.GLOBAL and not (desired.stopped or desired.removing):
        return False
    wanted = 0 if desired.stopped or desired.removing else desired.instances
    return row.index >= wanted and row.adopted_revision > desired.scaled_revision
