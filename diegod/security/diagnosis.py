"""A TLS probe that finds out why a connection failed. gRPC reports every cause as UNAVAILABLE.

The local files were already checked by `credentials.load_identity`. The probe connects twice: first
only to read the server's certificate, then in the same way as gRPC. A server that rejects the
client's certificate completes the handshake and then closes the connection without sending data. A
server that accepts it sends its HTTP/2 settings.
"""

import asyncio
import socket
import ssl
from dataclasses import dataclass
from enum import StrEnum

from diegod.security.certificate import (
    alternative_names,
    has_member_name,
    hosts_of,
    not_after_s,
    not_before_s,
    parse_certificate,
    utc_text,
)
from diegod.security.credentials import Identity, MemoryIdentity, client_context
from diegod.security.errors import SecurityError
from diegod.security.hosts import MEMBER_NAME, split_address
from diegod.security.identity import Principal, Role, check_server, principal_from_certificate


class Kind(StrEnum):
    WORKS = "works"
    NOTHING_LISTENS = "nothing listens"
    UNREACHABLE = "unreachable"
    TIMED_OUT = "timed out"
    NOT_TLS = "not TLS"
    OTHER_CLUSTER = "other cluster"
    OTHER_CA = "other CA"
    OTHER_HOST = "other host"
    OTHER_ROLE = "other role"
    SERVER_EXPIRED = "server certificate expired"
    SERVER_NOT_YET_VALID = "server certificate not yet valid"
    REFUSED = "certificate refused"


@dataclass(frozen=True)
class Diagnosis:
    kind: Kind
    line: str  # WHAT (WHY). WHAT TO DO.
    summary: str = ""  # ADDRESS (WHY), if the address does not answer


# OpenSSL's codes (x509_vfy.h). Any other code means that the chain does not end at our CA.
_VERIFY_CODES = {
    9: Kind.SERVER_NOT_YET_VALID,
    10: Kind.SERVER_EXPIRED,
    26: Kind.OTHER_ROLE,  # a user's certificate, which is not valid for servers
    62: Kind.OTHER_HOST,
    64: Kind.OTHER_HOST,  # IP address mismatch
}


async def diagnose(
    address: str,
    identity: Identity | MemoryIdentity,
    timeout_s: float,
    *,
    expected_role: Role = Role.BBS,
    context: str = "",
) -> Diagnosis:
    """Connect to `address` like a gRPC client, and return the cause of any failure.

    `context` is the user's name for the cluster. Raise `SecurityError` if the address is malformed.
    """
    host, port = split_address(address)
    probe = _Probe(address, host, port, identity, expected_role, context)
    try:
        async with asyncio.timeout(timeout_s):
            return await probe.run()
    except TimeoutError:
        return probe.timed_out(timeout_s)


