"""Generates a container's /etc/hosts, /etc/hostname and /etc/resolv.conf.

This module does no I/O.
"""

from collections.abc import Sequence
from ipaddress import ip_address

from diegod.contracts.network import HOST_GATEWAY, OWN_ADDRESS

_SEARCHES = (["search"], ["domain"])


def hosts(
    address: str, hostname: str, gateway: str = "", extra_hosts: Sequence[tuple[str, str]] = ()
) -> str:
    """Return /etc/hosts. As in Docker, a host name with dots also resolves by its first label."""
    name = hostname or "container"
    lines = [
        ("127.0.0.1", "localhost"),
        ("::1", "localhost ip6-localhost ip6-loopback"),
        (address, " ".join(dict.fromkeys((name, name.partition(".")[0])))),
    ]
    own = "".join(f"{ip}\t{names}\n" for ip, names in lines)
    return own + extra_lines(address, gateway, extra_hosts)


def extra_lines(address: str, gateway: str, extra_hosts: Sequence[tuple[str, str]]) -> str:
    placeholders = {OWN_ADDRESS: address, HOST_GATEWAY: gateway}
    return "".join(f"{placeholders.get(ip, ip)}\t{name}\n" for name, ip in extra_hosts)


def resolv_conf(host: str, systemd_resolved: str) -> str:
    """Return the resolv.conf for containers.

    `host` is the host's /etc/resolv.conf. `systemd_resolved` is the file in which systemd-resolved
    lists the upstream servers, or "" if it is not running. Servers on loopback are omitted, because
    they are unreachable from another network namespace.
    """
    text = systemd_resolved if systemd_resolved and _is_stub(host) else host
    return "".join(f"{line}\n" for line in text.splitlines() if not _is_loopback_server(line))


def with_servers(text: str, servers: Sequence[str]) -> str:
    """Return the resolv.conf with its DNS servers replaced by `servers`."""
    kept = [line for line in text.splitlines() if line.split()[:1] != ["nameserver"]]
    return "".join(f"{line}\n" for line in (*(f"nameserver {each}" for each in servers), *kept))


def with_search(text: str, domain: str) -> str:
    """Return the resolv.conf with `domain` first in its search list."""
    lines = [line.split() for line in text.splitlines()]
    others = next((words[1:] for words in reversed(lines) if words[:1] in _SEARCHES), [])
    kept = [line for line in text.splitlines() if line.split()[:1] not in _SEARCHES]
    search = " ".join(["search", domain, *(each for each in others if each != domain)])
    return "".join(f"{line}\n" for line in (*kept, search))


def name_servers(text: str) -> list[str]:
    """Return the addresses of the DNS servers in a resolv.conf."""
    lines = (line.split() for line in text.splitlines())
    return [words[1] for words in lines if len(words) > 1 and words[0] == "nameserver"]


def _is_stub(text: str) -> bool:
    return any(_is_loopback_server(line) for line in text.splitlines())


def _is_loopback_server(line: str) -> bool:
    for server in name_servers(line):
        try:
            return ip_address(server.partition("%")[0]).is_loopback
        except ValueError:
            return False
    return False
