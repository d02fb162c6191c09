"""Machines: join tokens, certificate issuance by the cluster's CA, and machine removal."""

from collections.abc import Sequence

from diegod.client.interfaces import Cluster
from diegod.rpc.methods.cluster import MachineApi
from diegod.v1 import machine_pb2 as api
from diegod.world import Ids

_ID_DIGITS = 10


class Machines:
    """Operations on machines, join tokens and the CA, available as `Client.machines`."""

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._cluster = cluster
        self._ids = ids
        self._timeout_s = timeout_s

    async def create_token(
        self,
        roles: Sequence[str],
        *,
        uses: int = 1,
        ttl_s: int = 3600,
        zone: str = "",
        cause: str = "",
    ) -> tuple[str, api.MachineToken]:
        """Create a join token that lets `uses` machines join with `roles` within `ttl_s` seconds.

        Return the secret token, which cannot be retrieved again, and the cluster's record of it.
        """
        from diegod.security import tokens
        from diegod.security.identity import Role, parse_role
        from diegod.security.request import new_request

        token_id = self._ids.new_id()[:_ID_DIGITS]
        key, csr = new_request(Role.JOIN, token_id, ())
        request = api.CreateTokenRequest(
            request_id=self._ids.new_id(),
            token_id=token_id,
            roles=roles,
            zone=zone,
            uses=uses,
            ttl_s=ttl_s,
            csr=csr,
            cause=cause,
        )
        reply = await MachineApi.CREATE_TOKEN.call(self._cluster, request, self._timeout_s)
        token = tokens.make_token(
            [parse_role(role) for role in roles], reply.authority, reply.certificate, key
        )
        return tokens.encode(token), reply.token

    async def tokens(self) -> list[api.MachineToken]:
        """Return the records of all join tokens, without their secrets."""
        reply = await MachineApi.LIST_TOKENS.call(
            self._cluster, api.ListTokensRequest(), self._timeout_s
        )
        return list(reply.tokens)

    async def revoke_token(self, token_id: str, cause: str = "") -> int:
        """Revoke a join token, and return the revision. Machines that joined with it remain."""
        request = api.RevokeTokenRequest(
            request_id=self._ids.new_id(), token_id=token_id, cause=cause
        )
        reply = await MachineApi.REVOKE_TOKEN.call(self._cluster, request, self._timeout_s)
        return reply.revision

    async def import_ca(
        self,
        certificate: bytes,
        key: bytes,
        *,
        certificate_life_s: int = 0,
        revoke_previous: bool = False,
        cause: str = "",
    ) -> int:
        """Store a CA's certificate and key (PEM) in the cluster, and return the revision.

        The cluster then issues and renews certificates itself. `certificate_life_s` is the lifetime
        of those certificates; 0 keeps the current setting, which is 90 days by default.
        `revoke_previous` is the last step of an emergency rotation: use it only after all machines
        have certificates from this CA and trust no other.
        """
        request = api.KeepAuthorityRequest(
            request_id=self._ids.new_id(),
            certificate=certificate,
            key=key,
            certificate_life_s=certificate_life_s,
            revoke_previous=revoke_previous,
            cause=cause,
        )
        reply = await MachineApi.KEEP_AUTHORITY.call(self._cluster, request, self._timeout_s)
        return reply.revision

    async def issue_certificate(self, user: str) -> tuple[bytes, bytes, bytes]:
        """Issue a user certificate. Return the key, the certificate and the CA certificate as PEM.

        The key is generated locally.
        """
        from diegod.security.identity import Role
        from diegod.security.request import new_request

        key, csr = new_request(Role.USER, user, ())
        request = api.IssueCertificateRequest(csr=csr)
        reply = await MachineApi.ISSUE_CERTIFICATE.call(self._cluster, request, self._timeout_s)
        return key, reply.certificate, reply.authority

    async def remove(self, node_id: str, cause: str = "") -> int:
        """Revoke all of a machine's current certificates, in every role. Return the revision."""
        request = api.RemoveMachineRequest(
            request_id=self._ids.new_id(), node_id=node_id, cause=cause
        )
        reply = await MachineApi.REMOVE.call(self._cluster, request, self._timeout_s)
        return reply.revision

    async def endpoints(self) -> list[str]:
        """Return the current addresses of the BBS members."""
        return list((await self.addresses()).endpoints)

    async def addresses(self) -> api.ListEndpointsReply:
        """Return the members' addresses, and the public addresses of machines behind NAT."""
        return await MachineApi.LIST_ENDPOINTS.call(
            self._cluster, api.ListEndpointsRequest(), self._timeout_s
        )