@dataclass
class _Probe:
    address: str
    host: str
    port: int
    identity: Identity | MemoryIdentity
    expected_role: Role
    context: str
    connected: bool = False
    server_name: str = ""  # empty: the host

    async def run(self) -> Diagnosis:
        try:
            _, writer = await self._connect()
            try:
                certificate = await self._handshake(writer, _unverified_context())
            except OSError:  # includes `ssl.SSLError`
                return self._not_tls()
            finally:
                writer.transport.abort()
            claimed = _claimed_principal(certificate)
            if claimed and claimed.cluster != self.identity.principal.cluster:
                return self._wrong_cluster(claimed)
            if claimed and has_member_name(parse_certificate(certificate)):
                self.server_name = MEMBER_NAME
            return await self._connect_like_grpc(certificate)
        except OSError as error:
            return self._no_connection(error)

    async def _connect_like_grpc(self, certificate: bytes) -> Diagnosis:
        reader, writer = await self._connect()
        try:
            return await self._check_connection(reader, writer)
        except ssl.SSLCertVerificationError as error:
            return self._untrusted_server(error.verify_code, certificate)
        except OSError:
            return self._client_rejected()
        finally:
            writer.transport.abort()

    async def _check_connection(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> Diagnosis:
        certificate = await self._handshake(writer, client_context(self.identity))
        try:
            server = check_server(certificate, self.identity.principal.cluster, self.expected_role)
        except SecurityError as error:
            return Diagnosis(Kind.OTHER_ROLE, f"{self.address}: {error.message}")
        if isinstance(self.identity, MemoryIdentity):  # the probe cannot send its certificate
            line = f"{self.address} has a valid certificate (it is {server}). Try again."
            return Diagnosis(Kind.WORKS, line)
        greeting = await reader.read(1)
        return self._works(server) if greeting else self._client_rejected()

    async def _connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connect to the first of the host's addresses that accepts, or raise the last error."""
        self.connected = False
        loop = asyncio.get_running_loop()
        found = await loop.getaddrinfo(self.host, self.port, type=socket.SOCK_STREAM)
        failure = OSError("no address")
        for *_, target in found:
            try:
                streams = await asyncio.open_connection(str(target[0]), int(target[1]))
            except OSError as error:
                failure = error
            else:
                self.connected = True
                return streams
        raise failure

    async def _handshake(self, writer: asyncio.StreamWriter, context: ssl.SSLContext) -> bytes:
        """Do the TLS handshake, and return the server's certificate (DER)."""
        await writer.start_tls(context, server_hostname=self.server_name or self.host)
        return writer.get_extra_info("ssl_object").getpeercert(binary_form=True) or b""

    # The message for each result, in the form WHAT (WHY). WHAT TO DO.

    def _works(self, server: Principal) -> Diagnosis:
        return Diagnosis(
            Kind.WORKS,
            f"{self.address} accepts your certificate (it is {server}, you are "
            f"{self.identity.principal}). Certificates are not the problem: try again.",
        )

    def _no_connection(self, error: OSError) -> Diagnosis:
        if isinstance(error, ConnectionRefusedError):
            return Diagnosis(
                Kind.NOTHING_LISTENS,
                f"no answer from {self.address} (connection refused). "
                f"Check the address, or start it there: diegod --role={self.expected_role}",
                f"{self.address} (connection refused)",
            )
        why = (error.strerror or str(error)).lower()
        return Diagnosis(
            Kind.UNREACHABLE,
            f"cannot reach {self.address} ({why}). Check the address and the network.",
            f"{self.address} ({why})",
        )

    def timed_out(self, timeout_s: float) -> Diagnosis:
        if self.connected:
            why, hint = f"connected, but no data for {timeout_s:g} s", "Check the port."
        else:
            why, hint = f"timed out after {timeout_s:g} s", "Check for a firewall that blocks it."
        summary = f"{self.address} ({why})"
        return Diagnosis(Kind.TIMED_OUT, f"no answer from {summary}. {hint}", summary)

    def _not_tls(self) -> Diagnosis:
        return Diagnosis(
            Kind.NOT_TLS,
            f"{self.address} does not use TLS (the handshake failed at the first response). "
            "Another service is listening there: check the port.",
        )

    def _wrong_cluster(self, claimed: Principal) -> Diagnosis:
        expects = (
            f'your context "{self.context}" expects' if self.context else "your certificate is for"
        )
        return Diagnosis(
            Kind.OTHER_CLUSTER,
            f'this is cluster "{claimed.cluster}"; {expects} '
            f'"{self.identity.principal.cluster}" ({self.address} is {claimed.uri}). '
            "Switch to another context, or correct the address.",
        )

    def _untrusted_server(self, verify_code: int, certificate: bytes) -> Diagnosis:
        """Return the diagnosis for a server whose certificate failed verification."""
        kind = _VERIFY_CODES.get(verify_code, Kind.OTHER_CA)
        return Diagnosis(kind, self._untrusted_server_message(kind, certificate))

    def _untrusted_server_message(self, kind: Kind, certificate: bytes) -> str:
        if kind is Kind.OTHER_CA:
            if isinstance(self.identity, MemoryIdentity):
                return (
                    f"{self.address} has a certificate from a different CA (not the one in "
                    "DIEGOD_CREDENTIALS). If the cluster has a new CA, create a new value: "
                    f"diegod user credentials {self.identity.principal.id}"
                )
            return (
                f"{self.address} has a certificate from a different CA (not signed by "
                f"{self.identity.folder.ca_file}). Check that it is your cluster. If the cluster "
                "has a new CA, get its ca.crt and a certificate signed by it: diegod ca issue user "
                "NAME (run by an admin), or for a machine diegod join --replace-certificates"
            )
        parsed = parse_certificate(certificate)
        owner = _claimed_principal(certificate) or self.address
        if kind is Kind.SERVER_EXPIRED:
            return (
                f"the certificate of {owner} expired ({self.address}, "
                f"{utc_text(not_after_s(parsed))}). Check the clock of that machine, and run there "
                "as root: diegod machine renew (with an offline CA: diegod ca csr)"
            )
        if kind is Kind.SERVER_NOT_YET_VALID:
            return (
                f"the certificate of {owner} is not yet valid ({self.address}, not before "
                f"{utc_text(not_before_s(parsed))}). Check the clocks of both machines. If one "
                "was ahead, correct it, and run on that machine as root: diegod machine renew"
            )
        if kind is Kind.OTHER_ROLE:
            return (
                f"{self.address} has the certificate of {owner} (which is for clients only). "
                f"Request a server certificate for it: diegod ca csr --role {self.expected_role}"
            )
        hosts = ", ".join(hosts_of(alternative_names(parsed))) or "no host"
        return (
            f'{owner}\'s certificate is for {hosts}, not for "{self.host}" (a client trusts only '
            f"these names). Use one of them, or request a certificate with --host {self.host}"
        )

    def _client_rejected(self) -> Diagnosis:
        if isinstance(self.identity, MemoryIdentity):
            summary = f"{self.address} (it closed the connection)"
            return Diagnosis(Kind.UNREACHABLE, f"no answer from {summary}. Try again.", summary)
        return Diagnosis(
            Kind.REFUSED,
            f"{self.address} rejected your certificate {self.identity.folder.certificate_file} "
            "(it completed the handshake, then closed the connection). Check that both machines "
            "have the same ca.crt and the correct time.",
        )


def _unverified_context() -> ssl.SSLContext:
    """Return a context without verification or a client certificate.

    Use it only to read the server's certificate, never to send data.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    return context


def _claimed_principal(certificate: bytes) -> Principal | None:
    """Return the principal that an unverified certificate names, or None if it names none."""
    try:
        return principal_from_certificate(certificate)
    except SecurityError:
        return None
