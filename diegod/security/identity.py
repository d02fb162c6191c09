"""Principals: the identity in a certificate, written as `spiffe://CLUSTER/ROLE/ID`.

The URI of a user's revocable credential ends in `/credential/ID`. Earlier releases, which cannot
check its revocation, reject that form.

A certificate identifies exactly one principal, in its only URI subject alternative name. Common
names, organizational units and all other fields are ignored. A principal's permissions are stored
in the BBS.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import lru_cache
from hashlib import sha256
from math import inf

from cryptography import x509

from diegod.security.certificate import (
    CLOCK_SKEW_S,
    alternative_names,
    not_after_s,
    not_before_s,
    parse_certificate,
    utc_text,
)
from diegod.security.errors import SecurityError
from diegod.security.hosts import is_host


class Role(StrEnum):
    USER = "user"
    BBS = "bbs"
    BRAIN = "brain"
    CELL = "cell"
    ROUTER = "router"
    JOIN = "join"  # the holder of a join token, until its machine has its own certificates
    DASHBOARD = "dashboard"  # the dashboard of a member, which can only relay sign-ins
    TASK = "task"  # TASK and LRP are reserved: no such certificate is issued or accepted yet
    LRP = "lrp"


SERVER_ROLES = (Role.BBS, Role.BRAIN, Role.CELL)
ISSUED_ROLES = (Role.USER, *SERVER_ROLES, Role.ROUTER)
_KNOWN_ROLES = (*ISSUED_ROLES, Role.JOIN, Role.DASHBOARD)

# A cluster's name is the host in its URIs. It must be a DNS label to fit a CA's name constraint.
_CLUSTER = re.compile(r"[a-z](?:[a-z0-9-]{0,61}[a-z0-9])?")
# Lower case only, because names that differ only in case are easily confused in a log.
_ID = re.compile(r"[a-z0-9](?:[a-z0-9._-]{0,126}[a-z0-9])?")
#: The number of parsed certificates that are cached, so that they are not parsed on each call.
_CACHE_SIZE = 4096
_URI = re.compile(r"spiffe://([^/]+)/([^/]+)/([^/]+)(?:/credential/([^/]+))?")
CREDENTIAL_ID_DIGITS = 16
CREDENTIAL_ID = re.compile(rf"[0-9a-f]{{{CREDENTIAL_ID_DIGITS}}}")
#: The length differs, because a client chooses its credential's ID, and both share one table.
CERTIFICATE_ID_DIGITS = 20
CERTIFICATE_ID = re.compile(rf"[0-9a-f]{{{CERTIFICATE_ID_DIGITS}}}")


@dataclass(frozen=True)
class Principal:
    """A user or machine role in a cluster. The constructor validates the fields."""

    cluster: str
    role: Role
    id: str
    #: When the certificate was issued, if known. Comparisons ignore this field.
    issued_s: float = field(default=inf, compare=False, repr=False)
    #: Set if a user authenticates with a revocable credential.
    credential_id: str = ""
    #: The ID and the expiry of a user's certificate, unless it is a credential.
    certificate_id: str = field(default="", compare=False, repr=False)
    expires_s: float = field(default=inf, compare=False, repr=False)

    def __post_init__(self) -> None:
        check_cluster(self.cluster)
        if self.role not in _KNOWN_ROLES:
            raise SecurityError(
                f"the role {self.role} cannot be used (it is reserved). "
                f"Use one of {', '.join(ISSUED_ROLES)}."
            )
        if not _ID.fullmatch(self.id) or ".." in self.id:
            raise SecurityError(
                f"{_escape(self.id)} is not a valid {self.role} id (it must have 1 to 128 "
                "characters from a-z, 0-9, '.', '_' and '-', start and end with a letter or digit, "
                "and not contain '..'). Choose another id."
            )
        if self.credential_id and not (
            self.role is Role.USER and CREDENTIAL_ID.fullmatch(self.credential_id)
        ):
            raise SecurityError(
                f"{_escape(self.credential_id)} is not a valid credential ID for {self} (only "
                "users have credentials, with hexadecimal IDs). Create one: "
                "diegod user credentials NAME"
            )

    @property
    def uri(self) -> str:
        credential = f"/credential/{self.credential_id}" if self.credential_id else ""
        return f"spiffe://{self.cluster}/{self.role}/{self.id}{credential}"

    def __str__(self) -> str:
        return f"{self.role}/{self.id}"


def check_cluster(name: str) -> None:
    if not _CLUSTER.fullmatch(name):
        raise SecurityError(
            f"{_escape(name)} is not a valid cluster name (it must have 1 to 63 characters from "
            "a-z, 0-9 and '-', start with a letter, and not end with '-'). Choose another name."
        )


def parse_role(text: str) -> Role:
    try:
        return Role(text)
    except ValueError as error:
        raise SecurityError(
            f"unknown role {_escape(text)} (role names must match exactly). "
            f"Use one of {', '.join(ISSUED_ROLES)}."
        ) from error


def parse_uri(uri: str) -> Principal:
    """Parse a principal's URI. Raise SecurityError unless it is in canonical form."""
    match = _URI.fullmatch(uri)
    if match is None:
        raise SecurityError(
            f"{_escape(uri)} is not a valid identity (expected spiffe://CLUSTER/ROLE/ID). "
            "Use a certificate from this cluster's CA."
        )
    cluster, role, principal_id, credential_id = match.groups("")
    return Principal(cluster, parse_role(role), principal_id, credential_id=credential_id)


