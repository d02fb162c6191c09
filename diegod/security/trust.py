"""Which CAs a TLS folder trusts: those that the cluster tells, and what a person has put there.

What the cluster told last stands beside `ca.crt`. So a CA that it tells no more goes, and one that
it never told stays.
"""

from pathlib import Path

from cryptography import x509

from diegod.security.certificate import parse_authorities, pem_of
from diegod.security.errors import SecurityError
from diegod.security.files import PUBLIC, as_meant, write_over

_TOLD = "ca.cluster.crt"


def trust(ca_file: Path, told_pem: bytes) -> None:
    """Write what the cluster tells into `ca.crt`, beside what others have put there."""
    told = parse_authorities(told_pem, "what the cluster sent")
    told_file = ca_file.with_name(_TOLD)
    known = [*told, *_authorities(told_file)]
    others = [each for each in _authorities(ca_file) if each not in known]
    write_over(ca_file, told_pem + pem_of(others), PUBLIC)
    write_over(told_file, told_pem, PUBLIC)  # last: a CA of the cluster must not pass for another's


def _authorities(file: Path) -> list[x509.Certificate]:
    try:
        return parse_authorities(as_meant(file.read_bytes()), str(file))
    except (OSError, SecurityError):
        return []
