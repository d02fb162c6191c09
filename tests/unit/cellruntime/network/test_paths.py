"""Which tunnel two cells use, and why they may have none."""

import pytest

from diegod.cellruntime.network.paths import Tunnel
from diegod.v1.record_pb2 import ContainerSubnet, NetworkNode, PeerProblem
from tests.unit.cellruntime.network.cluster_view import node, path_to

OFF, OFFERED, REQUIRED = NetworkNode.OFF, NetworkNode.OFFERED, NetworkNode.REQUIRED
MESH_IP = "248.0.0.2"


@pytest.mark.parametrize(
    ("own", "peer", "ports_ip", "tunnel", "obstacle", "accepts_vxlan"),
    [
        (OFF, OFF, None, Tunnel.VXLAN, None, True),
        (OFF, OFF, "", Tunnel.NONE, PeerProblem.WIREGUARD_BLOCKED, False),  # in the mode auto
        (OFFERED, OFF, None, Tunnel.VXLAN, None, True),
        (OFFERED, OFFERED, None, Tunnel.VXLAN, None, True),  # before the first handshake
        (OFFERED, OFFERED, MESH_IP, Tunnel.WIREGUARD, None, True),
        (OFFERED, REQUIRED, MESH_IP, Tunnel.WIREGUARD, None, False),
        (REQUIRED, REQUIRED, MESH_IP, Tunnel.WIREGUARD, None, False),
        (REQUIRED, REQUIRED, "", Tunnel.NONE, PeerProblem.WIREGUARD_BLOCKED, False),
        (OFFERED, REQUIRED, None, Tunnel.NONE, PeerProblem.WIREGUARD_BLOCKED, False),
        (REQUIRED, OFF, "", Tunnel.NONE, PeerProblem.MESH_MISMATCH, False),
        (OFF, REQUIRED, None, Tunnel.NONE, PeerProblem.MESH_MISMATCH, False),
    ],
)
def test_a_cell_that_requires_the_mesh_never_uses_vxlan(
    own, peer, ports_ip, tunnel, obstacle, accepts_vxlan
):
    def with_mesh(number, mesh):
        return node(number, mesh=mesh, vxlan_port=0 if mesh == REQUIRED else 8473)

    path = path_to(with_mesh(2, peer), with_mesh(1, own), ports_ip)
    assert (path.tunnel, path.obstacle, path.accepts_vxlan) == (tunnel, obstacle, accepts_vxlan)
    assert path.subnets == ("10.48.2.0/24",)  # so that its packets never take the default route
    if REQUIRED in (own, peer):
        assert path.ports_ip in ("", MESH_IP)


@pytest.mark.parametrize("hosts", [("11.0.0.1", "11.0.0.2"), ("10.0.0.1", "11.0.0.2")])
@pytest.mark.parametrize("allowed", [(False, False), (True, False), (False, True), (True, True)])
def test_public_addresses_need_the_consent_of_both_cells(hosts, allowed):
    own, peer = (node(n + 1, host=hosts[n], vxlan_over_public=allowed[n]) for n in (0, 1))
    for path in (path_to(peer, own), path_to(own, peer)):
        assert path.accepts_vxlan == all(allowed)
        assert path.obstacle == (None if all(allowed) else PeerProblem.PUBLIC_ADDRESSES)


def test_a_subnet_that_overlaps_a_network_of_the_host_is_not_routed():
    path = path_to(node(2), node(1, host_networks=["10.48.0.0/16"]))
    assert (path.tunnel, path.subnets) == (Tunnel.NONE, ())
    assert path.obstacle == PeerProblem.SUBNET_CONFLICT


def test_a_summary_route_is_no_conflict():
    assert path_to(node(2), node(1, host_networks=["10.0.0.0/8"])).tunnel is Tunnel.VXLAN


def test_a_cell_that_has_not_moved_to_its_subnet_has_no_tunnel_in_either_direction():
    waiting = node(2, subnets=[ContainerSubnet(subnet="10.48.1.0/24", allotted="10.48.2.0/24")])
    for path in (path_to(waiting, node(1)), path_to(node(1), waiting)):
        assert (path.tunnel, path.subnets) == (Tunnel.NONE, ())


def test_cells_of_one_machine_need_no_tunnel():
    assert path_to(node(2, machine_id="machine-1")).tunnel is Tunnel.SAME_MACHINE
    from_before_the_reboot = node(2, host=node(1).host)
    assert path_to(from_before_the_reboot).tunnel is Tunnel.SAME_MACHINE


def test_ipv6_machines_use_vxlan_but_not_with_ipv4_machines():
    assert path_to(node(2, host="fd00::2"), node(1, host="fd00::1")).tunnel is Tunnel.VXLAN
    assert path_to(node(2, host="fd00::2")).obstacle == PeerProblem.NO_TUNNEL
