"""Manages the firewall: one nftables table per cell, with all published ports in one map.

Other tables are never touched. A new container adds one element to the map, and the elements of
concurrent containers are batched into one transaction. The rules are written in nft's readable
syntax, and only names and numbers that diegod generates are inserted into them. The syntax is that
of the oldest supported nft: `make test SUITE=programs PROGRAMS=oldest` checks it.
"""

import asyncio
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from textwrap import dedent

from diegod.contracts.backend import (
    DNS_QUERIES_PER_S_MAX,
    BackendError,
    Destination,
    ServicePorts,
    UdpPort,
)
from diegod.contracts.network import DOCKER_RESOLVER, ClusterNetwork
from diegod.models.network.container_ipv6 import ipv6_of
from diegod.models.network.floating import ROUTER_MARK
from diegod.oci import processes
from diegod.oci.network import published_ports as published
from diegod.oci.network.ipv6_rules import Ipv6Rules
from diegod.oci.network.netlink import nftables_generation

Target = tuple[str, int]  # address and port of a container
#: The only external destinations of each container with egress rules, keyed by its address.
Limits = Mapping[str, Sequence[Destination]]
_NO_LIMITS: Limits = {}
_TO_MAPPED_PORT = (
    "fib daddr type local meta l4proto { tcp, udp } dnat ip addr . port to th dport map @ports"
)


