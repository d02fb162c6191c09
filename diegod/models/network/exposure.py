"""Decides which of an LRP's automatic host ports and host names are reachable from outside.

Routes, fixed host ports and published ports are always reachable. Automatic host ports and host
names are private unless the definition makes them public. Before cluster format 5, all were public.
An upgraded cluster therefore has the setting `publish-all`, which makes them public unless the
definition specifies otherwise.
"""

from collections.abc import Iterable, Iterator
from ipaddress import ip_address, ip_network

from diegod.internal.v1.ring_pb2 import Service
from diegod.models.network.services import automatic_names
from diegod.v1.definition_pb2 import HttpRoute, PortMapping
from diegod.v1.ingress_pb2 import IngressRouter
from diegod.v1.record_pb2 import DesiredLrp

#: The internet routes none of these. `ipaddress` also lists the ranges for documentation.
_PRIVATE_NETWORKS = tuple(
    map(ip_network, ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"))
)


def is_public_port(port: PortMapping, *, is_private_by_default: bool) -> bool:
    return port.public if port.HasField("public") else not is_private_by_default


def has_automatic_hostname(
    lrp: Service | DesiredLrp, naming: "IngressRouter.Naming.ValueType"
) -> bool:
    if not lrp.ports or naming == IngressRouter.ALL:
        return bool(lrp.ports)
    if lrp.HasField("automatic_hostname") or naming == IngressRouter.ON_REQUEST:
        return lrp.automatic_hostname
    return is_public_port(lrp.ports[0], is_private_by_default=False)


def automatic_routes(lrp: DesiredLrp, routers: Iterable[IngressRouter]) -> Iterator[HttpRoute]:
    """Yield a route for the LRP's shortest automatic host name under each router's DNS suffix."""
    names = automatic_names(lrp.process_guid, lrp.name, lrp.domain)
    naming = (each for each in routers if has_automatic_hostname(lrp, each.naming))
    for suffix in sorted({each.domain for each in naming} - {""}) if names else ():
        name = names[-1] if lrp.name else names[0]  # the name, and not a generated guid
        yield HttpRoute(hostname=f"{name}.{suffix}", path="/", port=lrp.ports[0].container_port)


def depends_on_publish_all(lrp: DesiredLrp, *, has_router_domain: bool) -> bool:
    """Return whether setting `publish-all` to false closes a port or host name of the LRP."""
    has_open_port = any(not (each.host_port or each.HasField("public")) for each in lrp.ports)
    has_open_name = not lrp.HasField("automatic_hostname") and has_automatic_hostname(
        lrp, IngressRouter.UNLESS_PRIVATE
    )
    return (has_open_port and not lrp.needs.host_network) or (has_open_name and has_router_domain)


def has_public_address(addresses: Iterable[str]) -> bool:
    """Return whether any of a machine's addresses is public.

    A machine behind NAT has no public address, but may still be reachable from the internet.
    """
    return any(
        not (each.is_loopback or each.is_link_local or any(each in n for n in _PRIVATE_NETWORKS))
        for each in map(ip_address, addresses)
    )
