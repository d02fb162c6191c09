"""Updates the trusted CAs in `ca.crt`: those sent by the cluster, and those added by an operator.

The CAs that the cluster sent last are also stored in a file next to `ca.crt`. So a CA that the
cluster stops sending is removed, and a CA that it never sent is retained. The CAs that an
emergency rotation removed are stored in a third file, so that no renewal can add them again.
"""

from functools import lru_cache
from pathlib import Path

from cryptography import x509

from diegod.security.certificate import (
    is_issued_by,
    parse_authorities,
    parse_certificate,
    pem_of,
    share_a_key,
)
from diegod.security.errors import SecurityError
from diegod.security.files import PUBLIC, normalize_text, write_over

_CLUSTER_CAS = "ca.cluster.crt"
_REVOKED = "ca.revoked.crt"


def trust(ca_file: Path, cluster_pem: bytes) -> None:
    """Write the CAs that the cluster sent to `ca.crt`, and retain those that an operator added."""
    require_not_revoked(ca_file, cluster_pem)
    cluster_cas = parse_authorities(cluster_pem, "the CA data sent by the cluster")
    cluster_file = ca_file.with_name(_CLUSTER_CAS)
    known = [*cluster_cas, *_authorities(cluster_file)]
    others = [each for each in _authorities(ca_file) if not share_a_key([each], known)]
    write_over(ca_file, cluster_pem + pem_of(others), PUBLIC)
    # Write this last, so that a crash cannot make an old cluster CA look like an operator's.
    write_over(cluster_file, cluster_pem, PUBLIC)


def trust_also(ca_file: Path, ca_pem: bytes) -> None:
    require_not_revoked(ca_file, ca_pem)
    new = parse_authorities(ca_pem, "the new CA")
    both = [*(e for e in _authorities(ca_file) if e in new or not share_a_key([e], new)), *new]
    write_over(ca_file, pem_of(dict.fromkeys(both)), PUBLIC)


def trust_only(ca_file: Path, ca_pem: bytes) -> None:
    """Trust only the CAs in `ca_pem`, and record all other CAs in `ca.crt` as revoked.

    Even CAs that the cluster never sent are revoked, because an attacker may have added one.
    """
    new, revoked_file = parse_authorities(ca_pem, "the new CA"), ca_file.with_name(_REVOKED)
    known = dict.fromkeys([*_authorities(revoked_file), *_authorities(ca_file)])
    write_over(revoked_file, pem_of(each for each in known if not share_a_key([each], new)), PUBLIC)
    write_over(ca_file, ca_pem, PUBLIC)
    write_over(ca_file.with_name(_CLUSTER_CAS), ca_pem, PUBLIC)


def require_not_revoked(ca_file: Path, ca_pem: bytes) -> None:
    revoked_file = ca_file.with_name(_REVOKED)
    offered = parse_authorities(ca_pem, "the CA data sent by the cluster")
    if share_a_key(offered, _authorities(revoked_file)):
        raise SecurityError(
            f"the CA of the cluster or token was revoked (it is in {revoked_file}). Use a new "
            "token, or after a restore or an interrupted rotation run: diegod ca rotate --emergency"
        )


def has_any_of(ca_file: Path, ca_pem: bytes) -> bool:
    return share_a_key(_authorities(ca_file), parse_authorities(ca_pem, "the cluster's CA"))


def has_lost_ca(old_pem: bytes, new_pem: bytes) -> bool:
    return not {*parse_authorities(old_pem, "ca.crt")} <= {*parse_authorities(new_pem, "ca.crt")}


@lru_cache(4096)
def is_from(ca_pem: bytes, certificate_pem: bytes) -> bool:
    """Return whether one of these CAs signed the certificate."""
    certificate = parse_certificate(certificate_pem)
    return any(is_issued_by(certificate, each) for each in parse_authorities(ca_pem, "ca.crt"))


def _authorities(file: Path) -> list[x509.Certificate]:
    try:
        return parse_authorities(normalize_text(file.read_bytes()), str(file))
    except (OSError, SecurityError):
        return []
