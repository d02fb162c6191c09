"""The state of the routers and of their HTTPS certificates."""

from diegod.client.interfaces import Cluster
from diegod.rpc.methods.cluster import IngressApi
from diegod.v1.ingress_pb2 import GetIngressReply, GetIngressRequest, RetryCertificatesRequest


class Ingress:
    """Queries about routers and certificates, available as `Client.ingress`."""

    def __init__(self, cluster: Cluster, timeout_s: float) -> None:
        self._cluster = cluster
        self._timeout_s = timeout_s

    async def get(self) -> GetIngressReply:
        """Return the routers and certificates."""
        return await IngressApi.GET.call(self._cluster, GetIngressRequest(), self._timeout_s)

    async def retry_certificates(
        self, process_guid: str, *, failed_before: float | None = None
    ) -> dict[str, int]:
        """Repeat an LRP's failed ACME orders. Return the seconds until each is due, by host name.

        `failed_before` is a Unix time.
        """
        request = RetryCertificatesRequest(process_guid=process_guid)
        if failed_before is not None:
            request.failed_before.seconds = int(failed_before)
        reply = await IngressApi.RETRY_CERTIFICATES.call(self._cluster, request, self._timeout_s)
        return dict(reply.wait_s)
