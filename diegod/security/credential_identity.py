"""Converts between the TLS data in DIEGOD_CREDENTIALS and an identity, without using any file."""

from collections.abc import Sequence

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_der_private_key,
    load_pem_private_key,
)

from diegod.models.quantities import duration_text
from diegod.security.certificate import (
    is_issued_by,
    not_after_s,
    not_before_s,
    parse_certificate,
    parse_chain,
    pem_of,
    utc_text,
)
from diegod.security.credentials import MemoryIdentity
from diegod.security.errors import SecurityError
from diegod.security.expiry import expires_soon
from diegod.security.identity import Role, principal_from_certificate

_DAMAGED = (
    "DIEGOD_CREDENTIALS has an invalid key or certificate. Create a new value: "
    "diegod user credentials NAME"
)
_PARSE_ERRORS = (
    *(ValueError, TypeError, SecurityError, UnsupportedAlgorithm),
    *(x509.InvalidVersion, x509.DuplicateExtension, x509.UnsupportedGeneralNameType),
)


def to_der_parts(key_pem: bytes, certificate_pem: bytes, ca_pem: bytes) -> tuple[bytes, ...]:
    key = load_pem_private_key(key_pem, password=None)
    certificates = (parse_certificate(certificate_pem), *parse_chain(ca_pem))
    return (
        key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption()),
        *(each.public_bytes(Encoding.DER) for each in certificates),
    )


def load_credential(parts: Sequence[bytes], now: float) -> MemoryIdentity:
    """Build an identity from the byte strings that `to_der_parts` returned.

    Raise SecurityError if they are damaged, or the certificate is expired or not yet valid.
    """
    try:
        identity = _parse(parts)
    except _PARSE_ERRORS:
        raise SecurityError(_DAMAGED) from None
    if now > identity.not_after_s:
        ago = duration_text(now - identity.not_after_s)
        raise SecurityError(_expiry_message(identity, f"expired {ago} ago"))
    if now < identity.not_before_s:
        raise SecurityError(
            f"DIEGOD_CREDENTIALS is not valid before {utc_text(identity.not_before_s)}. "
            "Check this machine's clock"
        )
    return identity


def expiry_warnings(identity: MemoryIdentity, now: float) -> list[str]:
    """Return a warning if the credential expires soon, or else an empty list.

    The warning period is one week or a quarter of the credential's lifetime, whichever is shorter.
    """
    left_s, lifetime_s = identity.not_after_s - now, identity.not_after_s - identity.not_before_s
    if not expires_soon(identity.not_after_s, now) or left_s > lifetime_s / 4:
        return []
    return [_expiry_message(identity, f"expires in {duration_text(left_s)}")]


def _expiry_message(identity: MemoryIdentity, when: str) -> str:
    principal = identity.principal
    return (
        f"credential {principal.credential_id} in DIEGOD_CREDENTIALS {when} "
        f"({utc_text(identity.not_after_s)}). Create a new one: diegod user credentials "
        f"{principal.id}"
    )


def _parse(parts: Sequence[bytes]) -> MemoryIdentity:
    key_der, *certificates = parts
    certificate, *authorities = map(x509.load_der_x509_certificate, certificates)
    if not any(is_issued_by(certificate, each) for each in authorities):
        raise ValueError("the certificate is from another CA")
    key = load_der_private_key(key_der, password=None)
    principal = principal_from_certificate(certificate)
    is_in_memory = principal.credential_id or principal.role is Role.DASHBOARD
    if key.public_key() != certificate.public_key() or not is_in_memory:
        raise ValueError("the certificate is not that of the credential")
    return MemoryIdentity(
        principal,
        pem_of(authorities),
        pem_of([certificate]),
        key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()),
        not_before_s(certificate),
        not_after_s(certificate),
    )
