"""The state of the routers and of their HTTPS certificates."""

from diegod.client.interfaces import Cluster
from diegod.models.errors import DomainError, Reason
from diegod.rpc.methods.cluster import IngressApi
from diegod.v1.ingress_pb2 import GetIngressReply, GetIngressRequest, RetryCertificatesRequest


class Ingress:
    """Queries about routers and certificates, available as `Client.ingress`."""

    def __init__(self, cluster: Cluster, timeout_s: float) -> None:
        self._cluster = cluster
        self._timeout_s = timeout_s

    async def get(self) -> GetIngressReply:
        """Return the routers and certificates. The reply is empty if the leader runs 0.2."""
        try:
            reply = await IngressApi.GET.call(self._cluster, GetIngressRequest(), self._timeout_s)
        except DomainError as error:
            if error.reason is not Reason.UNIMPLEMENTED:
                raise
            return GetIngressReply()
        return reply

    async def retry_certificates(
        self, process_guid: str, *, failed_before: float | None = None
    ) -> dict[str, int]:
        """Repeat an LRP's failed ACME orders. Return the seconds until each is due, by host name.

        `failed_before` is a Unix time. The result is empty if the leader runs 0.5 or earlier.
        """
        request = RetryCertificatesRequest(process_guid=process_guid)
        if failed_before is not None:
            request.failed_before.seconds = int(failed_before)
        method = IngressApi.RETRY_CERTIFICATES
        try:
            reply = await method.call(self._cluster, request, self._timeout_s)
        except DomainError as error:
            if error.reason is not Reason.UNIMPLEMENTED:
                raise
            return {}
        return dict(reply.wait_s)
