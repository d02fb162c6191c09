"""Whom HTTPS trusts where nobody says otherwise: the authorities of this host."""

import ssl
from functools import cache


@cache
def host_trust() -> ssl.SSLContext:
    """Read for the first HTTPS request: it takes longer than many a request, and a megabyte."""
    return ssl.create_default_context()
