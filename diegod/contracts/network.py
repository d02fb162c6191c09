"""The interface by which a backend's containers join the cluster network.

The backend provides a Linux bridge with a subnet, and attaches its containers to it. The cell does
the rest with its own routes and nftables tables: tunnels to other machines, load balancing, DNS
and isolation. A backend that implements `SupportsClusterNetwork` does not need
`SupportsServiceRouting` or `SupportsUdpForwarding`.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol, runtime_checkable

#: In `ContainerSpec.extra_hosts`: the container's own address.
OWN_ADDRESS = "self"
#: In `ContainerSpec.extra_hosts`: the host's address on the bridge.
HOST_GATEWAY = "host-gateway"
#: The address of Docker's DNS server, which many configuration files name. The cell answers queries
#: that arrive at the bridge for this address or for the gateway.
DOCKER_RESOLVER = "127.0.0.11"


@dataclass(frozen=True)
class BridgeNetwork:
    """The bridge to which a backend attaches its containers."""

    bridge: str  # the name of the network interface
    subnet: str  # in CIDR notation
    gateway: str  # the host's address on the bridge: the first one of the subnet
    is_fixed: bool = False  # the settings specify the subnet, so the backend cannot move
    name_servers: Sequence[str] = ()  # upstream DNS servers; empty means the host's own
    #: Containers also have the address that `diegod.models.network.container_ipv6.ipv6_of` returns.
    #: The backend masquerades it, and blocks IPv6 between containers.
    has_ipv6: bool = False


@dataclass(frozen=True)
class ClusterNetwork:
    """The traffic that the cell filters itself, and that the backend's rules must let pass."""

    #: The range of virtual IPs. Accept connections whose original destination is in it, whether the
    #: cell forwards them or redirects them to this host.
    service_range: str
    #: The tunnels, and the other bridges of this cluster on this host. Accept forwarded traffic
    #: between the bridge and these interfaces, in both directions.
    interfaces: Sequence[str] = ()
    #: The cell answers DNS queries at the gateway, so new containers must send theirs there.
    resolves_names: bool = True


@runtime_checkable
class SupportsClusterNetwork(Protocol):
    """Optional: routable container addresses, service names and isolation."""

    def bridge_network(self) -> BridgeNetwork:
        """Return the current bridge and subnet. Called after `open`."""

    async def move_to_subnet(self, subnet: str) -> bool:
        """Use this subnet from now on, also after a restart. The bridge's name may change.

        Return False and change nothing if a container exists or the subnet is fixed. The cell
        prepares no container during this call.
        """

    async def join_cluster_network(self, network: ClusterNetwork) -> None:
        """Let this traffic pass, also after a restart. Called again whenever `network` changes.

        Remove the redirections of `SupportsServiceRouting`, if an earlier release left any, but
        let the connections that they have redirected continue.
        """

    def avoid_addresses(self, is_held: Callable[[str], bool]) -> None:
        """From now on, give no new container an address for which `is_held` returns True.

        Other cells may still route to those. Of the others, use the least recently used one first.
        """
