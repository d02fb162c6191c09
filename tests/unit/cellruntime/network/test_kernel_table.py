"""The cell's tables in a real kernel, on a host with one bridge in a network namespace."""

import asyncio
import json
import random
import socket
from contextlib import ExitStack
from dataclasses import replace

import pytest

from diegod.cellruntime.network import conntrack, host_view, ruleset
from diegod.cellruntime.network.liveness import Reach
from diegod.cellruntime.network.ruleset import RuleFrame
from diegod.cellruntime.network.service_counts import ServiceCounts
from diegod.cellruntime.network.table import KernelTable
from diegod.cellruntime.network.tcp_wakeups import wake_clients
from diegod.cellruntime.network.tunnels import tunnel_names
from diegod.contracts.network import BridgeNetwork
from diegod.models.network.container_ipv6 import ipv6_of
from diegod.models.network.traffic import RequestCounts
from tests.namespaces import new_namespace, source_seen
from tests.unit.cellruntime.network.cluster_view import (
    VIP,
    ClusterView,
    container,
    gone,
    instance,
    service,
)
from tests.unit.cellruntime.network.test_forwarding_plan import confined, isolated, random_changes

pytestmark = pytest.mark.root

BRIDGE = BridgeNetwork("dg1", "10.48.1.0/24", "10.48.1.1")
FRAME = RuleFrame("diegod_test", (BRIDGE,), (), tunnel_names("test", 8473, "wg"), "127.1.1.1", 9998)


class Host:
    def __init__(self, stack):
        self._stack = stack
        self.namespace = stack.enter_context(new_namespace())
        self.namespace.run(
            "ip link add dg1 address 02:00:00:00:00:01 type bridge; ip link set dg1 up;"
            "ip address add 10.48.1.1/24 dev dg1; echo 1 > /proc/sys/net/ipv4/ip_forward"
        )
        self.table = KernelTable(FRAME.table)

    def container(self, slot):
        inside = self._stack.enter_context(new_namespace())
        self.namespace.run(
            f"ip link add v{slot} type veth peer name eth0 netns {inside.pid};"
            f"ip link set v{slot} master dg1 up; bridge link set dev v{slot} hairpin on"
        )
        inside.run(
            f"ip address add 10.48.1.{slot}/24 dev eth0; ip link set eth0 up;"
            "ip route add default via 10.48.1.1"
        )
        return inside

    def run(self, coroutine):
        with self.namespace.entered():
            return asyncio.run(coroutine)

    def write(self, plan, frame=FRAME):
        with self.namespace.entered():
            text = ruleset.bridge_table_text(FRAME.table, [(BRIDGE, host_view.mac_of("dg1"))])
        self.run(self.table.write_bridge_table(text))
        self.run(self.table.write(frame, plan.elements))

    def is_intact(self):
        with self.namespace.entered():
            return self.table.is_intact()

    def review(self, judge):
        with self.namespace.entered():
            conntrack.run_commands(conntrack.commands(conntrack.list_flows([BRIDGE.subnet]), judge))


@pytest.fixture
def host():
    with ExitStack() as stack:
        yield Host(stack)


@pytest.fixture(params=["with br_netfilter", "without br_netfilter"])
def any_host(request, host):
    """Docker loads br_netfilter, which changes the path of packets between containers."""
    setting, is_on = "/proc/sys/net/bridge/bridge-nf-call-iptables", "without" not in request.param
    host.namespace.run(f"[ ! -e {setting} ] || echo {int(is_on)} > {setting}")
    return host


def is_refused(client, address, port):
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with client.socket(socket.SOCK_STREAM, family=family) as connection:
        connection.settimeout(5)
        try:
            connection.connect((address, port))
        except ConnectionRefusedError:
            return True
        return False


