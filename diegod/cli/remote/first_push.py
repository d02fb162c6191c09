"""Checks what pushed apps need: DNS, two open ports, an e-mail address and a large enough disk."""

import asyncio
from collections.abc import Collection, Iterator
from contextlib import suppress
from ipaddress import ip_address, ip_network
from threading import Thread

from diegod.cli.remote.installer import MachineInstaller
from diegod.models.network.certificate_states import is_public
from diegod.world import RandomIds

_TIMEOUT_S, _RETRY_S = 5.0, 0.2
_PORTS = {80: "certificates and HTTP", 443: "HTTPS"}
#: A disk that is sold as 25 GB has a somewhat smaller file system.
_DISK_GB_MIN = 20
#: Let's Encrypt rejects an account at these domains, or at one without a public suffix.
_EXAMPLE_DOMAINS = ("example.com", "example.net", "example.org")
_RESERVED_SUFFIXES = (".example", ".invalid", ".test", ".lan", ".home", ".localdomain")
#: The networks of Cloudflare in which proxied DNS records are.
_CLOUDFLARE = (
    *("104.16.0.0/13", "104.24.0.0/14", "162.158.0.0/15", "172.64.0.0/13", "188.114.96.0/20"),
    *("2606:4700::/32", "2803:f800::/32", "2a06:98c0::/29"),
)


def email_warnings(email: str) -> Iterator[str]:
    """A private CA may accept any address, so this is not an error. Pure."""
    domain = email.rpartition("@")[2].lower()
    if domain in _EXAMPLE_DOMAINS or domain.endswith(_RESERVED_SUFFIXES) or not is_public(domain):
        yield (
            f"Let's Encrypt rejects addresses at {domain}, so it will issue no certificate. Use "
            "your own address: diegod config set router.acme.email ADDRESS"
        )


def disk_warnings(size_kb: str) -> Iterator[str]:
    """`size_kb` is the size of the data directory's file system, or "" if it is unknown. Pure."""
    if size_kb.isdecimal() and (size_gb := int(size_kb) >> 20) < _DISK_GB_MIN:
        yield (
            f"the disk of /var/lib/diegod has {size_gb} GB, and a year of an app's releases needs "
            "25 GB. Enlarge it, or push with a slim --base-image"
        )


async def first_push_warnings(machine: MachineInstaller, host: str, domain: str) -> list[str]:
    """Test the router at `host` from this computer. `domain` may be empty."""
    await machine.step("cannot test port 443", "start_port_check")
    is_open = await asyncio.gather(*(_accepts(host, port) for port in _PORTS))
    await machine.step("cannot test port 443", "stop_port_check")
    warnings = [
        f"TCP port {port} of {host} is unreachable from this computer, and apps need it for {use}."
        f" Allow it in the provider's firewall, and in the server's: ufw allow {port}/tcp"
        for (port, use), accepts in zip(_PORTS.items(), is_open, strict=True)
        if not accepts
    ]
    if is_public(domain):
        # A resolver remembers a missing name, so that of an app must not be queried too early.
        found = await _resolve(f"check-{RandomIds().new_id()[:8]}.{domain}")
        own = {*await _resolve(host), *machine.facts.get("addresses", "").split()}
        warnings += dns_warnings(domain, host, found, own)
    return [*warnings, *disk_warnings(machine.facts.get("data_size_kb", ""))]


def dns_warnings(
    domain: str, host: str, found: Collection[str], own: Collection[str]
) -> Iterator[str]:
    """Compare the addresses of a name in the wildcard with the server's `own`. Pure."""
    others = [ip_address(each) for each in found if each not in own]
    listed = ", ".join(map(str, others))
    if not found:
        yield f"*.{domain} has no DNS record. Add one that points at {host}"
    elif any(each in ip_network(network) for each in others for network in _CLOUDFLARE):
        yield (
            f'*.{domain} points at Cloudflare\'s proxy. Set the record to "DNS only". The proxy '
            "needs the SSL/TLS mode Full (strict), and its free certificate covers only names "
            "directly below your registered domain"
        )
    elif others and all(each.version == 6 for each in others) and len(others) < len(found):
        yield (
            f"*.{domain} also points at {listed}, which is not this server. Let's Encrypt prefers "
            "IPv6, so correct or remove that AAAA record"
        )
    elif others:
        yield (
            f"*.{domain} points at {listed}. Unless that forwards to this server, change the DNS "
            f"record to {host}"
        )


async def _accepts(host: str, port: int) -> bool:
    """Retry a rejected connection, because the listener may still be starting."""
    with suppress(TimeoutError):
        async with asyncio.timeout(_TIMEOUT_S):
            while True:
                with suppress(OSError):
                    _, writer = await asyncio.open_connection(host, port)
                    writer.close()
                    return True
                await asyncio.sleep(_RETRY_S)
    return False


async def _resolve(name: str) -> list[str]:
    """A lookup cannot be cancelled, and only a daemon thread does not delay the exit."""
    from diegod.http.blocking_client import resolve_host  # --help does not need TLS

    found: list[str] = []

    def look_up() -> None:
        with suppress(OSError, UnicodeError):
            found.extend(resolve_host(name, 0))

    thread = Thread(target=look_up, daemon=True)
    thread.start()
    await asyncio.to_thread(thread.join, _TIMEOUT_S)
    return found
