"""Opens the connection to a cluster: loads certificates, creates channels, diagnoses failures.

Only this module, `discovery` and `member_paths` depend on gRPC and TLS.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

from diegod.client.discovery import DiscoveringClient
from diegod.client.interfaces import Cluster
from diegod.client.member_paths import ChosenMemberDialer, MemberDialer, SocketDialer, TunnelDialer
from diegod.config.contexts import ClusterTarget, TlsFiles
from diegod.config.credentials_variable import InlineTls
from diegod.models.errors import DomainError, Reason
from diegod.models.network.host_port import translated
from diegod.rpc.channel import GrpcDialer
from diegod.rpc.client import ClusterClient
from diegod.rpc.methods.cluster import MachineApi
from diegod.security.credential_identity import expiry_warnings, load_credential
from diegod.security.credentials import (
    Identity,
    IdentitySource,
    MemoryIdentity,
    RoleTlsFiles,
    certificate_warnings,
    channel_credentials,
    load_from,
)
from diegod.security.hosts import split_address
from diegod.security.identity import Role
from diegod.v1.machine_pb2 import ListEndpointsReply
from diegod.world import Clock, RandomIds, SystemClock

if TYPE_CHECKING:
    from diegod.client.ssh.tunnel import SshTunnel
    from diegod.security.diagnosis import Diagnosis

_RELAY_S = 4.0


async def _no_findings(timeout_s: float) -> Sequence["Diagnosis"]:
    return ()


async def _no_preparation() -> None:
    pass


@dataclass(frozen=True)
class Connection:
    """An open connection to a cluster."""

    cluster: Cluster
    close: Callable[[], Awaitable[None]]
    #: Probes each address over TLS, to explain a failure that has no better error message.
    diagnose: Callable[[float], Awaitable[Sequence["Diagnosis"]]] = _no_findings
    #: Returns a connection to the single member at an address. If None, any member may respond.
    at: Callable[[str], Cluster] | None = None
    #: Returns one warning for each of the client's certificates that expires within a week.
    endings: Callable[[], Sequence[str]] = tuple
    #: The user name in the client's certificate.
    user: str = ""
    #: The configured addresses of BBS members.
    addresses: tuple[str, ...] = ()
    #: The CA certificates that the client trusts.
    ca_pem: bytes = b""
    #: Returns the address of a member that has responded, or "" if that is not known.
    responding: Callable[[], str] = str
    #: Opens the separate connection for uploads and pulls in the background.
    prepare_transfer: Callable[[], Awaitable[None]] = _no_preparation
    #: The tunnel that carries all calls, if the context connects through SSH.
    tunnel: "SshTunnel | None" = None

    def member(self, address: str) -> Cluster:
        """Return a connection to the member at `address`, for requests about that member."""
        return self.cluster if self.at is None else self.at(address)

    def member_addresses(self, reply: ListEndpointsReply) -> list[str]:
        """Return the addresses that the members have on this client's side of a NAT."""
        is_inside = self.responding() in reply.endpoints
        return translated(reply.endpoints, {} if is_inside else reply.public_hosts)


def _ignore_reload_failure(why: str) -> None:
    """Ignore unusable new certificate files. The old ones are used until they expire."""


