"""Converts a router's certificates to the files that HAProxy reads. Pure."""

from collections.abc import Sequence

from diegod.contracts.routes import Certificate

CERTIFICATE_LIST = "certificates.list"


def certificate_files(certificates: Sequence[Certificate]) -> dict[str, bytes]:
    """The first certificate is the default, and wins if several have the same host name."""
    files = {f"certificate-{n}.pem": each.pem.encode() for n, each in enumerate(certificates)}
    listed = "".join(f"{name}\n" for name in files).encode()
    return {**files, CERTIFICATE_LIST: listed} if files else {}
