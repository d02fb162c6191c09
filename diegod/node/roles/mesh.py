"""Sets up a machine's WireGuard mesh, and routes service traffic through it."""

import hashlib
import os
import socket
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path

from diegod.config.schema import Settings
from diegod.internal.v1.ring_pb2 import WatchServicesReply
from diegod.models.network.encryption import AUTO, OFF, WIREGUARD
from diegod.process.endpoints import endpoints_file
from diegod.rpc.ring import RingClient
from diegod.rpc.service_feed import ServiceFeed
from diegod.wireguard import link
from diegod.wireguard.mesh import Mesh, MeshPlace
from diegod.wireguard.plain_hosts import PlainHosts
from diegod.world import Ids
from diegod.world.own_address import replacement_of


def make_mesh(settings: Settings, bbs: RingClient, role_data: Path) -> Mesh | None:
    """Create the mesh, or return None if it is disabled. `role_data`: the role's data directory.

    Roles with the same settings on one machine share it.
    """
    network, node = settings.network, settings.node
    # This is checked first, because another role writes the two files in the opposite order.
    has_run = os.path.exists(endpoints_file(role_data))
    plain = PlainHosts(Path(node.data_dir))
    if network.mesh == OFF or (network.mesh == AUTO and network.vxlan_over_public):
        plain.reset()
        return None
    if network.mesh == WIREGUARD or (plain.hosts is None and not has_run):
        plain.retain(())
    interface = link.WireguardLink(interface_name(settings), Path(node.data_dir), network.mesh_port)
    place = MeshPlace(node.advertise or node.bind, network.mesh_port, network.mesh)
    return Mesh(bbs, interface, place, _ip_of, plain)


def feed_of(
    bbs: RingClient,
    mesh: Mesh | None,
    *,
    for_cell: bool = False,
    ids: Ids | None = None,
    own_host: str = "",
) -> ServiceFeed:
    """Create the service feed.

    `for_cell`: request the cluster network as this cell may reach it, not a router's view.

    Connections to `own_host` stay on this machine, also if that is its address outside a NAT.
    """

    def way(host: str, ip: str) -> str:
        if host == own_host:
            return replacement_of(ip) or ip
        return ip if mesh is None else mesh.way(host, ip)

    feed = ServiceFeed(_AfterMesh(bbs, mesh, for_cell), way, ids)
    if mesh is not None:
        mesh.on_change.append(feed.invalidate_routes)
    return feed


def remove(settings: Settings) -> None:
    """Blocking."""
    link.remove(interface_name(settings))


class _AfterMesh:
    """Delays the service feed until the mesh is set up, or proxies would omit services."""

    def __init__(self, bbs: RingClient, mesh: Mesh | None, for_cell: bool) -> None:
        self._bbs = bbs
        self._mesh = mesh
        self._for_cell = for_cell

    async def watch_services(self, from_revision: int) -> AsyncIterator[WatchServicesReply]:
        if self._mesh is not None:
            await self._mesh.settle()
        async for reply in self._bbs.watch_services(from_revision, for_cell=self._for_cell):
            yield reply


def interface_name(settings: Settings) -> str:
    """Return the name of the WireGuard interface, which has at most 15 characters."""
    told = f"{settings.cluster.name}/{settings.node.data_dir}"
    return f"diegod-{hashlib.blake2b(told.encode(), digest_size=4).hexdigest()}"


def _ip_of(host: str) -> str:
    with suppress(OSError, UnicodeError):
        return str(socket.getaddrinfo(host, None)[0][4][0])
    return ""
