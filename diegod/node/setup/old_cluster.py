"""Detects that the cluster of a backup still runs, before a rebuild takes over its archives.

An open port proves nothing, because another machine can have the old address. So a member must
have a certificate from the cluster's CA. It must also know a leader: a lone survivor does nothing.
"""

import asyncio
from collections.abc import Sequence

from diegod.models.errors import DomainError
from diegod.process.statuses import FAILED, StartError
from diegod.raftbbs.api.auth.issuer import Issuer
from diegod.rpc.channel import GrpcDialer
from diegod.rpc.methods.cluster import ClusterApi
from diegod.security.credentials import MemoryIdentity, channel_credentials
from diegod.security.identity import Role
from diegod.security.request import new_request
from diegod.v1.cluster_pb2 import GetBbsStatusRequest

_TIMEOUT_S = 5.0
#: A member without a leader is queried once a second, for longer than an election takes.
_ATTEMPTS = 8
_CERTIFICATE_LIFE_S = 3600.0


async def require_lost(addresses: Sequence[str], issuer: Issuer) -> None:
    """Raise StartError if a member at one of these addresses has a leader."""
    # The living cluster can have removed any user since the backup, so the caller is a new brain.
    key, csr = new_request(Role.BRAIN, "rebuild-check", ["rebuild-check.invalid"])
    request = issuer.parse(csr)
    certificate = issuer.sign(request, _CERTIFICATE_LIFE_S)
    period = issuer.now, issuer.now + _CERTIFICATE_LIFE_S
    identity = MemoryIdentity(request.principal, issuer.trusted, certificate, key, *period)
    dialer = GrpcDialer(lambda: channel_credentials(identity))
    try:
        leaders = await asyncio.gather(*(_leader_at(dialer, each) for each in addresses))
    finally:
        await dialer.close()
    for address, leader in zip(addresses, leaders, strict=True):
        if leader:
            raise StartError(
                f"cluster {issuer.authority.cluster} still runs at {address}, with the leader "
                f"{leader}. A rebuild would take over its backups and repeat its scheduled tasks. "
                "Stop its machines first, or add --drill",
                FAILED,
            )


async def _leader_at(dialer: GrpcDialer, address: str) -> str:
    for _ in range(_ATTEMPTS):
        try:
            request = GetBbsStatusRequest()
            status = await dialer.call(address, ClusterApi.GET_BBS_STATUS, request, _TIMEOUT_S)
        except DomainError:
            break
        if status.leader_id:
            return str(status.leader_id)
        await asyncio.sleep(1)
    return ""
