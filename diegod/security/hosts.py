"""Parses the host names in a server's certificate: DNS names and IP addresses."""

import ipaddress
import re
from contextlib import suppress

from cryptography import x509

from diegod.models.network.host_port import split_host_port
from diegod.security.errors import SecurityError

_LABEL = re.compile(r"[a-zA-Z0-9_](?:[a-zA-Z0-9_-]{0,61}[a-zA-Z0-9])?")
_MAX_DNS_NAME = 253

#: The CA adds this name to the certificates of BBS members, and to no others. A client verifies it
#: if it dials an address that the certificate lacks, such as that of a load balancer.
MEMBER_NAME = "bbs.diegod.invalid"


def parse_host(text: str) -> x509.DNSName | x509.IPAddress:
    """Parse a host for use in a certificate. DNS names are converted to lower case."""
    if _is_ip_address(text):
        return x509.IPAddress(ipaddress.ip_address(text))
    if _is_dns_name(text):
        return x509.DNSName(text.lower())
    raise SecurityError(
        f"{text!a} is not a valid host (it is not a DNS name or an IP address). "
        "Use the name that clients connect to, without a port or wildcard."
    )


def is_host(text: str) -> bool:
    """Return whether `text` is a DNS name or IP address that `parse_host` accepts."""
    return _is_ip_address(text) or _is_dns_name(text)


def split_address(address: str) -> tuple[str, int]:
    """Like `split_host_port`, but also validates the host and the port. Raises SecurityError."""
    with suppress(ValueError):
        host, port = split_host_port(address)
        if is_host(host) and 0 < port < 65536:
            return host, port
    example = "[fd00::1]:8889" if address.count(":") > 1 else "bbs-1.example.com:8889"
    raise SecurityError(
        f"{address!a} is not a valid address (expected HOST:PORT). "
        f"Use an address such as {example}."
    )


def _is_ip_address(name: str) -> bool:
    # A zone ("fe80::1%eth0") is local to one machine, so a certificate cannot contain it.
    if "%" in name:
        return False
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return False
    return True


def _is_dns_name(name: str) -> bool:
    labels = name.split(".")
    # A last label of digits only is a mistyped IPv4 address such as 10.0.0.300.
    return (
        len(name) <= _MAX_DNS_NAME
        and all(_LABEL.fullmatch(label) for label in labels)
        and not labels[-1].isdigit()
    )


def is_loopback(host: str) -> bool:
    """Return whether the host is `localhost` or a loopback address."""
    if _is_ip_address(host):
        return ipaddress.ip_address(host).is_loopback
    return host.lower() == "localhost"
