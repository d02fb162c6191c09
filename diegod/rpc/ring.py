"""The BBS client for brains and cells: submits commands, watches rows and renews leases."""

from collections.abc import AsyncIterator, Iterable, Sequence

from diegod.internal.v1.command_pb2 import Command, Outcome, RegisterRouter
from diegod.internal.v1.node_history_pb2 import ListHistoryEventsRequest
from diegod.internal.v1.ring_pb2 import (
    AccessLogAnswer,
    AccessLogQuery,
    JoinNetworkRequest,
    KeepCertificateRequest,
    KeepMeshNodeRequest,
    ListVersions,
    MeshNode,
    ReadCertificatesRequest,
    ReadLoadReply,
    ReadLoadRequest,
    ReadLoginReply,
    ReadLoginRequest,
    ReadMeshReply,
    ReadMeshRequest,
    ReadRouteUsersReply,
    ReadRouteUsersRequest,
    ReadSecretsReply,
    ReadSecretsRequest,
    RenewReply,
    RenewRequest,
    ReportAlarmsRequest,
    ReportPeersRequest,
    ReportRouterReply,
    ReportRouterRequest,
    ReportTrafficRequest,
    SharedCertificate,
    SubmitReply,
    SubmitRequest,
    WatchServicesReply,
    WatchServicesRequest,
)
from diegod.models.cluster.size import RECONNECT_SPREAD_S
from diegod.models.definitions.features import CLUSTER_NETWORK, DASHBOARD_ROUTE, ROUTER_FEATURES
from diegod.models.errors import DomainError, Reason
from diegod.rpc.client import ClusterClient
from diegod.rpc.methods.internal import NodeHistoryApi, RingApi
from diegod.rpc.network_position import complete_updates
from diegod.rpc.polled_list import PolledList
from diegod.rpc.request_stream import RequestStream
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.event_pb2 import WatchReply, WatchRequest
from diegod.v1.history_pb2 import HistoryEvent
from diegod.v1.record_pb2 import NetworkNode, PeerProblem

_RENEW_TIMEOUT_S = 3.0
_SUBMIT_TIMEOUT_S = 10.0
#: Any member answers from its own state, which may be behind the version.
_MESH_AGE_S = 60.0


