"""Renders the IPv6 sets and chains of the backend's nftables table.

A container's IPv6 address is private to its host, and is masqueraded. Containers reach one another
only over IPv4, where the cell checks their permissions. This module does no I/O.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network

from diegod.models.network.container_ipv6 import CONTAINER_RANGE_6, ipv6_of, nat64_of
from diegod.oci.network.published_ports import Published

#: The metadata services of AWS and Google Cloud.
METADATA_6 = (IPv6Network("fd00:ec2::254"), IPv6Network("fd20:ce::254"))
#: nft 1.0.6 cannot look up `meta l4proto` in a set of ranges.
_CONNECTION = "ip6 saddr . ip6 nexthdr . ip6 daddr . th dport"
_RANGES = "type ipv6_addr . inet_proto . ipv6_addr . inet_service; flags interval;"


def as_ipv6(networks: Sequence[IPv4Network | IPv6Network]) -> list[IPv6Network]:
    """Map IPv4 networks to their NAT64 ranges, so that a NAT64 gateway cannot bypass a block."""
    return [nat64_of(each) if isinstance(each, IPv4Network) else each for each in networks]


@dataclass(frozen=True)
class Ipv6Rules:
    """The inputs of the IPv6 rules. Fields that `nat.Rules` also has are documented there."""

    subnet: str
    relay_port: int
    deny: Sequence[IPv6Network] = ()
    unless_named: Sequence[IPv6Network] = ()
    closed_links: Sequence[str] = ()

    def text(self, table: str, bridge: str, uplinks: Sequence[str], published: Published) -> str:
        """Return the nft commands that add the IPv6 chains and the empty IPv6 sets to `table`."""
        lines = [
            "set relayed6 { type inet_service; }",
            "map ports6 { type inet_service : ipv6_addr . inet_service; }",
            "set limited6 { type ipv6_addr; }",
            f"set reachable6 {{ {_RANGES} }}",
            f"set named6 {{ {_RANGES} }}",
        ]
        for name, rules in (self._outbound(bridge, uplinks) | self._inbound(published)).items():
            lines.append(f"chain {name} {{ {'; '.join(rules)}; }}")
        lines = [f"table inet {table} {{", *lines, "}"]
        lines += [  # as over IPv4, containers reach these ports without `host_access`
            f"insert rule inet {table} to_host meta nfproto ipv6 {match} accept"
            for match in ("icmpv6 type echo-request", *_tcp_ports(published))
        ]
        return "\n".join([*lines, ""])

    def _outbound(self, bridge: str, uplinks: Sequence[str]) -> dict[str, list[str]]:
        inside = f'iifname "{bridge}"'
        return {
            "limiting6": [
                "type filter hook prerouting priority -150",
                f"{inside} ip6 saddr != {self.subnet} drop",
                "meta l4proto { tcp, udp } th dport 53 return",
                f"{inside} ct state new ip6 saddr @limited6 {_CONNECTION} != @reachable6 drop",
            ],
            # The kernel limits the rate of its own errors, which delays the fallback to IPv6.
            "unroutable": [
                "type filter hook prerouting priority -90",
                f"{inside} meta nfproto ipv4 tcp flags & (syn | ack) == syn fib daddr type unicast "
                "fib daddr oif missing reject with tcp reset",
            ],
            "passing6": [
                "type filter hook forward priority -1",
                "meta nfproto != ipv6 return",
                *self._forwarding(inside, uplinks),
            ],
            "leaving6": [
                "type nat hook postrouting priority 100",
                f"ip6 saddr {self.subnet} masquerade",
            ],
        }

    def _forwarding(self, inside: str, uplinks: Sequence[str]) -> Iterator[str]:
        if self.closed_links:
            yield f"iifname {_links(self.closed_links)} oifname {_links(self.closed_links)} drop"
        new = "ct state new ct status & dnat == 0"
        yield f"ip6 daddr {self.subnet} ct state invalid drop"
        yield f"{inside} {new} ip6 daddr {CONTAINER_RANGE_6} reject"
        yield f"{new} ip6 daddr {self.subnet} drop"
        for network in self.deny:
            yield f"{inside} ip6 daddr {network} drop"
        for network in self.unless_named:
            yield f"{inside} ip6 daddr {network} {_CONNECTION} != @named6 drop"
        if uplinks:
            yield f"{inside} {new} ip6 saddr != @limited6 oifname != {_links(uplinks)} goto refuse"

    def _inbound(self, published: Published) -> dict[str, list[str]]:
        """Return the chains that forward inbound IPv6 traffic to containers.

        TCP goes to the relay by tproxy. Unlike a redirect, tproxy retains the destination port, so
        the host's own firewall rules still match the connection.
        """
        to_host = "meta nfproto ipv6 fib daddr type local"
        relay = f"tproxy ip6 to [::1]:{self.relay_port} accept"
        return {
            "to_relay6": [
                *_bound_ports(published),
                *(f"meta nfproto ipv6 {match} {relay}" for match in _tcp_ports(published)),
            ],
            "relaying6": [
                "type filter hook prerouting priority -90",
                f"{to_host} ct direction original jump to_relay6",
            ],
            "datagrams6": [
                "ip6 daddr ::1 return",
                "meta l4proto udp dnat ip6 addr . port to th dport map @ports6",
                *_udp_rules(published),
            ],
            "arriving6": ["type nat hook prerouting priority -100", f"{to_host} jump datagrams6"],
            "local6": ["type nat hook output priority -100", f"{to_host} jump datagrams6"],
        }


def _tcp_ports(published: Published) -> Iterator[str]:
    yield "tcp dport @relayed6"
    for each in (each for ranges in published.values() for each in ranges):
        if not each.udp and not each.host_ip:
            yield f"tcp dport {_span(each.host_ports)}"


def _bound_ports(published: Published) -> Iterator[str]:
    """Yield rules that bypass the relay for ports that are published on an IPv6 address.

    Such ports have their own listener.
    """
    for each in (each for ranges in published.values() for each in ranges):
        if ":" in each.host_ip:
            address = "" if each.host_ip == "::" else f"ip6 daddr {each.host_ip} "
            yield f"{address}tcp dport {_span(each.host_ports)} return"


def _udp_rules(published: Published) -> Iterator[str]:
    for address, ranges in sorted(published.items()):
        for each in (each for each in ranges if each.udp and not each.host_ip):
            rule = f"udp dport {_span(each.host_ports)} dnat ip6 to [{ipv6_of(address)}]"
            if each.host_port != each.container_port:
                pairs = (
                    f"{port} : {to}" for to, port in enumerate(each.host_ports, each.container_port)
                )
                rule += f" : udp dport map {{ {', '.join(pairs)} }}"
            yield rule


def _span(ports: range) -> str:
    return f"{ports[0]}-{ports[-1]}" if len(ports) > 1 else str(ports[0])


def _links(names: Sequence[str]) -> str:
    return "{ " + ", ".join(f'"{name}"' for name in names) + " }"
