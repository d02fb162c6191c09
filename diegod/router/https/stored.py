"""Reads the secrets in which routers share ACME certificates and the state of their orders. Pure.

A secret belongs to one CA. The first CA gets the secret that is named after the host name, which
routers of release 0.2 also use. Each further CA gets its own, so routers with different settings
never replace each other's certificates.
"""

import hashlib
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from diegod.internal.v1.ring_pb2 import SharedCertificate
from diegod.models.limits import NAME_BYTES_MAX
from diegod.security.errors import SecurityError
from diegod.security.https_certificates import CertificateFacts, facts_of

_LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory"


@dataclass(frozen=True)
class StoredOrder:
    secret: str
    hostname: str
    version: int = 0  # 0: the secret does not exist
    server: str = ""  # the CA that the secret belongs to; empty: not known
    pem: str = field(default="", repr=False)
    facts: CertificateFacts | None = None  # None: there is no usable certificate
    issued_by: str = ""  # the CA of `pem`; empty: not known
    not_before_s: float = 0.0  # no order starts earlier: one is in progress, or has just ended
    ordered_by: str = ""  # the router that started the last order
    problem: str = ""
    failures: int = 0
    failed_at_s: tuple[int, ...] = ()  # the times of the latest failures
    automatic_since_s: float = 0.0  # the first order, if it was for automatic host names


def stored_order(shared: SharedCertificate) -> StoredOrder:
    """Parse an order's secret. Admins can edit it, so a malformed value is treated as unset."""
    values = {key: value.decode(errors="replace") for key, value in shared.values.items()}
    pem, facts = values.get("pem", ""), None
    with suppress(SecurityError):
        facts = facts_of(pem) if pem else None
    # Release 0.2 did not record the CA. The issuer identifies only the most common one.
    is_lets_encrypt = facts is not None and facts.issuer_organization == "Let's Encrypt"
    issued_by = values.get("issued_by") or (_LETS_ENCRYPT if is_lets_encrypt else "")
    return StoredOrder(
        secret=shared.name,
        hostname=values.get("hostname") or shared.name,
        version=shared.version,
        server=values.get("server") or issued_by,
        pem=pem,
        facts=facts,
        issued_by=issued_by,
        not_before_s=stored_number(values.get("not_before", "")),
        ordered_by=values.get("ordered_by", ""),
        problem=values.get("problem", ""),
        failures=stored_number(values.get("failures", "")),
        failed_at_s=tuple(map(stored_number, values.get("failed_at", "").split())),
        automatic_since_s=stored_number(values.get("automatic_since", "")),
    )


def order_for(hostname: str, server: str, stored: Mapping[str, StoredOrder]) -> StoredOrder:
    """Return the state of a host name at a CA. No host name has two dots in a row."""
    shared = hostname.replace("*.", "wildcard..")
    digest = hashlib.sha256(f"{server} {hostname}".encode()).hexdigest()[:12]
    own = f"{shared[: NAME_BYTES_MAX - len(digest) - 2]}..{digest}"
    is_taken = shared in stored and stored[shared].server not in ("", server)
    secret = own if own in stored or is_taken or len(shared) > NAME_BYTES_MAX else shared
    return stored.get(secret) or StoredOrder(secret, hostname)


def stored_number(text: str) -> int:
    return int(text) if text.isascii() and text.isdigit() and len(text) <= 11 else 0
