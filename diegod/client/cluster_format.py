"""Checks the cluster format before a request with fields that an earlier BBS would ignore."""

from diegod.client.interfaces import Cluster
from diegod.models.definitions.field_formats import NewerFields, format_problem
from diegod.models.errors import DomainError, Reason
from diegod.rpc.methods.cluster import ClusterApi
from diegod.v1.cluster_pb2 import GetBbsStatusRequest


class FormatCheck:
    def __init__(self, cluster: Cluster, timeout_s: float) -> None:
        self._cluster = cluster
        self._timeout_s = timeout_s
        self._seen = 0  # a format is never lowered

    async def require(self, newer: NewerFields | None) -> None:
        """Raise DomainError if the cluster would ignore these fields."""
        if newer is None or self._seen >= newer.cluster_format:
            return
        status = await ClusterApi.GET_BBS_STATUS.call(
            self._cluster, GetBbsStatusRequest(), self._timeout_s
        )
        self._seen = status.cluster_format
        if self._seen < newer.cluster_format:
            raise DomainError(Reason.INVALID_REQUEST, format_problem(self._seen) or str(newer))
