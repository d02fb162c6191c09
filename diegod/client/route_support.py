"""Checks that the cluster supports route options, which a BBS of release 0.2 stores and ignores."""

from diegod.client.cluster_format import require_format_4
from diegod.client.interfaces import Cluster
from diegod.models.network.route_options import has_options
from diegod.v1.definition_pb2 import Routes


async def require_route_support(cluster: Cluster, routes: Routes, timeout_s: float) -> None:
    """Raise DomainError if these routes would be served without their options."""
    if has_options(routes):
        await require_format_4(cluster, "route options", timeout_s)