@dataclass(frozen=True)
class Rules:
    """The inputs of the table, other than mapped ports and egress limits."""

    table: str
    bridge: str
    subnet: IPv4Network
    deny: Sequence[IPv4Network]
    host_access: bool
    #: Networks that are also denied, unless a container's egress rule names an address in them.
    unless_named: Sequence[IPv4Network] = ()
    #: Interfaces between which nothing is forwarded, because forwarding was originally off.
    closed_links: Sequence[str] = ()
    #: The interfaces that outbound container traffic may use; empty allows all. Containers with
    #: egress rules follow those instead.
    uplinks: Sequence[str] = ()
    #: The ports of the service proxy and the DNS server, which listen on `gateway`.
    services: ServicePorts | None = None
    gateway: str = ""
    #: The UDP ports of virtual IPs, with their targets.
    datagrams: Sequence[UdpPort] = ()
    #: The traffic that the cell filters itself. It replaces `services` and `datagrams`.
    cluster: ClusterNetwork | None = None
    published_ports: published.Published = field(default_factory=dict)
    ipv6: Ipv6Rules | None = None

    def text(self, ports: Mapping[int, Target], limits: Limits = _NO_LIMITS) -> str:
        """Return the commands that replace the table in one transaction."""
        text = self._ipv4_text(ports, _for_ip_version(limits, 4))
        if self.ipv6 is not None:
            text += self.ipv6.text(self.table, self.bridge, self.uplinks, self.published_ports)
        return text + self.ipv6_changes(({}, ports), ({}, limits))

    def ipv6_changes(
        self,
        ports: tuple[Mapping[int, Target], Mapping[int, Target]],
        limits: tuple[Limits, Limits],
    ) -> str:
        """Return the commands that update the IPv6 sets. Each argument is (before, after)."""
        if self.ipv6 is None:
            return ""
        before, after = ({p: (ipv6_of(ip), to) for p, (ip, to) in each.items()} for each in ports)
        text = changes(self.table, before, after, "ports6")
        for verb, some in (("delete", before.keys() - after), ("add", after.keys() - before)):
            if some:
                text += f"{verb} element inet {self.table} relayed6 {{ {_listed(sorted(some))} }}\n"
        return text + limit_changes(self.table, *limits, self.ipv6.unless_named, version=6)

    def _ipv4_text(self, ports: Mapping[int, Target], limits: Limits) -> str:
        """Return the text of the table without its IPv6 parts.

        The chain `early` runs first. It drops packets with spoofed source addresses, and packets
        from containers to 127.0.0.1. The kernel would otherwise accept the latter, because the
        bridge has route_localnet so that the host's 127.0.0.1:PORT reaches a container. The chain
        `limiting` runs before port mapping, so egress rules treat a mapped port as a port of the
        cell.
        """
        return dedent(f"""\
            add table inet {self.table}
            delete table inet {self.table}
            table inet {self.table} {{
              map ports {{ type inet_service : ipv4_addr . inet_service; {_elements(ports)} }}
              set limited {{ type ipv4_addr; {_set_elements(limits)} }}
              set reachable {{
                type ipv4_addr . inet_proto . ipv4_addr . inet_service; flags interval;
                {_set_elements(_ranges(limits))}
              }}
              set named {{
                type ipv4_addr . inet_proto . ipv4_addr . inet_service; flags interval;
                {_set_elements(_ranges(limits, self.unless_named) if self.unless_named else ())}
              }}
              set dns_clients {{ type ipv4_addr; flags dynamic, timeout; timeout 10s; }}
              chain refuse {{
                ct status dnat drop comment "translated just before a change: the client retries"
                meta l4proto tcp reject with tcp reset
                reject
              }}
              chain early {{
                type filter hook prerouting priority -300;
                {self._docker_resolver()}
                iifname "{self.bridge}" ip daddr 127.0.0.0/8 drop
                iifname "{self.bridge}" ip saddr != {self.subnet} drop
              }}
              chain limiting {{
                type filter hook prerouting priority -150;
                iifname "{self.bridge}" ct state new ip saddr @limited jump within_limits
              }}
              chain within_limits {{
                meta l4proto {{ tcp, udp }} th dport 53 return
                ip saddr . ip protocol . ip daddr . th dport @reachable return
                drop
              }}
              chain published {{
                {published.rules(self.published_ports, loopback=False)}
              }}
              chain arriving {{
                type nat hook prerouting priority -100;
                {self._to_services()}
                {self._to_instances()}
                {_TO_MAPPED_PORT}
                fib daddr type local ip daddr != 127.0.0.0/8 jump published
              }}
              chain local {{
                type nat hook output priority -100;
                {_TO_MAPPED_PORT}
                {published.rules(self.published_ports, loopback=True)}
                fib daddr type local jump published
              }}
              chain leaving {{
                type nat hook postrouting priority 100;
                ip saddr {self.subnet} ip daddr != {self.subnet} masquerade
                ip saddr {self.subnet} ip daddr {self.subnet} ct status dnat masquerade
                ip saddr 127.0.0.0/8 oifname "{self.bridge}" masquerade
              }}
              chain passing {{
                type filter hook forward priority 0;
                {self._cluster_forwarding()}
                {self._denied()}
                {self._reject_untranslated()}
                {self._closed_link_rule()}
                {self._uplink_rule()}
                iifname "{self.bridge}" accept
                oifname "{self.bridge}" ct state new ct status & dnat == 0 drop
              }}
              chain to_host {{
                type filter hook input priority 0;
                {self._cluster_input()}
                {self._dns_limit()}
                {self._service_port_access()}
                {self._host_rules()}
              }}
            }}
            """)

    def _docker_resolver(self) -> str:
        """Return the rule that accepts DNS queries to 127.0.0.11, which the cell then redirects.

        Containers may send to no other loopback address of the host.
        """
        if self.cluster is None or not self.cluster.resolves_names:
            return ""
        source = f'iifname "{self.bridge}" ip saddr {self.subnet}'
        return f"{source} ip daddr {DOCKER_RESOLVER} meta l4proto {{ tcp, udp }} th dport 53 accept"

    def _cluster_forwarding(self) -> str:
        """Accept cluster traffic. Reject untranslated virtual IPs, which would leave the host."""
        if self.cluster is None:
            return ""
        bridge, services = f'"{self.bridge}"', self.cluster.service_range
        links = ", ".join(f'"{link}"' for link in sorted({self.bridge, *self.cluster.interfaces}))
        return (
            f"iifname {bridge} ip daddr {services} reject; "
            f"iifname {bridge} oifname {{ {links} }} accept; "
            f"iifname {{ {links} }} oifname {bridge} accept; "
            f"iifname {bridge} ct original ip daddr {services} accept"
        )

    def _cluster_input(self) -> str:
        """Return the rules that accept container traffic that the cell redirected to this host.

        Such traffic goes to the cell's DNS server, or to an instance of the `exec` backend.
        """
        if self.cluster is None:
            return ""
        bridge = f'iifname "{self.bridge}"'
        return (
            f"{bridge} ct status dnat ip daddr 127.0.0.0/8 accept; "
            f"{bridge} ct status dnat ct original ip daddr {self.cluster.service_range} accept; "
            f"{bridge} ip daddr {DOCKER_RESOLVER} reject"
        )

    def _to_services(self) -> str:
        """Redirect DNS queries to the cell's DNS server, and service connections to the proxy.

        The proxy gets each connection's original destination from the kernel.
        """
        if self.services is None:
            return ""
        bridge, at = f'iifname "{self.bridge}"', self.services
        return (
            f"{bridge} ip daddr {at.network} meta l4proto tcp redirect to :{at.proxy_port}; "
            f"{bridge} ip daddr {self.gateway} udp dport 53 redirect to :{at.name_port}; "
            f"{bridge} ip daddr {self.gateway} tcp dport 53 redirect to :{at.name_port}"
        )

    def _to_instances(self) -> str:
        """Forward each UDP flow to a random instance. A port without targets acts as closed."""
        return "; ".join(
            f'iifname "{self.bridge}" ip daddr {port.address} udp dport {port.port} '
            f"dnat ip addr . port to numgen random mod {len(port.targets)} map {{ "
            + ", ".join(f"{n} : {ip} . {at}" for n, (ip, at) in enumerate(port.targets))
            + " }"
            for port in self.datagrams
            if port.targets
        )

    def _reject_untranslated(self) -> str:
        """Reject other traffic to virtual IPs, which would leave by the default route."""
        if self.services is None:
            return ""
        return f'iifname "{self.bridge}" ip daddr {self.services.network} reject'

    def _dns_limit(self) -> str:
        """Rate-limit each container's queries, so that it cannot overload the shared DNS server."""
        if self.services is None:
            return ""
        queries = f'iifname "{self.bridge}" udp dport {self.services.name_port}'
        rate = f"{DNS_QUERIES_PER_S_MAX}/second burst {DNS_QUERIES_PER_S_MAX} packets"
        return f"{queries} update @dns_clients {{ ip saddr limit rate over {rate} }} drop"

    def _service_port_access(self) -> str:
        """Allow only this host and its containers to reach the proxy and the DNS server."""
        if self.services is None:
            return ""
        ports = f"{{ {self.services.proxy_port}, {self.services.name_port} }}"
        at = f"ip daddr {self.gateway} meta l4proto {{ tcp, udp }} th dport {ports}"
        return f'{at} iifname {{ "{self.bridge}", "lo" }} accept; {at} drop'

    def _denied(self) -> str:
        rules = []
        if self.deny:
            rules.append(f"ip daddr {{ {_listed(self.deny)} }} drop")
        if self.unless_named:
            connection = "ip saddr . ip protocol . ip daddr . th dport"
            rules.append(f"ip daddr {{ {_listed(self.unless_named)} }} {connection} != @named drop")
        return "; ".join(f'iifname "{self.bridge}" {rule}' for rule in rules)

    def _closed_link_rule(self) -> str:
        if not self.closed_links:
            return ""
        links = ", ".join(f'"{link}"' for link in self.closed_links)
        return f"iifname {{ {links} }} oifname {{ {links} }} drop"

    def _uplink_rule(self) -> str:
        if not self.uplinks:
            return ""
        links = ", ".join(f'"{link}"' for link in (self.bridge, *self.uplinks))
        new = f'iifname "{self.bridge}" ct state new ct status & dnat == 0'
        return f"{new} ip saddr != @limited oifname != {{ {links} }} goto refuse"

    def _host_rules(self) -> str:
        if self.host_access:
            return ""
        bridge = f'iifname "{self.bridge}"'
        return (
            f"{bridge} ct state established,related accept; "
            f"{bridge} meta mark {ROUTER_MARK} accept; "
            f"{bridge} ip protocol icmp accept; "
            f"{bridge} meta l4proto {{ tcp, udp }} th dport 53 accept; "
            f"{bridge} goto refuse"
        )


