"""Lets the cluster network's traffic pass Docker's filters, and keeps other networks out.

Docker drops routed packets to a container in three places: in the table `raw` (since Docker 28),
between two of its bridges, and at the end of FORWARD. The network options that turn this off cannot
be added to a network that has containers, and none of them connects two bridges. The backend
therefore adds its own iptables chains, and Docker's filters still apply to all other interfaces.
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from textwrap import dedent

from diegod.backends import published_ports
from diegod.contracts.backend import BackendError
from diegod.contracts.network import BridgeNetwork
from diegod.world import iptables

from diegod_docker.host_commands import nft
from diegod_docker.names import DockerNames

#: The chain that Docker reserves for rules that precede its own.
_USER_CHAIN = "DOCKER-USER"

#: Maps a protocol and host port to a container's address and port.
PublishedPorts = Mapping[tuple[str, int], tuple[str, int]]


class ClusterRules:
    """The firewall rules for the cluster network. They outlive the agent and dockerd."""

    def __init__(self, names: DockerNames) -> None:
        self._table = f"inet {names.cluster_table}"
        self._forward = iptables.OwnChain(names.chain, _USER_CHAIN, _returns)
        self._raw = iptables.OwnChain(names.chain, "PREROUTING", _is_dockers_drop)
        self._wanted: tuple[BridgeNetwork, Sequence[str]] | None = None
        self._ports: PublishedPorts = {}
        self._ranges: published_ports.Published = {}
        self._listed = ""  # the nftables table, as nft printed it after it was written
        self._lock = asyncio.Lock()

    async def apply(self, network: BridgeNetwork, interfaces: Sequence[str]) -> None:
        """Accept forwarded traffic between the bridge and these interfaces."""
        async with self._lock:
            self._wanted, self._listed = (network, sorted(set(interfaces))), ""
            await self._write(*self._wanted)

    async def set_ports(self, ports: PublishedPorts, ranges: published_ports.Published) -> None:
        """Update the port forwarding rules.

        `ports` applies only to connections from containers on the bridge. `ranges` applies to
        connections from all clients.
        """
        async with self._lock:
            has_new_ranges = ranges != self._ranges
            if has_new_ranges or ports != self._ports:
                self._ports, self._ranges, self._listed = ports, ranges, ""
            if self._wanted is not None and has_new_ranges:
                await self._write(*self._wanted)
            elif self._wanted is not None and not self._listed:
                await self._write_table(*self._wanted)

    async def repair(self) -> bool:
        """Restore the rules if other software changed them. Return True if they were restored."""
        async with self._lock:
            return self._wanted is not None and await self._write(*self._wanted)

    async def remove(self) -> None:
        async with self._lock:
            self._wanted = None
            with suppress(BackendError):  # without nftables there is no table
                await nft(self._removal)
            with suppress(iptables.IptablesError):  # the same for iptables
                await asyncio.to_thread(self._remove_chains)

    @property
    def _removal(self) -> str:
        return f"add table {self._table}\ndelete table {self._table}\n"

    async def _write(self, network: BridgeNetwork, interfaces: Sequence[str]) -> bool:
        is_stale = not self._listed or await self._list() != self._listed
        if is_stale:
            await self._write_table(network, interfaces)
        try:
            return await asyncio.to_thread(self._write_chains, network, interfaces) or is_stale
        except iptables.IptablesError as error:
            raise BackendError(
                f"cannot allow the cluster's traffic in Docker's firewall rules: {error}"
            ) from None

    async def _write_table(self, network: BridgeNetwork, interfaces: Sequence[str]) -> None:
        await nft(self._removal + self._table_text(network.bridge, interfaces))
        self._listed = await self._list()

    async def _list(self) -> str:
        try:
            return await nft(f"list table {self._table}\n")
        except BackendError:
            return ""

    def _table_text(self, bridge: str, interfaces: Sequence[str]) -> str:
        """Return the text of the nftables table.

        The chain `arriving` forwards a container's traffic to host ports of its own bridge. Docker
        would send that traffic through a proxy, which answers UDP from the wrong address and which
        a host's firewall may block.

        The chain `forward` drops direct traffic from untrusted interfaces. Before version 28,
        Docker relies for that on a FORWARD policy that it does not always set.
        """
        trusted = ", ".join(f'"{each}"' for each in (bridge, *interfaces))
        direct = "ct state new ct status & dnat == 0"
        to_host = f'iifname "{bridge}" fib daddr type local'
        return dedent(f"""\
            table {self._table} {{
              map tcp_ports {{ {self._port_map("tcp")} }}
              map udp_ports {{ {self._port_map("udp")} }}
              chain ranges {{
                {published_ports.rules(self._ranges, loopback=False)}
              }}
              chain arriving {{
                type nat hook prerouting priority -101;
                {to_host} meta l4proto tcp dnat ip addr . port to th dport map @tcp_ports
                {to_host} meta l4proto udp dnat ip addr . port to th dport map @udp_ports
                fib daddr type local ip daddr != 127.0.0.0/8 jump ranges
              }}
              chain local {{
                type nat hook output priority -101;
                {published_ports.rules(self._ranges, loopback=True)}
                fib daddr type local jump ranges
              }}
              chain leaving {{
                type nat hook postrouting priority 99;
                ip saddr 127.0.0.0/8 oifname "{bridge}" masquerade
              }}
              chain forward {{
                type filter hook forward priority 0;
                oifname "{bridge}" {direct} iifname != {{ {trusted} }} drop
              }}
            }}
            """)

    def _port_map(self, protocol: str) -> str:
        elements = ", ".join(
            f"{host_port} : {address} . {port}"
            for (each, host_port), (address, port) in sorted(self._ports.items())
            if each == protocol
        )
        declaration = "type inet_service : ipv4_addr . inet_service;"
        return f"{declaration} elements = {{ {elements} }}" if elements else declaration

    def _write_chains(self, network: BridgeNetwork, interfaces: Sequence[str]) -> bool:
        forward = [f"-i {each} -o {network.bridge} -j ACCEPT" for each in interfaces]
        forward += [f"-i {network.bridge} -o {each} -j ACCEPT" for each in interfaces]
        forward += [  # Docker's filters do not know these ports
            f"-d {address}/32 -o {network.bridge} -m conntrack --ctstate DNAT -j ACCEPT"
            for address in sorted(self._ranges)
        ]
        raw = [f"-d {network.subnet} -i {each} -j ACCEPT" for each in interfaces]
        changes = []
        for table in iptables.read_tables("filter"):
            if _USER_CHAIN in table.rules:  # dockerd uses this variant of iptables
                changes.append(self._forward.write(table, forward))
                changes.append(self._raw.write(iptables.read_table(table.variant, "raw"), raw))
        return any(changes)

    def _remove_chains(self) -> None:
        for name, chain in (("filter", self._forward), ("raw", self._raw)):
            for table in iptables.read_tables(name):
                chain.remove(table)


def _returns(rule: str) -> bool:
    """Return whether `rule` is an iptables RETURN rule.

    The jump to our chain is inserted before the first RETURN rule. The operator's deny rules come
    earlier, so they still apply.
    """
    return rule.endswith("-j RETURN")


def _is_dockers_drop(rule: str) -> bool:
    return rule.startswith("-d ") and " ! -i " in rule and rule.endswith("-j DROP")
