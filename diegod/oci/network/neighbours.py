"""Prevents containers on the bridge from spoofing each other's addresses or the gateway's.

Each veth may use only its own container's address. By default, containers lack the capability to
forge packets, so the rules matter for containers that get `NET_RAW` or `NET_ADMIN`. Such a
container could otherwise also evade its egress limits, which match by source address. The rules
also keep containers from reaching each other's loopback addresses, which `route_localnet` would
expose.
"""

import json
from textwrap import dedent

from diegod.models.network.container_ipv6 import ipv6_of
from diegod.oci import processes
from diegod.oci.names import Names
from diegod.oci.network.addresses import Subnet
from diegod.oci.network.netlink import nftables_generation


def table(names: Names, subnet: Subnet) -> str:
    """Return the commands that replace the table in one transaction.

    Its rules run before the bridge learns a frame's source address.
    """
    veths = ", ".join(
        f'"{names.veth(slot)}" . {subnet.mac(slot)} . {subnet.address(slot)}'
        for slot in subnet.slots
    )
    ipv4 = dedent(f"""\
        add table bridge {names.table}
        delete table bridge {names.table}
        table bridge {names.table} {{
          set own {{ type ifname . ether_addr . ipv4_addr; elements = {{ {veths} }}; }}
          chain early {{
            type filter hook prerouting priority -300;
            iifname "{names.veth_prefix}*" jump from_container
          }}
          chain from_container {{
            ether type arp iifname . arp saddr ether . arp saddr ip != @own drop
            ether type arp iifname . ether saddr . arp saddr ip @own accept
            ip daddr 127.0.0.0/8 ether daddr != {names.bridge_mac} drop
            ether type ip iifname . ether saddr . ip saddr @own accept
            drop
          }}
        }}
        """)
    return ipv4 + _ipv6_rules(names, subnet) if subnet.has_ipv6 else ipv4


def _ipv6_rules(names: Names, subnet: Subnet) -> str:
    """Return the rules that let a container send IPv6 only to the host, from its own address."""
    own = ", ".join(
        f'"{names.veth(slot)}" . {subnet.mac(slot)} . {ipv6_of(subnet.address(slot))}'
        for slot in subnet.slots
    )
    at = f"bridge {names.table}"
    return (
        f"add set {at} own6 {{ type ifname . ether_addr . ipv6_addr; elements = {{ {own} }}; }}\n"
        f"insert rule {at} from_container ether type ip6 ether daddr {names.bridge_mac} "
        "iifname . ether saddr . ip6 saddr @own6 accept\n"
    )


class SpoofingFilter:
    """The anti-spoofing table. It is omitted if the kernel cannot filter on bridges."""

    def __init__(self, nft: str, names: Names, subnet: Subnet) -> None:
        self._nft = nft
        self._name = names.table
        self._text = table(names, subnet)
        self._rules_count = 0
        self._intact_generation: object = None

    async def open(self) -> None:
        result = await processes.run([self._nft, "-f", "-"], self._text)
        self._rules_count = await self._count_rules() if result.status == 0 else 0

    async def restore(self) -> bool:
        """Rebuild the table if it was changed or removed. Return True if it was rebuilt."""
        generation = nftables_generation()
        if not self._rules_count or generation == self._intact_generation:
            return False
        if await self._count_rules() == self._rules_count:
            self._intact_generation = generation
            return False
        await self.open()
        return True

    async def remove(self) -> None:
        await remove(self._nft, self._name)

    async def _count_rules(self) -> int:
        """Return the number of rules in the kernel's table. `-t` omits the large address set."""
        command = [self._nft, "-t", "-j", "list", "table", "bridge", self._name]
        listing = await processes.run(command)
        entries = json.loads(listing.output)["nftables"] if listing.status == 0 else []
        return sum("rule" in entry for entry in entries)


async def remove(nft: str, name: str) -> None:
    """Remove a table if it exists."""
    commands = f"add table bridge {name}\ndelete table bridge {name}\n"
    await processes.run([nft, "-f", "-"], commands)