def test_containers_on_one_bridge_can_connect_to_each_other(any_host):
    shop, blog, server = (any_host.container(slot) for slot in (2, 3, 5))
    view = ClusterView([container(2), container(3, "blog"), container(5)])
    any_host.write(view.receive(service()))
    assert is_refused(shop, VIP, 80)
    any_host.write(view.receive(instance(1, 5)))
    for address in (VIP, "240.0.8.1", "10.48.1.5"):
        assert source_seen(shop, (address, 9000), server, 9000) == "10.48.1.2"
        assert source_seen(blog, (address, 80), server, 80) == "10.48.1.3"
        assert source_seen(server, (address, 9000), server, 9000)
        with server.socket(socket.SOCK_STREAM) as listener:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            listener.bind(("", 9000))
            listener.listen()
            assert is_refused(blog, address, 9000)
            assert not is_refused(shop, address, 9000)
    counts = any_host.run(ServiceCounts(any_host.table, view.plan.service_at).read(view.directory))
    assert counts == {"web": RequestCounts(requests=9, failed=1)}


@pytest.mark.parametrize("has_successor", [False, True])
def test_a_waiting_client_gets_a_reset_when_its_server_is_lost(any_host, has_successor):
    shop, server, _ = (any_host.container(slot) for slot in (2, 5, 6))
    view = ClusterView([container(2), container(5), container(6)])
    any_host.write(view.receive(service(), instance(1, 5)))
    with server.socket(socket.SOCK_STREAM) as listener, shop.socket(socket.SOCK_STREAM) as client:
        listener.bind(("", 80))
        listener.listen()
        client.settimeout(5)
        client.connect((VIP, 80))
        server.run("ip link set eth0 down")
        any_host.write(view.receive(gone(1, 5), *[instance(1, 6)] * has_successor))
        with any_host.namespace.entered():
            [(flow, [port])] = conntrack.list_flows([BRIDGE.subnet]).items()
        any_host.run(wake_clients([(flow, port)]))  # too early: its ACK goes to the lost server
        any_host.review(lambda _: conntrack.FlowAction.FORGET)
        any_host.run(wake_clients([(flow, port)]))
        with pytest.raises(ConnectionResetError):
            client.recv(1)


@pytest.mark.parametrize("address", [VIP, "10.48.1.5"])
@pytest.mark.parametrize("first", ["client", "server"])
def test_isolation_resets_an_open_connection(any_host, address, first):
    blog, server = any_host.container(3), any_host.container(5)
    view = ClusterView([container(3, "blog"), container(5)])
    any_host.write(view.receive(service(), instance(1, 5)))
    with server.socket(socket.SOCK_STREAM) as listener, blog.socket(socket.SOCK_STREAM) as client:
        listener.bind(("", 80))
        listener.listen()
        client.settimeout(5)
        client.connect((address, 80))
        with listener.accept()[0] as accepted:
            any_host.write(view.receive(policy=isolated()))
            any_host.review(view.plan.access_action)
            speaker = client if first == "client" else accepted
            speaker.settimeout(5)
            speaker.send(b"?")
            with pytest.raises(ConnectionResetError):
                speaker.recv(1)


@pytest.mark.parametrize("address", ["192.168.7.1", "fd07::1"])
def test_a_confined_domain_reaches_no_host_port_of_another_domain(host, address):
    callers, gateway = {slot: host.container(slot) for slot in (2, 3)}, ipv6_of(BRIDGE.gateway)
    host.namespace.run(
        f"ip address add {gateway}/64 dev dg1 nodad;"
        "ip address add 192.168.7.1 dev dg1; ip address add fd07::1 dev dg1 nodad"
    )
    for slot, inside in callers.items():
        inside.run(
            f"ip address add {ipv6_of(f'10.48.1.{slot}')}/64 dev eth0 nodad;"
            f"ip -6 route add default via {gateway}"
        )
    policy = confined()
    for domain, port in (("shop", 7000), ("blog", 7001)):
        policy.ports_closed_to_confined.add(
            cell_id="cell-1", domain=domain, port={"host_port": port}
        )
    view = ClusterView([container(2, "wiki"), container(3, "blog")], has_ipv6=True)
    own = service("own", "blog", "240.0.16.0"), instance(1, 6, guid="own")
    host.write(view.receive(service(), instance(1, 5), *own, policy=policy))
    refused = set()
    for port in (443, 7000, 7001, 61005, 61006):
        with host.namespace.socket(socket.SOCK_STREAM, family=socket.AF_INET6) as listener:
            listener.bind(("", port))
            listener.listen()
            refused |= {
                (slot, port) for slot in callers if is_refused(callers[slot], address, port)
            }
    assert refused == {(3, 7000), (3, 61005)}