class RingClient:
    """The BBS client of one brain or cell. Each lease has a long-lived stream to the leader."""

    def __init__(self, client: ClusterClient) -> None:
        self._client = client
        self._streams: dict[tuple[str, str], RequestStream] = {}
        self._is_large = False
        self._spare_s = 0.0  # a long lease leaves more time for a renewal
        #: As of the last renewal of a cell's lease.
        self.versions = ListVersions()
        self._mesh = PolledList(self._read_mesh, lambda: self.versions.mesh, lambda _: _MESH_AGE_S)

    @property
    def cluster(self) -> ClusterClient:
        return self._client

    async def submit(self, commands: Sequence[Command]) -> Sequence[Outcome]:
        """Submit commands, and return their outcomes in order.

        Raises UNAVAILABLE (nothing applied) or UNKNOWN_OUTCOME.
        """
        request = SubmitRequest(commands=commands)
        streamed = await self._submit_on_stream(request) if self._is_large else None
        reply = streamed or await RingApi.SUBMIT.call(self._client, request)
        return reply.outcomes

    async def _submit_on_stream(self, request: SubmitRequest) -> SubmitReply | None:
        """Submit on the open stream.

        Return None if nothing was applied, and a regular call should find the leader.
        """
        try:
            reply: SubmitReply = await self._stream(RingApi.SUBMIT_EACH.name).call(
                request, _SUBMIT_TIMEOUT_S
            )
        except TimeoutError:
            raise DomainError(Reason.UNKNOWN_OUTCOME, "the BBS did not respond in time") from None
        except DomainError as error:
            if error.reason is Reason.NOT_LEADER:
                return None
            if error.reason is Reason.UNAVAILABLE:  # a stream can be closed during a write
                raise DomainError(Reason.UNKNOWN_OUTCOME, error.message) from None
            raise
        return reply

    def watch(self, request: WatchRequest) -> AsyncIterator[WatchReply]:
        return self._client.watch(request)

    def watch_services(
        self, from_revision: int, *, for_cell: bool = False
    ) -> AsyncIterator[WatchServicesReply]:
        """Stream the services, then each change. Raises COMPACTED if a new snapshot is needed.

        With `for_cell`, the BBS sends the cluster network as this cell may reach it.
        """
        features = ROUTER_FEATURES | {CLUSTER_NETWORK} if for_cell else ROUTER_FEATURES
        request = WatchServicesRequest(from_revision=from_revision, features=sorted(features))
        request.features.append(DASHBOARD_ROUTE)
        request.variable_progress = for_cell  # For 0.6 only: its members need this request.
        return self._client.follow(
            RingApi.WATCH_SERVICES.name, request, complete_updates if for_cell else None
        )

    async def join_network(self, node: NetworkNode) -> NetworkNode:
        """Return this cell's node with its allotted subnets."""
        reply = await RingApi.JOIN_NETWORK.call(self._client, JoinNetworkRequest(node=node))
        return reply.node

    async def register_router(self, request: RegisterRouter) -> None:
        """Report the names and ports that this node's router serves."""
        await RingApi.REGISTER_ROUTER.call(self._client, request)

    async def report_router(self, request: ReportRouterRequest) -> ReportRouterReply:
        """Report this node's router problems and certificates to the leader."""
        return await RingApi.REPORT_ROUTER.call(self._client, request)

    def serve_access_log(
        self, answers: AsyncIterator[AccessLogAnswer]
    ) -> AsyncIterator[AccessLogQuery]:
        """Stream the leader's queries for a router's access log. Raises DomainError."""
        return self._client.duplex(RingApi.SERVE_ACCESS_LOG.name, answers)

    async def list_history_events(self, process_guids: Iterable[str]) -> Sequence[HistoryEvent]:
        request = ListHistoryEventsRequest(process_guids=process_guids)
        reply = await NodeHistoryApi.LIST_EVENTS.call(self._client, request)
        return reply.events

    async def read_login(self, host: str) -> ReadLoginReply:
        """Return the cluster's login for a registry. For cells only."""
        return await RingApi.READ_LOGIN.call(self._client, ReadLoginRequest(host=host))

    async def read_secrets(self, request: ReadSecretsRequest) -> ReadSecretsReply:
        """Return the secrets of a workload that is placed on this cell. For cells only."""
        return await RingApi.READ_SECRETS.call(self._client, request)

    async def read_certificates(self) -> Sequence[SharedCertificate]:
        """Return the certificates that routers share. For routers only."""
        reply = await RingApi.READ_CERTIFICATES.call(self._client, ReadCertificatesRequest())
        return reply.certificates

    async def keep_certificate(self, certificate: SharedCertificate) -> bool:
        """Store a shared certificate.

        Return False if the stored version has changed since it was read.
        """
        request = KeepCertificateRequest(certificate=certificate)
        reply = await RingApi.KEEP_CERTIFICATE.call(self._client, request)
        return reply.is_kept

    async def read_route_users(self, request: ReadRouteUsersRequest) -> ReadRouteUsersReply:
        """Return the password hashes for basic authentication that have changed."""
        return await RingApi.READ_ROUTE_USERS.call(self._client, request)

    async def read_mesh(self, *, lists_cells: bool) -> ReadMeshReply:
        """Return the machines of the encrypted mesh."""
        return await (self._read_mesh(lists_cells=True) if lists_cells else self._mesh.poll())

    async def _read_mesh(self, *, lists_cells: bool = False) -> ReadMeshReply:
        return await RingApi.READ_MESH.call(self._client, ReadMeshRequest(lists_cells=lists_cells))

    async def keep_mesh_node(self, node: MeshNode) -> None:
        """Store this machine's public key for the mesh."""
        await RingApi.KEEP_MESH_NODE.call(self._client, KeepMeshNodeRequest(node=node))
        self._mesh.invalidate()

    async def report_traffic(self, request: ReportTrafficRequest) -> None:
        """Send request counts to the leader."""
        await RingApi.REPORT_TRAFFIC.call(self._client, request)

    async def read_load(self, request: ReadLoadRequest) -> ReadLoadReply:
        """Return the metrics of autoscaled LRPs. For the brain only."""
        return await RingApi.READ_LOAD.call(self._client, request)

    async def report_peers(self, problems: Sequence[PeerProblem]) -> None:
        """Send all of this cell's current problems to the leader, which stores them for 15 s."""
        await RingApi.REPORT_PEERS.call(self._client, ReportPeersRequest(problems=problems))

    async def report_alarms(self, alarms: Sequence[Alarm], clone_name: str = "") -> None:
        """Send all of this node's current alarms."""
        request = ReportAlarmsRequest(alarms=alarms, clone_name=clone_name)
        await RingApi.REPORT_ALARMS.call(self._client, request)

    async def renew(self, request: RenewRequest) -> RenewReply:
        """Renew a lease.

        Raises DomainError if there is no reply; the lease then still counts from its last renewal.
        """
        stream = self._stream(RingApi.RENEW.name, request.cell_id or request.lock_name)
        # The cell leaves a frozen leader quickly, but a new leader has many streams to accept.
        extra_s = self._client.queueing_s
        timeout_s = _RENEW_TIMEOUT_S + (
            min(extra_s, self._spare_s) if stream.has_replied else extra_s
        )
        try:
            reply: RenewReply = await stream.call(request, timeout_s)
        except TimeoutError:
            raise DomainError(Reason.UNAVAILABLE, "the lease was not renewed in time") from None
        self.versions, self._is_large = reply.versions, bool(reply.watch_address)
        self._spare_s = max(0.0, reply.ttl_ms / 4000 - _RENEW_TIMEOUT_S)
        self._client.assigned.assign(reply.watch_address)
        self._client.retry_spread_s = RECONNECT_SPREAD_S if self._is_large else 0.0
        return reply

    async def close(self) -> None:
        for stream in [*self._streams.values()]:
            await stream.close()

    def _stream(self, name: str, key: str = "") -> RequestStream:
        stream = self._streams.get((name, key))
        if stream is None or stream.ended:
            stream = self._streams[name, key] = RequestStream(self._client, name)
        return stream
