"""Addresses and peers in the encrypted network. Pure.

A machine's address is derived from its public key, so no allocation is needed. The addresses are in
a reserved range that is rarely used, next to the range for services.
"""

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Network

from diegod.models.network.host_port import join_host_port

NETWORK = IPv4Network("248.0.0.0/6")
#: WireGuard's overhead per packet, over IPv6.
OVERHEAD_BYTES = 80
#: Both sides send, so a stateful firewall such as ufw or a NAT accepts the other's packets.
_KEEPALIVE_S = 25


@dataclass(frozen=True)
class Peer:
    """Another machine and its endpoint."""

    public_key: str
    ip: str
    port: int
    subnets: tuple[str, ...] = ()  # of its containers

    @property
    def address(self) -> str:
        return address_of(self.public_key)


def address_of(public_key: str) -> str:
    digest = hashlib.blake2b(public_key.encode(), digest_size=8).digest()
    hosts = NETWORK.num_addresses - 2
    return str(NETWORK[1 + int.from_bytes(digest, "big") % hosts])


def is_taken(public_key: str, others: Iterable[str]) -> bool:
    """Whether another machine's key gives the same address.

    The probability is one in 67 million for each other machine. A new key is then needed.
    """
    own = address_of(public_key)
    return any(own == address_of(other) for other in others if other != public_key)


def settings(private_key: str, port: int, peers: Iterable[Peer]) -> str:
    """Return the configuration in the format of `wg syncconf`."""
    lines = ["[Interface]", f"PrivateKey = {private_key}", f"ListenPort = {port}"]
    for peer in peers:
        lines += [
            "",
            "[Peer]",
            f"PublicKey = {peer.public_key}",
            f"Endpoint = {join_host_port(peer.ip, peer.port)}",
            f"AllowedIPs = {', '.join([f'{peer.address}/32', *peer.subnets])}",
            f"PersistentKeepalive = {_KEEPALIVE_S}",
        ]
    return "\n".join(lines) + "\n"


def way(host: str, ip: str, known: Mapping[str, str], own_host: str, *, is_strict: bool) -> str:
    """Return the address at which to reach an instance on `host`, or "" if none is allowed.

    `known` maps the hosts of the encrypted network to their addresses in it.
    """
    if host == own_host:
        return ip
    return known.get(host) or ("" if is_strict else ip)