def connect(target: ClusterTarget, *, socket: str = "") -> Connection:
    """Create a connection without sending anything yet. A Unix `socket` replaces the addresses.

    Raise SecurityError if the client's certificate, key or CA certificate cannot be used.
    """
    clock = SystemClock()
    latest = _identity_source(target, clock)
    grpc = GrpcDialer(lambda: channel_credentials(latest()), latest)
    dialer = SocketDialer(grpc, socket) if socket else MemberDialer(grpc)
    if tunnel := _tunnel_of(target):
        dialer = TunnelDialer(grpc, tunnel)
    cluster = ClusterClient(dialer, target.addresses, clock, RandomIds())
    if (cache := target.member_cache) and not tunnel:
        cluster = DiscoveringClient(dialer, target.addresses, clock, RandomIds(), cache)

    chosen: MemberDialer = ChosenMemberDialer(grpc, partial(_relay_to, cluster))
    if tunnel:
        chosen = TunnelDialer(grpc, tunnel, is_chosen=True)

    def at(address: str) -> Cluster:
        return ClusterClient(chosen, (address,), clock, RandomIds())

    async def close() -> None:
        await asyncio.gather(chosen.close(), dialer.close())

    async def probe(timeout_s: float) -> Sequence["Diagnosis"]:
        from diegod.security.diagnosis import diagnose  # only after a failure

        if tunnel:
            return [await _diagnose_tunnel(tunnel, latest(), timeout_s, target.context)]
        probes = (
            diagnose(address, latest(), timeout_s, context=target.context)
            for address in dict.fromkeys([*target.addresses, *cluster.addresses])
        )
        return await asyncio.gather(*probes)

    def endings() -> Sequence[str]:
        identity = latest()
        if isinstance(identity, MemoryIdentity):
            return expiry_warnings(identity, clock.wall())
        return certificate_warnings(identity, clock.wall())

    first = latest()
    return Connection(
        cluster,
        close,
        probe,
        at,
        endings,
        first.principal.id,
        target.addresses,
        first.ca_pem,
        lambda: cluster.reader_address,
        lambda: dialer.prepare_transfer(cluster.reader_address),
        tunnel,
    )


def _tunnel_of(target: ClusterTarget) -> "SshTunnel | None":
    if not target.ssh:
        return None
    from diegod.client.ssh.tunnel import SshTunnel  # other contexts do not need it

    return SshTunnel(target.ssh, split_address(target.addresses[0])[1])


async def _diagnose_tunnel(
    tunnel: "SshTunnel", identity: Identity | MemoryIdentity, timeout_s: float, context: str
) -> "Diagnosis":
    from diegod.security.diagnosis import Diagnosis, Kind, diagnose

    try:
        local = await tunnel.address()
    except DomainError as error:
        return Diagnosis(Kind.UNREACHABLE, error.message)
    found = await diagnose(local, identity, timeout_s, context=context)
    if found.kind not in (Kind.NOT_TLS, Kind.TIMED_OUT):  # ssh closes what it cannot forward
        return replace(found, line=f"through SSH to {tunnel.destination}: {found.line}")
    return Diagnosis(
        Kind.NOTHING_LISTENS,
        f"no answer from port {tunnel.remote_port} of {tunnel.destination} (through SSH). Check "
        "`systemctl status diegod-control` there, and that its sshd has AllowTcpForwarding yes",
        f"{tunnel.destination} (through SSH)",
    )


async def _relay_to(cluster: ClusterClient, address: str) -> str:
    """Return the address of a member that can forward calls to `address`, or ""."""
    with suppress(DomainError):
        reply = await MachineApi.LIST_ENDPOINTS.call(
            cluster, MachineApi.LIST_ENDPOINTS.request(), _RELAY_S
        )
        if reply.own_endpoint and address in reply.endpoints:
            return cluster.reader_address
    return ""


async def is_accepted(
    identity: Identity, address: str, timeout_s: float = 5.0, tunnel: "SshTunnel | None" = None
) -> bool:
    """Return whether a member answers a call with this identity: that of the tunnel, if any."""
    grpc = GrpcDialer(lambda: channel_credentials(identity))
    dialer = TunnelDialer(grpc, tunnel) if tunnel else MemberDialer(grpc)
    try:
        await dialer.call(
            address, MachineApi.LIST_ENDPOINTS, MachineApi.LIST_ENDPOINTS.request(), timeout_s
        )
    except DomainError as error:
        return error.reason is Reason.PERMISSION_DENIED
    finally:
        await dialer.close()
    return True


def _identity_source(
    target: ClusterTarget, clock: Clock
) -> Callable[[], Identity | MemoryIdentity]:
    """Return a function that returns the current identity. Files are reloaded when they change."""
    if isinstance(target.tls, InlineTls):
        fixed = load_credential(target.tls.parts, clock.wall())
        return lambda: fixed
    identity = identity_of(target.tls, clock.wall(), target.cluster or None)
    return IdentitySource(identity, clock, _ignore_reload_failure).latest


def identity_of(files: TlsFiles, now: float, cluster: str | None = None) -> Identity:
    """Load the user's identity from the TLS files. Raise SecurityError if they are unusable."""
    folder = RoleTlsFiles(Role.USER, files.ca_cert, files.client_cert, files.client_key)
    return load_from(folder, now, cluster)
