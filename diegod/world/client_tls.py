"""TLS client contexts that verify servers in the same way on every Python version."""

import os
import ssl
from functools import cache


def verifying_context(authorities_pem: str | None = None) -> ssl.SSLContext:
    """Trust these CAs. The default is the host's CAs, or certifi's if the host has none."""
    context = ssl.create_default_context(cadata=authorities_pem)
    if authorities_pem is None and not _has_host_cas(context):
        import certifi

        context.load_verify_locations(certifi.where())
    # From 3.13 on Python refuses chains without key identifiers, which many a homemade CA has and
    # curl and gRPC take. Signatures, names and times are checked as ever.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def _has_host_cas(context: ssl.SSLContext) -> bool:
    """python.org's macOS installer provides none. OpenSSL reads a directory only on demand."""
    if context.cert_store_stats()["x509"] or {"SSL_CERT_FILE", "SSL_CERT_DIR"} & os.environ.keys():
        return True
    directory = ssl.get_default_verify_paths().capath
    return bool(directory and os.access(directory, os.R_OK) and os.listdir(directory))


@cache
def host_trust() -> ssl.SSLContext:
    """Read for the first HTTPS request: it takes longer than many a request, and a megabyte."""
    return verifying_context()
