"""A cell's tunnels in a real kernel, on machines that are network namespaces."""

import asyncio
import socket
from contextlib import ExitStack
from ipaddress import IPv4Network

import pytest

from diegod.cellruntime.network import host_view
from diegod.cellruntime.network.cell_network import CellNetwork, CellNetworkSettings
from diegod.cellruntime.network.membership import NetworkMembership
from diegod.cellruntime.network.peer_reports import PeerReports
from diegod.cellruntime.network.tunnels import tunnel_names
from diegod.contracts.network import BridgeNetwork
from diegod.internal.v1.ring_pb2 import NetworkPeer, WatchServicesReply
from diegod.rpc.service_feed import ServiceFeed
from diegod.v1.record_pb2 import NetworkNode
from diegod.world import iptables
from tests.namespaces import new_namespace
from tests.unit.cellruntime.network.cluster_view import node

pytestmark = pytest.mark.root


class Backend:
    def __init__(self, subnet):
        gateway = str(IPv4Network(subnet.subnet)[1])
        self._network = BridgeNetwork(subnet.bridge, subnet.subnet, gateway)

    def bridge_network(self):
        return self._network

    async def join_cluster_network(self, network):
        pass


def start_agent(machine, own, *peers, manages_firewall=False):
    """Configure the machine as the first pass of a new agent does."""

    async def run():
        feed, description = ServiceFeed(None), NetworkNode()
        description.CopyFrom(own)
        description.ClearField("subnets")
        rows = [NetworkPeer(cell_id=each.cell_id, node=each) for each in (own, *peers)]
        feed.directory.take(WatchServicesReply(peers=rows, rows_end=True))
        await feed.find_hosts()
        names = tunnel_names("test", own.vxlan_port, "wg")
        settings = CellNetworkSettings(own.subnets[0].bridge, names, 51820, manages_firewall)
        membership = NetworkMembership(None, description, 250, feed.news.set)
        network = CellNetwork(feed, membership, PeerReports(None), settings)
        await network.open({"": Backend(own.subnets[0])})
        await network.apply([], {}, ("", 0))
        return network

    with machine.entered():
        return asyncio.run(run())


def add_bridge(machine, number):
    machine.run(
        f"ip link add dg{number} type bridge; ip link set dg{number} up;"
        f"ip address add 10.48.{number}.1/24 dev dg{number}"
    )


def has_tunnel(one):
    """Whether the gateway of cell 2 answers a ping from the machine of cell 1."""
    with one.entered(), socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP) as icmp:
        icmp.settimeout(2)
        try:
            icmp.sendto(b"\x08\x00\xf7\xff\0\0\0\0", ("10.48.2.1", 0))
            return icmp.recvfrom(128)[1][0] == "10.48.2.1"
        except OSError:
            return False


@pytest.fixture
def machines():
    with ExitStack() as stack:
        one, two = (stack.enter_context(new_namespace()) for _ in range(2))
        one.connect("uplink", two, "192.168.7")
        add_bridge(one, 1)
        add_bridge(two, 2)
        yield one, two


def test_the_tunnel_works_after_a_change_of_its_port(machines):
    one, two = machines
    for port in (8473, 8474):
        start_agent(one, node(1, vxlan_port=port), node(2))
        start_agent(two, node(2), node(1, vxlan_port=port))
        assert has_tunnel(one)
    assert len(one.run("ip -oneline link show type vxlan").splitlines()) == 1


def test_the_tunnel_works_if_a_machine_resolves_its_own_name_to_loopback(machines):
    """Debian's /etc/hosts maps the host's name to 127.0.1.1."""
    one, two = machines
    start_agent(one, node(1, host="127.0.1.1"), node(2))
    start_agent(two, node(2), node(1))
    assert has_tunnel(one)


def test_an_unrouted_cell_leaves_the_tunnel_to_the_other_cell_of_its_machine(machines):
    one, two = machines
    unrouted = node(3, host=node(1).host, machine_id=node(1).machine_id)
    unrouted.subnets[0].allotted = "10.48.9.0/24"
    add_bridge(one, 3)
    start_agent(one, node(1), node(2), unrouted)
    start_agent(two, node(2), node(1), unrouted)
    assert has_tunnel(one)
    start_agent(one, unrouted, node(1), node(2))
    assert has_tunnel(one)


def break_iptables(tmp_path, monkeypatch):
    broken = tmp_path / f"{iptables.NFT}-save"
    broken.write_text("#!/bin/sh\necho 'table filter is incompatible' >&2; exit 1\n")
    broken.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")


def test_a_broken_iptables_does_not_matter_without_manage_firewall(machines, tmp_path, monkeypatch):
    break_iptables(tmp_path, monkeypatch)
    assert start_agent(machines[0], node(1)).has_configured_backends


def test_a_lasting_firewall_error_is_reported_once(machines, tmp_path, monkeypatch):
    """Each notice makes the cell register again."""
    break_iptables(tmp_path, monkeypatch)
    network = start_agent(machines[0], node(1), manages_firewall=True)

    async def check():
        return [notice for _ in range(15) if (notice := await network.check())]

    with machines[0].entered():
        [notice] = asyncio.run(check())
    assert "table filter is incompatible" in notice


@pytest.mark.parametrize(
    "damage",
    [
        "ip link delete {tunnel}",
        "ip link set {tunnel} down",
        "ip route flush proto 173",
        "ip neigh flush dev {tunnel} nud permanent",
        "bridge fdb del $(bridge fdb show dev {tunnel} | cut -d' ' -f1) dev {tunnel} self",
        "echo 1 > /proc/sys/net/ipv4/conf/{tunnel}/rp_filter",
        "echo 0 > /proc/sys/net/ipv4/conf/dg1/route_localnet",
    ],
)
def test_the_host_is_read_only_after_a_change_and_is_then_repaired(machines, monkeypatch, damage):
    one, two = machines
    one.run("echo 1 > /proc/sys/net/ipv6/conf/all/disable_ipv6")  # its addresses settle late
    network = start_agent(one, node(1), node(2))
    start_agent(two, node(2), node(1))
    tunnel, reads, read_host = network._settings.tunnels.vxlan, [], host_view.read_host
    monkeypatch.setattr(host_view, "read_host", lambda own: reads.append(own) or read_host(own))

    async def full_check():
        for _ in range(5):
            await network.check()
        await network.apply([], {}, ("", 0))

    async def run():
        subscribed = asyncio.create_task(network._changes.keep_subscribed())
        await asyncio.sleep(1.1)  # the kernel reports a new link's carrier within a second
        await full_check()
        assert has_tunnel(one)
        await full_check()
        assert len(reads) == 1
        one.run(damage.format(tunnel=tunnel))
        await full_check()
        subscribed.cancel()

    with one.entered():
        asyncio.run(run())
    assert has_tunnel(one)
    settings = f"cd /proc/sys/net/ipv4/conf; cat {tunnel}/rp_filter dg1/route_localnet"
    assert one.run(settings).split() == ["2", "1"]
