"""Loads a role's certificate and builds its server and channel credentials."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import grpc
import structlog

from diegod.config.schema import Settings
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

_log = structlog.get_logger("tls")


@dataclass(frozen=True)
class RoleIdentity:
    source: IdentitySource

    def server(self) -> grpc.ServerCredentials:
        return server_credentials(self.source)

    def dialer(self) -> GrpcDialer:
        """Return a dialer that reopens its channels when the certificate is replaced."""
        source = self.source
        return GrpcDialer(
            lambda: channel_credentials(source.current), source.latest, source.latest_ca_removals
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
    return RoleIdentity(IdentitySource(identity, clock, on_problem, on_expiry))
