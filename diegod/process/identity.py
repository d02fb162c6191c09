"""Loads a role's certificate and builds its server and channel credentials."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

import grpc
import structlog

from diegod.config.rules import is_wildcard
from diegod.config.schema import Settings
from diegod.models.network.host_port import join_host_port
from diegod.process.statuses import HOST_FAULT, PERMANENT_FAILURE, StartError
from diegod.rpc.channel import GrpcDialer
from diegod.security.credentials import (
    IdentitySource,
    RoleTlsFiles,
    channel_credentials,
    finish_replacement,
    load_identity,
    server_credentials,
)
from diegod.security.errors import CertificateDateError, SecurityError
from diegod.security.identity import Role
from diegod.world import Clock
from diegod.world.own_address import has_host

_log = structlog.get_logger("tls")


@dataclass(frozen=True)
class RoleIdentity:
    source: IdentitySource
    local: Mapping[str, str] = field(default_factory=dict)  # see GrpcDialer

    def server(self) -> grpc.ServerCredentials:
        return server_credentials(self.source)

    def dialer(self) -> GrpcDialer:
        """Return a dialer that reopens its channels when the certificate is replaced."""
        source = self.source
        return GrpcDialer(
            lambda: channel_credentials(source.current),
            source.latest,
            source.latest_ca_removals,
            self.local,
        )


def load(settings: Settings, role: Role, clock: Clock) -> RoleIdentity:
    """Load the role's identity before any port opens. Raise StartError if peers would reject it."""
    directory = Path(settings.tls.dir)
    on_problem: Callable[[str], None] = lambda line: _log.error("certificate.rejected", why=line)  # noqa: E731
    finish_replacement(RoleTlsFiles.of(directory, role))
    try:
        identity = load_identity(directory, role, clock.wall(), settings.cluster.name)
    except CertificateDateError as error:
        raise StartError(error.message, HOST_FAULT) from None
    except SecurityError as error:
        raise StartError(error.message, PERMANENT_FAILURE) from None
    if identity.principal.id != settings.node.id:
        raise StartError(
            f"the certificate {identity.folder.certificate_file} is for {identity.principal}, but "
            f"this node is {settings.node.id}. Correct [node] id, or use this node's certificate.",
            PERMANENT_FAILURE,
        )
    on_expiry: Callable[[str], None] = lambda line: _log.warning("certificate.expiring", what=line)  # noqa: E731
    source = IdentitySource(identity, clock, on_problem, on_expiry)
    return RoleIdentity(source, local_addresses(settings))


def local_addresses(settings: Settings) -> dict[str, str]:
    """Map the addresses of this machine's roles to those at which it reaches them itself.

    Behind NAT, packets to the advertised address leave the machine, and a firewall may drop them.
    """
    host, bind = settings.node.advertise, settings.node.bind
    if not host or has_host(host):
        return {}
    local = "127.0.0.1" if is_wildcard(bind) else bind
    ports = {"bbs": settings.bbs.port, "brain": settings.brain.port, "cell": settings.cell.port}
    own = (port for role, port in ports.items() if role in settings.roles)
    return {join_host_port(host, port): join_host_port(local, port) for port in own}
