"""Checks that the cluster supports route options, which a BBS of release 0.2 stores and ignores."""

import asyncio

from diegod.client.interfaces import Cluster
from diegod.models.errors import DomainError, Reason
from diegod.models.network.name_support import format_obstacle
from diegod.models.network.route_options import has_options
from diegod.v1.cluster_pb2 import GetBbsStatusRequest
from diegod.v1.definition_pb2 import Routes

#: A new cluster raises its format shortly after its first election.
_PAUSES_S = (0.0, 0.2, 0.8, 2.0)


async def require_route_support(cluster: Cluster, routes: Routes, timeout_s: float) -> None:
    """Raise DomainError if these routes would be served without their options."""
    if not has_options(routes):
        return
    for pause_s in _PAUSES_S:
        await asyncio.sleep(pause_s)
        status = await cluster.call(
            "diegod.v1.ClusterService/GetBbsStatus", GetBbsStatusRequest(), timeout_s
        )
        if not format_obstacle(status.cluster_format):
            return
    why = "route options need cluster format 4: upgrade every BBS member first"
    raise DomainError(Reason.INVALID_REQUEST, why)
