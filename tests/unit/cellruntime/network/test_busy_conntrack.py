"""Changes reach every entry of a busy client, in a real kernel."""

import socket
import time

import pytest

from diegod.cellruntime.network import conntrack
from diegod.cellruntime.network.conntrack import FlowAction
from diegod.cellruntime.network.ruleset import CUT_MARK
from tests.namespaces import new_namespace

pytestmark = pytest.mark.root

SUBNETS = ["127.0.0.0/8"]
TIMEOUT_FILE = "/proc/sys/net/netfilter/nf_conntrack_udp_timeout"


@pytest.fixture
def host():
    with new_namespace() as namespace:
        namespace.run(
            f"ip link set lo up; echo 600 > {TIMEOUT_FILE}; nft 'add table ip t;"
            "add chain ip t c { type filter hook output priority 0; };"
            "add rule ip t c ct state new counter'"
        )
        with namespace.entered():
            for port in range(2000, 2500):
                send_from(port)
        yield namespace


def send_from(port):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.bind(("127.0.0.1", port))
        client.sendto(b"query", ("127.0.0.1", 53))


def test_hundreds_of_connections_to_one_port_are_cut(host):
    with host.entered():
        flows = conntrack.list_flows(SUBNETS)
        conntrack.run_commands(conntrack.commands(flows, lambda flow: FlowAction.CUT))
        assert [flow.mark for flow in conntrack.list_flows(SUBNETS)] == [CUT_MARK]


def test_all_flows_are_forgotten_while_some_expire(host):
    host.run(f"echo 1 > {TIMEOUT_FILE}")
    with host.entered():
        commands = conntrack.commands(conntrack.list_flows(SUBNETS), lambda flow: FlowAction.FORGET)
        until = time.monotonic() + 1.1
        while time.monotonic() < until:
            send_from(0)
            time.sleep(0.0002)
        conntrack.run_commands(commands)
        assert conntrack.list_flows(SUBNETS) == {}