def _elements(ports: Mapping[int, Target]) -> str:
    if not ports:
        return ""
    pairs = (f"{port} : {address} . {inner}" for port, (address, inner) in sorted(ports.items()))
    return f"elements = {{ {', '.join(pairs)} }}"


def _set_elements(elements: Iterable[str]) -> str:
    joined = ", ".join(elements)
    return f"elements = {{ {joined} }}" if joined else ""


def _listed(values: Sequence[object]) -> str:
    return ", ".join(map(str, values))


def _for_ip_version(limits: Limits, version: int) -> Limits:
    return {ip: each for ip, each in limits.items() if (":" in ip) == (version == 6)}


def _ranges(limits: Limits, inside: Sequence[IPv4Network | IPv6Network] = ()) -> list[str]:
    """Return the nftables set elements for the egress limits.

    If `inside` lists networks, return only the destinations that lie entirely within one of them.
    """
    return [
        f"{address} . {_range(*protocols)} . {_addresses(address, to)} . {_range(*at)}"
        for address, destinations in limits.items()
        for protocols, to, at in destinations
        if not inside or any(_is_inside(to, network) for network in inside)
    ]


def _addresses(source: str, bounds: tuple[int, int]) -> str:
    return _range(*map(IPv6Address if ":" in source else IPv4Address, bounds))


