"""Checks the cluster format before a request with fields that an earlier BBS would ignore."""

import asyncio

from diegod.client.interfaces import Cluster
from diegod.models.errors import DomainError, Reason
from diegod.models.network.name_support import format_obstacle
from diegod.v1.cluster_pb2 import GetBbsStatusRequest

#: A new cluster raises its format shortly after its first election.
_PAUSES_S = (0.0, 0.2, 0.8, 2.0)


async def require_format_4(cluster: Cluster, features: str, timeout_s: float) -> None:
    """Raise DomainError before cluster format 4. `features` is a plural noun for the message."""
    for pause_s in _PAUSES_S:
        await asyncio.sleep(pause_s)
        status = await cluster.call(
            "diegod.v1.ClusterService/GetBbsStatus", GetBbsStatusRequest(), timeout_s
        )
        if not format_obstacle(status.cluster_format):
            return
    why = f"{features} need cluster format 4: upgrade every BBS member first"
    raise DomainError(Reason.INVALID_REQUEST, why)
