"""Checks the cluster format before a request with fields that an earlier BBS would ignore."""

import asyncio
from weakref import WeakKeyDictionary

from diegod.client.interfaces import Cluster
from diegod.models.definitions.field_formats import NewerFields
from diegod.models.errors import DomainError, Reason
from diegod.v1.cluster_pb2 import GetBbsStatusRequest

#: A new cluster raises its format shortly after its first election.
_PAUSES_S = (0.0, 0.2, 0.8, 2.0)


#: The highest format that each connection has seen. A format is never lowered.
_SEEN: "WeakKeyDictionary[Cluster, int]" = WeakKeyDictionary()


async def require_format(cluster: Cluster, newer: NewerFields | None, timeout_s: float) -> None:
    """Raise DomainError if the cluster would ignore these fields."""
    if newer is None:
        return
    pauses_s = iter(_PAUSES_S)
    while _SEEN.get(cluster, 0) < newer.cluster_format:
        if (pause_s := next(pauses_s, None)) is None:
            raise DomainError(Reason.INVALID_REQUEST, str(newer))
        await asyncio.sleep(pause_s)
        status = await cluster.call(
            "diegod.v1.ClusterService/GetBbsStatus", GetBbsStatusRequest(), timeout_s
        )
        _SEEN[cluster] = status.cluster_format
