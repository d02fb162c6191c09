"""Assembles a cell's service discovery and its part of the cluster network from the settings."""

import os
import sys
from pathlib import Path

from diegod.cellruntime.network import cell_network
from diegod.cellruntime.network.cell_network import CellNetwork, CellNetworkSettings
from diegod.cellruntime.network.container_ledger import ContainerLedger
from diegod.cellruntime.network.host_view import machine_id
from diegod.cellruntime.network.membership import NetworkMembership
from diegod.cellruntime.network.peer_reports import PeerReports
from diegod.cellruntime.network.tunnels import tunnel_names
from diegod.cellruntime.process_backend.processes import boot_id
from diegod.cellruntime.services import service
from diegod.cellruntime.services.service import CellServices
from diegod.config.schema import Settings
from diegod.contracts.backend import Owner
from diegod.node.roles.mesh import feed_of, interface_name
from diegod.rpc.ring import RingClient
from diegod.v1.record_pb2 import NetworkNode
from diegod.wireguard.mesh import Mesh
from diegod.world import Clock

_LEDGER_FILE = "addresses.json"
_MESH = {"offered": NetworkNode.OFFERED, "wireguard": NetworkNode.REQUIRED}


def make_services(
    settings: Settings, owner: Owner, data: Path, bbs: RingClient, mesh: Mesh | None, clock: Clock
) -> CellServices:
    feed = feed_of(bbs, mesh, for_cell=True)
    membership = NetworkMembership(
        bbs, _node(settings), settings.cell.max_containers, feed.news.set
    )
    network = CellNetwork(feed, membership, PeerReports(bbs), _network_settings(settings, owner))
    return CellServices(
        feed,
        network,
        ContainerLedger(data / _LEDGER_FILE, clock),
        _directory(settings, owner),
        owner.cluster_id,
        lambda: mesh.problem if mesh is not None else "",
    )


def remove_services(settings: Settings, owner: Owner) -> None:
    """Remove the processes, rules and interfaces that outlive the agent. Blocking."""
    service.remove(_directory(settings, owner))
    if sys.platform == "linux" and os.geteuid() == 0:  # only root can have created the network
        cell_network.remove(_network_settings(settings, owner))


def _node(settings: Settings) -> NetworkNode:
    network, cell = settings.network, settings.cell
    mesh = _MESH.get(network.mesh, NetworkNode.OFF)  # `auto` is decided for each peer
    return NetworkNode(
        cell_id=settings.node.id,
        host=settings.node.advertise or settings.node.bind,
        machine_id=machine_id(boot_id()),
        first_host_port=cell.host_ports.first,
        last_host_port=cell.host_ports.last,
        cell_port=cell.port,
        vxlan_port=0 if mesh == NetworkNode.REQUIRED else network.vxlan_port,
        vxlan_over_public=network.vxlan_over_public,
        mesh=mesh,
    )


def _network_settings(settings: Settings, owner: Owner) -> CellNetworkSettings:
    network = settings.network
    return CellNetworkSettings(
        service.short_id(owner.cluster_id),
        tunnel_names(settings.cluster.name, network.vxlan_port, interface_name(settings)),
        network.mesh_port,
        network.manage_firewall,
    )


def _directory(settings: Settings, owner: Owner) -> Path:
    return service.folder_of(Path(settings.node.run_dir), owner.cluster_id)
