"""Creates one network namespace per slot, each with a veth pair to the bridge.

A slot is the number of a container's IP address in the subnet. A namespace gets its name (a bind
mount in the run directory) only once it is fully configured. An agent that dies earlier leaves
nothing behind, because the kernel removes unreferenced namespaces. The functions in this module
block.
"""

import os
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from diegod.contracts.network import DOCKER_RESOLVER
from diegod.models.network.container_ipv6 import ipv6_of
from diegod.oci import small_files, syscalls
from diegod.oci.names import Names
from diegod.oci.network import netlink
from diegod.oci.network.addresses import Subnet

_LOOPBACK_INDEX = 1  # in every namespace
_THREAD_NETNS = Path("/proc/thread-self/ns/net")


class Namespaces:
    def __init__(self, names: Names, subnet: Subnet) -> None:
        self._names = names
        self._subnet = subnet

    def path(self, slot: int) -> Path:
        return self._names.netns / str(slot)

    def all(self) -> list[int]:
        return slots_on(self._names)

    def exists(self, slot: int) -> bool:
        """Return whether the slot has a namespace or a veth. A veth outlives its namespace."""
        return os.access(f"{self._names.netns}/{slot}", os.F_OK) or self._has_veth(slot)

    def is_ready(self, slot: int) -> bool:
        """Return whether the slot has both a mounted namespace and its veth."""
        name = self.path(slot)
        mounted = name.exists() and name.stat().st_dev != self._names.netns.stat().st_dev
        return mounted and self._has_veth(slot)

    def make(
        self,
        slots: Sequence[int],
        mtu: int,
        enter_new: Callable[[], None] = syscalls.unshare_network,
    ) -> list[int]:
        """Create a network namespace for each of `slots`, and return the slots that got one.

        The calling thread stays in the last namespace permanently.
        """
        created = []
        with netlink.Netlink() as host:
            bridge_index = socket.if_nametoindex(self._names.bridge)
            for slot in slots:
                enter_new()
                with suppress(FileExistsError):  # another agent of this cell was faster
                    self._make(host, bridge_index, slot, mtu)
                    created.append(slot)
        return created

    def update(self, slots: Sequence[int], mtu: int) -> list[int]:
        """Set the MTU in existing namespaces, and add settings that earlier releases did not make.

        Return the slots whose namespace could not be updated. The calling thread stays in the last
        namespace.
        """
        failed = []
        with netlink.Netlink() as host:
            bridges = (each for each in host.links() if each.name == self._names.bridge)
            bridge_index = next((each.link_index for each in bridges), 0)
            for slot in slots:
                try:
                    self._update(host, bridge_index, slot, mtu)
                except OSError:  # it was just removed, or its container has reconfigured it
                    failed.append(slot)
        return failed

    def remove(self, slot: int) -> None:
        remove(self._names, slot)

    def _make(self, host: netlink.Netlink, bridge_index: int, slot: int, size: int) -> None:
        """Configure the thread's new namespace, then name it with a bind mount."""
        _write("ipv6/conf/default/disable_ipv6", "1")
        _write("ipv4/ping_group_range", "0 2147483647")  # ping without CAP_NET_RAW
        _write("ipv4/ip_unprivileged_port_start", "0")  # the container may bind every port
        outer, mac = self._names.veth(slot), self._subnet.mac(slot)
        with open(_THREAD_NETNS, "rb", buffering=0) as netns:
            veth_request = netlink.veth(outer, bridge_index, netns.fileno(), "eth0", mac, size)
            host.do(veth_request, netlink.hairpin(outer))
        with netlink.Netlink() as inside:
            eth0 = socket.if_nametoindex("eth0")
            inside.do(
                netlink.up(_LOOPBACK_INDEX),
                netlink.up(eth0),
                netlink.address(eth0, self._subnet.address(slot), self._subnet.prefix_length),
                netlink.default_route(self._subnet.gateway),
            )
            self._route_docker_resolver(inside, slot)
            if self._subnet.has_ipv6:
                self._add_ipv6(host, inside, bridge_index, slot)
        name = self.path(slot)
        os.close(os.open(name, os.O_WRONLY | os.O_CREAT, 0o644))
        syscalls.bind(_THREAD_NETNS, name)

    def _update(self, host: netlink.Netlink, bridge_index: int, slot: int, mtu: int) -> None:
        with open(self.path(slot), "rb", buffering=0) as netns:
            syscalls.enter_network(netns.fileno())
        outer = self._names.veth(slot)
        with netlink.Netlink() as inside:
            if host.mtu(outer) != mtu:  # otherwise, keep an MTU that the container has set
                inside.do(netlink.set_mtu("eth0", mtu))
                host.do(netlink.set_mtu(outer, mtu))
            self._route_docker_resolver(inside, slot)
            if self._subnet.has_ipv6:
                self._add_ipv6(host, inside, bridge_index, slot)
            elif inside.link_with(ipv6_of(self._subnet.address(slot))):
                _write("ipv6/conf/eth0/disable_ipv6", "1")

    def _add_ipv6(
        self, host: netlink.Netlink, inside: netlink.Netlink, bridge_index: int, slot: int
    ) -> None:
        """Add the IPv6 address and route. Neighbour entries are static: discovery can be forged."""
        subnet, eth0 = self._subnet, socket.if_nametoindex("eth0")
        own, gateway = ipv6_of(subnet.address(slot)), ipv6_of(subnet.gateway)
        _write("ipv6/conf/eth0/accept_ra", "0")
        _write("ipv6/conf/eth0/addr_gen_mode", "1")  # no link-local address
        _write("ipv6/conf/eth0/disable_ipv6", "0")
        host.do(netlink.permanent_neighbour(bridge_index, own, subnet.mac(slot)))
        with suppress(FileExistsError):
            inside.do(
                netlink.address(eth0, own, subnet.ipv6_prefix_length),
                netlink.permanent_neighbour(eth0, gateway, self._names.bridge_mac),
                netlink.default_route(gateway),
            )

    def _route_docker_resolver(self, inside: netlink.Netlink, slot: int) -> None:
        """Route a container's packets for 127.0.0.11, Docker's DNS address, to the host.

        This needs `route_localnet`, with which eth0 would also accept packets for the container's
        loopback services (CVE-2020-8558). The bridge's nftables table drops such packets. If that
        table is missing, `arp_ignore` still stops every other container that cannot forge frames,
        because eth0 answers no ARP request for 127.0.0.1.
        """
        _write("ipv4/conf/eth0/arp_ignore", "3")
        _write("ipv4/conf/eth0/route_localnet", "1")
        gateway, own = self._subnet.gateway, self._subnet.address(slot)
        inside.do(netlink.local_table_route(DOCKER_RESOLVER, gateway, own))

    def _has_veth(self, slot: int) -> bool:
        return netlink.has_link(self._names.veth(slot))


def slots_on(names: Names) -> list[int]:
    """Return the slots that have a namespace or a leftover mount point."""
    if not names.netns.is_dir():
        return []
    return sorted(int(file.name) for file in names.netns.iterdir())


def remove(names: Names, slot: int) -> None:
    """Unmount and remove the namespace. The kernel removes its veth a few milliseconds later."""
    name = names.netns / str(slot)
    for last_try in (False, False, True):
        syscalls.unmount(name)
        try:
            name.unlink(missing_ok=True)
        except OSError:  # EBUSY: a thread of an exiting agent has just mounted it again
            if last_try:
                raise
        else:
            return


def _write(setting: str, value: str) -> None:
    """Set a network sysctl. Do nothing if the kernel lacks it, since it is then not needed."""
    with suppress(FileNotFoundError):
        small_files.write_kernel_file(f"/proc/sys/net/{setting}", value)