def _range(first: object, last: object) -> str:
    """Format a range, or a single value: nft 0.9.8 rejects a range whose ends are equal."""
    return str(first) if first == last else f"{first}-{last}"


def _is_inside(addresses: tuple[int, int], network: IPv4Network | IPv6Network) -> bool:
    return int(network[0]) <= addresses[0] and addresses[1] <= int(network[-1])


def limit_changes(
    table: str,
    before: Limits,
    after: Limits,
    unless_named: Sequence[IPv4Network | IPv6Network] = (),
    version: int = 4,
) -> str:
    """Return the commands that turn the limits `before` into `after`.

    A container's limits never change, so they are only added or deleted.
    """
    before, after = _for_ip_version(before, version), _for_ip_version(after, version)
    suffix = "6" if version == 6 else ""
    gone = {address: each for address, each in before.items() if address not in after}
    new = {address: each for address, each in after.items() if address not in before}
    lines = [
        f"{verb} element inet {table} {name}{suffix} {{ {', '.join(elements)} }}\n"
        for verb, some in (("delete", gone), ("add", new))
        for name, elements in (
            ("limited", list(some)),
            ("reachable", _ranges(some)),
            ("named", _ranges(some, unless_named) if unless_named else ()),
        )
        if elements
    ]
    return "".join(lines)


def changes(
    table: str, before: Mapping[int, Target], after: Mapping[int, Target], name: str = "ports"
) -> str:
    """Return the commands that turn the port map `before` into `after`.

    Deletions come first, because a port may move to another target.
    """
    gone = [port for port in sorted(before) if after.get(port) != before[port]]
    new = [port for port in sorted(after) if after[port] != before.get(port)]
    lines = []
    if gone:
        lines.append(f"delete element inet {table} {name} {{ {', '.join(map(str, gone))} }}")
    if new:
        pairs = (f"{port} : {after[port][0]} . {after[port][1]}" for port in new)
        lines.append(f"add element inet {table} {name} {{ {', '.join(pairs)} }}")
    return "".join(f"{line}\n" for line in lines)


