"""Reads the host names, issuer and dates of an HTTPS certificate.

It also creates the self-signed placeholder certificate of the routers.
"""

import re
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import lru_cache

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from diegod.security.certificate import (
    alternative_names,
    fingerprint,
    hosts_of,
    not_after_s,
    not_before_s,
    parse_certificate,
)
from diegod.security.errors import SecurityError

PLACEHOLDER_NAME = "no certificate for this host name"
_BEGIN = "-----BEGIN CERTIFICATE-----"
#: The valid host names. Others match no request, and could inject syntax into a proxy's
#: configuration.
_HOSTNAME = re.compile(r"(\*\.)?[a-z0-9_:][a-z0-9_.:-]{0,252}")
_ISSUER_CHARACTERS_MAX = 130


@dataclass(frozen=True)
class CertificateFacts:
    hostnames: tuple[str, ...]  # lower case
    issuer: str  # printable
    issuer_organization: str
    not_before_s: float
    not_after_s: float
    fingerprint: str
    key_type: str  # "ECDSA", "RSA" or "other"

    @property
    def lifetime_s(self) -> float:
        return self.not_after_s - self.not_before_s


@lru_cache(maxsize=16_384)
def facts_of(pem: str) -> CertificateFacts:
    """Describe the first certificate in PEM text, which may start with a private key.

    Raises SecurityError.
    """
    certificate = parse_certificate(pem[max(0, pem.find(_BEGIN)) :].encode(), "it")
    try:
        organization = _attribute(certificate.issuer, x509.NameOID.ORGANIZATION_NAME)
        common_name = _attribute(certificate.issuer, x509.NameOID.COMMON_NAME)
        hostnames, key_type = _hostnames(certificate), _key_type(certificate)
    except (ValueError, UnsupportedAlgorithm, x509.DuplicateExtension) as error:
        raise SecurityError(f"the certificate is malformed: {error}") from error
    issuer = common_name if organization in common_name else f"{organization} {common_name}"
    printable = "".join(each if each.isprintable() else "?" for each in issuer.strip())
    return CertificateFacts(
        hostnames,
        printable[:_ISSUER_CHARACTERS_MAX],
        organization,
        not_before_s(certificate),
        not_after_s(certificate),
        fingerprint(certificate),
        key_type,
    )


def new_placeholder() -> str:
    """Return a self-signed certificate that is valid for no host name, with its key.

    The key is RSA, because HAProxy would prefer an ECDSA placeholder to a site's RSA certificate.
    """
    key = rsa.generate_private_key(65_537, 2048)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, PLACEHOLDER_NAME)])
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
        .not_valid_before(datetime(2020, 1, 1, tzinfo=UTC))
        .not_valid_after(datetime(2120, 1, 1, tzinfo=UTC))
        .sign(key, SHA256())
    )
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return (certificate.public_bytes(Encoding.PEM) + private).decode()


def _hostnames(certificate: x509.Certificate) -> tuple[str, ...]:
    """Return the certificate's valid host names.

    As in TLS clients, the common name counts only if there is no DNS subject alternative name.
    """
    alternatives = alternative_names(certificate)
    names = hosts_of(alternatives)
    if not any(isinstance(each, x509.DNSName) for each in alternatives):
        names.append(_attribute(certificate.subject, x509.NameOID.COMMON_NAME))
    return tuple(dict.fromkeys(filter(_HOSTNAME.fullmatch, map(str.lower, names))))


def _attribute(name: x509.Name, oid: x509.ObjectIdentifier) -> str:
    return next((str(each.value) for each in name.get_attributes_for_oid(oid)), "")


def _key_type(certificate: x509.Certificate) -> str:
    key = certificate.public_key()
    if isinstance(key, ec.EllipticCurvePublicKey):
        return "ECDSA"
    return "RSA" if isinstance(key, rsa.RSAPublicKey) else "other"
