"""Reads the names, dates and issuer of a certificate.

`identity` determines which user or machine a certificate identifies.
"""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding

from diegod.security.errors import SecurityError
from diegod.security.hosts import MEMBER_NAME

#: Certificates are backdated by this much, so that a machine whose clock is behind accepts them.
CLOCK_SKEW_S = 300.0


def parse_certificate(data: bytes, label: str = "this") -> x509.Certificate:
    """Parse a DER certificate, or the first of a PEM chain. `label` names it in the error."""
    return parse_chain(data, label)[0]


def parse_chain(data: bytes, label: str = "this") -> list[x509.Certificate]:
    """Parse a DER certificate, or all certificates of a PEM chain."""
    try:
        if b"-----BEGIN" in data:
            return x509.load_pem_x509_certificates(data)
        return [x509.load_der_x509_certificate(data)]
    except ValueError as error:
        raise SecurityError(
            f"{label} is not a certificate (it is not in PEM or DER format). Restore it from your "
            "copy, or request a new one."
        ) from error


def parse_authorities(pem: bytes, label: str) -> list[x509.Certificate]:
    """Parse the CAs in a `ca.crt`. There is one, or two during a CA rotation."""
    try:
        return x509.load_pem_x509_certificates(pem)
    except ValueError as error:
        raise SecurityError(
            f"{label} is not a CA certificate (it is not in PEM format). Copy it again from your "
            "cluster's CA."
        ) from error


def pem_of(certificates: Iterable[x509.Certificate]) -> bytes:
    """Encode certificates as canonical PEM, which every TLS library can read."""
    return b"".join(each.public_bytes(Encoding.PEM) for each in certificates)


def alternative_names(
    certificate: x509.Certificate | x509.CertificateSigningRequest,
) -> list[x509.GeneralName]:
    """Return all subject alternative names, with their types and in their order."""
    try:
        extension = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
    except x509.ExtensionNotFound:
        return []
    except ValueError as error:
        raise SecurityError(
            "the names in this certificate cannot be read (they are malformed). Issue it again."
        ) from error
    return list(extension.value)


def hosts_of(names: Sequence[x509.GeneralName]) -> list[str]:
    """Return the DNS names and IP addresses among `names` as text, except MEMBER_NAME.

    The names may be untrusted, so terminal control characters are escaped.
    """
    hosts = [str(name.value) for name in names if isinstance(name, (x509.DNSName, x509.IPAddress))]
    return [host if host.isprintable() else ascii(host) for host in hosts if host != MEMBER_NAME]


def has_member_name(certificate: x509.Certificate) -> bool:
    return x509.DNSName(MEMBER_NAME) in alternative_names(certificate)


def is_issued_by(certificate: x509.Certificate, authority: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(authority)
    except (InvalidSignature, ValueError, TypeError):
        return False
    return True


def share_a_key(some: Iterable[x509.Certificate], others: Iterable[x509.Certificate]) -> bool:
    """Compare CAs by their keys, because a CA gets a new certificate if its dates were wrong."""
    keys = [each.public_key() for each in others]
    return any(each.public_key() in keys for each in some)


def not_before_s(certificate: x509.Certificate) -> float:
    return certificate.not_valid_before_utc.timestamp()


def not_after_s(certificate: x509.Certificate) -> float:
    return certificate.not_valid_after_utc.timestamp()


def fingerprint(certificate: x509.Certificate) -> str:
    """Return the SHA-256 of the certificate, in hexadecimal."""
    return certificate.fingerprint(SHA256()).hex()


def utc_text(wall_s: float) -> str:
    """Format a time like `2026-11-22 06:10 UTC`."""
    return datetime.fromtimestamp(wall_s, UTC).strftime("%Y-%m-%d %H:%M UTC")