class MappedPorts:
    """Keeps the kernel's table in sync with the desired ports and limits."""

    def __init__(self, nft: str, rules: Rules) -> None:
        self._nft = nft
        self._rules = rules
        self._wanted: dict[int, Target] = {}
        self._applied: dict[int, Target] = {}
        self._limits: dict[str, Sequence[Destination]] = {}
        self._limits_applied: dict[str, Sequence[Destination]] = {}
        self._applying = asyncio.Lock()
        self._rules_count = 0  # the number that the kernel listed after the last rebuild
        self._intact_version: object = None

    async def open(self, ports: Mapping[int, Target], limits: Limits) -> None:
        """Recreate the table with these ports and limits. Open connections are not affected."""
        self._wanted, self._limits = dict(ports), dict(limits)
        async with self._applying:
            await self._rebuild()

    async def map(self, ports: Mapping[int, Target]) -> None:
        self._wanted.update(ports)
        await self._apply()

    async def limit(self, limits: Limits) -> None:
        """Restrict the outbound traffic of these container addresses to their destinations."""
        self._limits.update(limits)
        await self._apply()

    async def unmap(self, target_address: str) -> list[int]:
        """Remove the limits and port mappings of an address, and return the unmapped ports."""
        self._limits.pop(target_address, None)
        self._limits.pop(ipv6_of(target_address), None)
        ports = [port for port, (to, _) in self._wanted.items() if to == target_address]
        for port in ports:
            del self._wanted[port]
        await self._apply()
        return ports

    @property
    def host_ports(self) -> Iterable[int]:
        return self._wanted.keys()

    def taken(self, ports: Iterable[int], address: str) -> int | None:
        """Return the first of `ports` that is already mapped to another address, or None."""
        held = (port for port in ports if self._wanted.get(port, (address, 0))[0] != address)
        return next(held, None)

    async def change(self, rules: Rules) -> None:
        """Replace the rules, and rebuild the table."""
        self._rules = rules
        async with self._applying:
            await self._rebuild()

    async def restore(self) -> bool:
        """Rebuild the table if it was changed or removed. Return True if it was rebuilt."""
        async with self._applying:
            version = nftables_generation(), self._rules_count
            if version == self._intact_version:
                return False
            if await self._listed() == (self._rules_count, self._applied):
                self._intact_version = version
                return False
            await self._rebuild()
            return True

    async def _listed(self) -> tuple[int, dict[int, Target]]:
        """Return the number of rules in the kernel's table, and its port map."""
        listing = await processes.run([self._nft, "-j", "list", "table", "inet", self._rules.table])
        return listed(listing.output) if listing.status == 0 else (0, {})

    async def remove(self) -> None:
        await remove_table(self._nft, self._rules.table)

    async def _apply(self) -> None:
        """Apply the pending port mappings and egress limits of all callers in one transaction."""
        async with self._applying:
            after, limits, table = dict(self._wanted), dict(self._limits), self._rules.table
            commands = changes(table, self._applied, after)
            commands += limit_changes(table, self._limits_applied, limits, self._rules.unless_named)
            commands += self._rules.ipv6_changes(
                (self._applied, after), (self._limits_applied, limits)
            )
            if not commands:
                return
            if (await processes.run([self._nft, "-f", "-"], commands)).status == 0:
                self._applied, self._limits_applied = after, limits
            else:  # the ruleset was probably flushed, so recreate the table
                await self._rebuild()

    async def _rebuild(self) -> None:
        after, limits = dict(self._wanted), dict(self._limits)
        result = await processes.run([self._nft, "-f", "-"], self._rules.text(after, limits))
        if result.status != 0:
            self._rules_count = -1  # so that `restore` tries again
            first = next(iter(result.output.splitlines()), f"exit status {result.status}")
            raise BackendError(f"nft rejected the table {self._rules.table}: {first}")
        self._applied, self._limits_applied = after, limits
        self._rules_count = (await self._listed())[0]


def listed(text: str) -> tuple[int, dict[int, Target]]:
    """Parse the output of `nft -j list table` into the number of rules and the port map."""
    entries = json.loads(text)["nftables"]
    maps = (entry["map"] for entry in entries if "map" in entry)
    maps = (each for each in maps if each.get("name") != "ports6")
    ports = {
        int(port): (str(target["concat"][0]), int(target["concat"][1]))
        for found in maps
        for port, target in found.get("elem", ())
    }
    return sum("rule" in entry for entry in entries), ports


async def remove_table(nft: str, table: str) -> None:
    """Remove a table if it exists."""
    await processes.run([nft, "-f", "-"], f"add table inet {table}\ndelete table inet {table}\n")