def principal_from_certificate(certificate: bytes | x509.Certificate) -> Principal:
    """Return the principal of a PEM or DER certificate. The caller must verify its signature."""
    if isinstance(certificate, bytes):
        certificate = parse_certificate(certificate)
    names = alternative_names(certificate)
    return _parse_single_uri(
        str(name.value) for name in names if not isinstance(name, (x509.DNSName, x509.IPAddress))
    )


def principal_from_auth_context(auth_context: Mapping[str, Iterable[bytes]]) -> Principal:
    """Return the caller's principal from gRPC's `context.auth_context()`.

    gRPC has verified the signatures, but returns the names without their types. So every name that
    is not a valid host counts as a URI, and a certificate cannot hide a second identity.
    """
    names = tuple(auth_context.get("x509_subject_alternative_name", ()))
    return _principal_among(names, tuple(auth_context.get("x509_pem_cert", ())))


@lru_cache(_CACHE_SIZE)
def _principal_among(names: tuple[bytes, ...], pems: tuple[bytes, ...]) -> Principal:
    """Return the principal in a certificate's alternative names. Cached, as every RPC needs it."""
    # A non-ASCII byte becomes a character that no valid name contains.
    texts = [name.decode("ascii", errors="replace") for name in names]
    principal = _parse_single_uri(text for text in texts if not is_host(text))
    return with_certificate(principal, pems[0]) if pems else principal


def with_certificate(principal: Principal, pem: bytes) -> Principal:
    """Add the facts that revocation depends on.

    The ID omits the signature, because anyone can derive a second valid ECDSA signature.
    """
    certificate = parse_certificate(pem)
    principal = replace(principal, issued_s=not_before_s(certificate) + CLOCK_SKEW_S)
    if principal.role is not Role.USER or principal.credential_id:
        return principal
    digest = sha256(certificate.tbs_certificate_bytes).hexdigest()[:CERTIFICATE_ID_DIGITS]
    return replace(principal, certificate_id=digest, expires_s=not_after_s(certificate))


def require_unexpired(auth_context: Mapping[str, Iterable[bytes]], now: float) -> float:
    """Return the expiry time of the caller's certificate.

    Raise SecurityError if it has expired since the connection was opened.
    """
    expiry = min((_expiry_s(pem) for pem in auth_context.get("x509_pem_cert", ())), default=inf)
    if expiry < now:
        raise SecurityError(
            f"your certificate expired ({utc_text(expiry)}, while you were connected). "
            "Request a new one and connect again."
        )
    return expiry


@lru_cache(_CACHE_SIZE)
def _expiry_s(pem: bytes) -> float:
    """Return a certificate's expiry time. Cached, because each call on a connection needs it."""
    return not_after_s(parse_certificate(pem))


def check_server(peer_certificate: bytes, expected_cluster: str, expected_role: Role) -> Principal:
    """Return the server's principal. Raise SecurityError if its cluster or role is unexpected."""
    principal = principal_from_certificate(peer_certificate)
    if principal.cluster != expected_cluster:
        raise SecurityError(
            f'this is cluster "{principal.cluster}", not "{expected_cluster}" '
            f"(its certificate is for {principal.uri}). Check the address."
        )
    if principal.role != expected_role:
        raise SecurityError(
            f"this is {principal}, not a {expected_role} (its certificate is for "
            f"{principal.uri}). Check the port."
        )
    return principal


def _parse_single_uri(uris: Iterable[str]) -> Principal:
    found = list(uris)
    if len(found) != 1:
        raise SecurityError(
            f"the certificate has no valid identity (it has {len(found)} URIs, but needs exactly "
            "one). Use a certificate from this cluster's CA."
        )
    return parse_uri(found[0])


def _escape(text: str) -> str:
    """Escape and truncate untrusted text, so that it is safe for a terminal or a log."""
    return ascii(text if len(text) <= 160 else text[:160] + "…")