def test_without_egress_rules_a_confined_domain_reaches_no_private_address(host):
    public, private = "198.51.100.2", "192.168.77.2"
    wiki, blog, own = (host.container(slot) for slot in (2, 3, 4))
    view = ClusterView([container(2, "wiki"), container(3, "blog"), container(4, "blog")])
    plan = view.receive(policy=confined())
    with new_namespace() as outside, outside.socket(socket.SOCK_STREAM) as listener:
        host.namespace.connect("wan0", outside, "198.51.100")
        host.namespace.run(f"ip route add default via {public}")
        outside.run(f"ip address add {private}/32 dev lo")
        listener.bind(("", 80))
        listener.listen()
        host.write(plan)
        assert not is_refused(blog, private, 80)
        host.write(plan, replace(FRAME, bridges_without_egress=(BRIDGE.bridge,)))
        refused = [
            is_refused(*each, 80) for each in ((blog, private), (blog, public), (wiki, private))
        ]
        assert refused == [True, False, False]
        assert source_seen(blog, ("10.48.1.4", 9000), own, 9000)


def test_a_udp_flow_moves_when_its_instance_is_gone(any_host):
    client, old, new = (any_host.container(slot) for slot in (2, 5, 6))
    view = ClusterView()
    any_host.write(view.receive(service(), instance(1, 5)))
    with client.socket() as sender, old.socket() as before, new.socket() as after:
        before.bind(("", 80))
        after.bind(("", 80))
        sender.sendto(b"1", (VIP, 80))
        any_host.write(view.receive(gone(1, 5), instance(1, 6)))
        sender.sendto(b"2", (VIP, 80))
        any_host.review(view.plan.flow_classifier(()))
        sender.sendto(b"3", (VIP, 80))
        assert (before.recv(1), before.recv(1), after.recv(1)) == (b"1", b"2", b"3")


def test_an_instance_without_a_tunnel_is_reached_by_its_host_port(host):
    client = host.container(2)
    view = ClusterView(reaches={"cell-2": Reach.HOST_PORTS})
    with new_namespace() as machine:
        host.namespace.connect("uplink", machine, "192.168.7")
        host.write(view.receive(service(), instance(2, 5)))
        assert source_seen(client, (VIP, 80), machine, 61005)
        assert is_refused(client, VIP, 9000)


def test_the_kernel_accepts_every_change_without_a_new_table(host):
    def handle():
        return json.loads(host.namespace.run("nft -j list tables"))["nftables"][1]["table"][
            "handle"
        ]

    view = ClusterView()
    host.run(host.table.write(FRAME, view.receive().elements))
    first = handle()
    for plan in random_changes(view, random.Random(1), 100):
        host.run(host.table.write(FRAME, plan.elements))
    assert handle() == first


@pytest.mark.parametrize(
    "damage", ["flush ruleset", "flush table inet diegod_test", "flush ruleset bridge"]
)
def test_flushed_rules_are_noticed_and_restored(host, damage):
    client, server = host.container(2), host.container(5)
    plan = ClusterView().receive(service(), instance(1, 5))
    host.write(plan)
    assert host.is_intact()
    host.namespace.run(f"nft {damage}")
    assert not host.is_intact()
    host.write(plan)
    assert source_seen(client, (VIP, 80), server, 80) == "10.48.1.2"
