"""The backend's part of the cluster network. The host is a network namespace of the test.

A small table replaces the cell's: it translates two virtual IPs and redirects DNS queries.
"""

import asyncio
import json
import socket
import subprocess
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network, IPv6Address
from itertools import count
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from diegod.contracts.backend import (
    BackendError,
    ContainerOptions,
    Destination,
    PortSpec,
    ServicePorts,
)
from diegod.contracts.network import DOCKER_RESOLVER, ClusterNetwork, SupportsClusterNetwork
from diegod.models.network.container_ipv6 import ipv6_of
from diegod.oci.names import Names
from diegod.oci.network import netlink
from diegod.testing.backend_bench import OWNER, Bench, killer, output
from tests.namespaces import Namespace, new_namespace, source_seen

from diegod_runc.backend import RuncBackend

pytestmark = [pytest.mark.long, pytest.mark.root]

MakeBackend = Callable[..., RuncBackend]

SUBNET, GATEWAY = "10.213.4.0/24", "10.213.4.1"
SERVICE_RANGE = "240.0.0.0/5"
CLUSTER = ClusterNetwork(SERVICE_RANGE, ["tunnel"])
#: The machines behind the interfaces `uplink`, `tunnel` and `office`.
OUTSIDE, PEER, OFFICE = "10.254.1.2", "10.254.2.2", "10.254.3.2"
TO_OFFICE, TO_HOST, UNTRANSLATED = "240.0.8.0", "240.0.16.0", "240.0.24.0"
ETH0_SETTINGS = "/proc/sys/net/ipv4/conf/eth0"
CELL_TABLE = f"""
table inet cell {{
  chain arriving {{
    type nat hook prerouting priority -120;
    ip daddr {TO_OFFICE} dnat ip to {OFFICE}
    ip daddr {TO_HOST} dnat ip to {GATEWAY}
    ip daddr {{ {GATEWAY}, {DOCKER_RESOLVER} }} meta l4proto {{ tcp, udp }} th dport 53 \
      dnat ip to 127.9.9.9:9998
  }}
  chain leaving {{
    type nat hook postrouting priority 90;
    oifname "tunnel" snat ip to ip saddr
  }}
}}
"""


@pytest.fixture(autouse=True)
def host() -> Iterator[Namespace]:
    with new_namespace() as namespace, namespace.entered():
        yield namespace


@pytest.fixture
def machines(host: Namespace) -> Iterator[dict[str, Namespace]]:
    with ExitStack() as stack:
        found = {ip: stack.enter_context(new_namespace()) for ip in (OUTSIDE, PEER, OFFICE)}
        for interface, ip in (("uplink", OUTSIDE), ("tunnel", PEER), ("office", OFFICE)):
            host.connect(interface, found[ip], ip.removesuffix(".2"))
        host.run(f"ip route add default via {OUTSIDE}")
        yield found


class Cell:
    """Opens backends over one state, as successive agents do, and starts containers."""

    def __init__(self, bench: Bench, make_backend: MakeBackend) -> None:
        self._bench = bench
        self._make_backend = make_backend
        self.backend: RuncBackend

    async def open(self, **settings: Any) -> RuncBackend:
        if hasattr(self, "backend"):
            await self.backend.close()
        else:
            await (await self._bench.agent()).sweep()  # so that the bench cleans up this owner
        self.backend = self._make_backend(OWNER, **settings)
        await self.backend.open()
        return self.backend

    async def start(self, **changes: Any) -> tuple[Namespace, str]:
        status = await self._bench.start(self.backend, self._bench.spec("sleep", "600", **changes))
        return Namespace(status.pid), status.address

    async def prepare(self) -> tuple[str, str]:
        """Return the new container's handle and address."""
        spec = self._bench.spec("true")
        await self.backend.prepare(spec)
        status = await self.backend.inspect(spec.handle)
        assert status is not None
        return spec.handle, status.address

    async def wait_for_spare(self, run_dir: Path, containers: int) -> None:
        directory = Names.of(OWNER, run_dir).netns
        await self._bench.until(lambda: len([*directory.iterdir()]) > containers, "a spare exists")


@pytest_asyncio.fixture
async def cell(bench: Bench, make_backend: MakeBackend) -> AsyncIterator[Cell]:
    new_cell = Cell(bench, make_backend)
    yield new_cell
    await new_cell.backend.close()


def install_cell_table() -> None:
    subprocess.run(["nft", "-f", "-"], input=CELL_TABLE, text=True, check=True)


def mtu_of(container: Namespace) -> int:
    with container.entered(), netlink.Netlink() as kernel:
        return kernel.mtu("eth0")


def addresses_of(host: Namespace, link: str) -> list[str]:
    [shown] = json.loads(host.run(f"ip -4 -j address show {link}"))
    return [f"{each['local']}/{each['prefixlen']}" for each in shown["addr_info"]]


async def test_cluster_traffic_passes_and_other_traffic_is_still_filtered(
    cell: Cell, host: Namespace, machines: dict[str, Namespace]
) -> None:
    settings = {"subnet": SUBNET, "deny": ["10.254.2.0/23", SUBNET]}
    backend = await cell.open(**settings)
    assert isinstance(backend, SupportsClusterNetwork)
    install_cell_table()
    services = IPv4Network(SERVICE_RANGE)
    rule = Destination((17, 17), (int(services[0]), int(services[-1])), (1, 65535))
    free, address = await cell.start()
    limited, limited_address = await cell.start(options=ContainerOptions(egress=[rule]))
    for container, other in ((free, limited_address), (limited, address)):
        container.run(f"ip route add {other} via {GATEWAY}")  # as the cell's bridge table does
    host.run("for each in /proc/sys/net/ipv4/conf/*/send_redirects; do echo 0 >$each; done")
    peer, office = machines[PEER], machines[OFFICE]
    ports = count(7000)

    def seen(client: Namespace, target: str, server: Namespace) -> str:
        port = next(ports)
        return source_seen(client, (target, port), server, port)

    assert (seen(free, PEER, peer), seen(peer, address, free)) == ("", "")
    await backend.join_cluster_network(CLUSTER)
    await cell.open(**settings)  # the rules must survive a restart
    assert seen(free, PEER, peer) == address
    assert seen(peer, address, free) == PEER
    assert seen(free, limited_address, limited) == address
    assert seen(free, TO_OFFICE, office) == seen(limited, TO_OFFICE, office) == "10.254.3.1"
    assert seen(free, TO_HOST, host) == address
    assert seen(free, OUTSIDE, machines[OUTSIDE]) == "10.254.1.1"

    assert seen(limited, PEER, peer) == ""
    assert seen(limited, address, free) == ""
    assert seen(free, OFFICE, office) == ""
    assert seen(office, address, free) == ""
    assert seen(free, GATEWAY, host) == ""
    with free.entered(), pytest.raises(ConnectionRefusedError):
        socket.create_connection((UNTRANSLATED, 80), 5)


@pytest.mark.usefixtures("machines")
async def test_proxied_connections_stay_open_when_the_cell_joins_the_cluster_network(
    cell: Cell, host: Namespace
) -> None:
    backend = await cell.open(subnet=SUBNET)
    await backend.configure_service_routing(ServicePorts(SERVICE_RANGE, 9999, 9998))
    container, _ = await cell.start()
    with socket.create_server((GATEWAY, 9999)) as proxy, container.entered():
        client = socket.create_connection((UNTRANSLATED, 80), 5)
        accepted, _ = proxy.accept()
        with client, accepted:
            accepted.settimeout(5)
            with host.entered():
                await backend.join_cluster_network(CLUSTER)
            client.sendall(b"request")
            assert accepted.recv(16) == b"request"
            accepted.sendall(b"reply")
            assert client.recv(16) == b"reply"
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((UNTRANSLATED, 80), 5)


async def test_dockers_resolver_address_works_in_every_container(
    cell: Cell, bench: Bench, host: Namespace, run_dir: Path
) -> None:
    """This includes namespaces that the previous release created, and a user namespace."""
    await cell.open(subnet=SUBNET)
    containers = [await cell.start()]
    await cell.wait_for_spare(run_dir, 1)
    await cell.backend.close()
    undo = f"ip route del {DOCKER_RESOLVER} table local; echo 0 >{ETH0_SETTINGS}/route_localnet"
    for namespace in Names.of(OWNER, run_dir).netns.iterdir():
        host.run(f"nsenter --net={namespace} sh -ec '{undo}'")

    await (await cell.open(subnet=SUBNET)).join_cluster_network(CLUSTER)
    backend = await cell.open(subnet=SUBNET)
    install_cell_table()
    containers += [await cell.start(), await cell.start()]
    containers.append(await cell.start(options=ContainerOptions(user_namespace=True, egress=[])))
    with socket.create_server(("127.9.9.9", 9998)):
        for container, address in containers:
            for resolver in (DOCKER_RESOLVER, GATEWAY):
                with container.socket() as client, host.socket() as server:
                    server.bind(("127.9.9.9", 9998))
                    client.connect((resolver, 53))
                    client.send(b"query")
                    source = server.recvfrom(16)[1]
                    server.sendto(b"answer", source)
                    assert (source[0], client.recv(16)) == (address, b"answer")
                with container.entered():
                    socket.create_connection((resolver, 53), 5).close()

    container, _ = containers[0]
    assert source_seen(container, ("127.0.0.1", 53), container, 53) == "127.0.0.1"
    assert source_seen(container, (DOCKER_RESOLVER, 54), host, 54) == ""
    host.run("nft delete table inet cell")
    assert source_seen(container, (DOCKER_RESOLVER, 53), host, 53) == ""
    spec = bench.spec("cat", "/etc/resolv.conf")
    await bench.run(backend, spec)
    assert f"nameserver {GATEWAY}\n" in output(spec).decode()


async def test_a_containers_loopback_is_closed_to_its_neighbours(
    cell: Cell, host: Namespace, run_dir: Path
) -> None:
    """Each of the two protections is removed in turn, to show that the test depends on it."""
    await (await cell.open(subnet=SUBNET)).join_cluster_network(CLUSTER)
    (server, server_address), (client, client_address) = await cell.start(), await cell.start()
    route = "ip route replace 127.0.0.5 {} dev eth0 src " + client_address + " table local"

    def arrives() -> bool:
        with server.socket() as receiver, client.socket() as sender:
            receiver.bind(("127.0.0.5", 7000))
            sender.sendto(b"request", ("127.0.0.5", 7000))
            try:
                return bool(receiver.recv(16))
            except TimeoutError:
                return False

    host.run("f=/proc/sys/net/bridge/bridge-nf-call-iptables; [ ! -e $f ] || echo 0 >$f")
    client.run(route.format(f"via {server_address}"))
    assert not arrives()
    host.run(f"nft flush chain bridge {Names.of(OWNER, run_dir).table} early")
    assert arrives()

    host.run("echo 3 >/proc/sys/net/ipv4/conf/all/arp_ignore")  # the host would answer first
    client.run(route.format(""))  # what a process without capabilities can do with MSG_DONTROUTE
    assert not arrives()
    server.run(f"echo 0 >{ETH0_SETTINGS}/arp_ignore")
    client.run("ip neighbour flush dev eth0 nud all")
    assert arrives()


async def test_backend_without_containers_moves_to_another_subnet(
    cell: Cell, bench: Bench, host: Namespace, run_dir: Path
) -> None:
    backend = await cell.open()
    await backend.join_cluster_network(CLUSTER)
    before = backend.bridge_network()
    handle, _ = await cell.prepare()
    assert not await backend.move_to_subnet(SUBNET)
    assert backend.bridge_network() == before
    await backend.destroy(handle)
    await cell.wait_for_spare(run_dir, 0)
    for invalid in ("10.0.0.0/8", "10.213.4.7/24", "fd00::/64", ""):
        with pytest.raises(BackendError, match="as the container subnet"):
            await backend.move_to_subnet(invalid)

    assert await backend.move_to_subnet(SUBNET)
    moved = backend.bridge_network()
    assert (moved.subnet, moved.gateway, moved.is_fixed) == (SUBNET, GATEWAY, False)
    assert addresses_of(host, moved.bridge) == [f"{GATEWAY}/24"]
    container, address = await cell.start()
    assert IPv4Address(address) in IPv4Network(SUBNET)
    assert source_seen(host, (address, 7000), container, 7000) == GATEWAY
    spec = bench.spec("cat", "/etc/resolv.conf")
    await bench.run(backend, spec)
    assert f"nameserver {GATEWAY}\n" in output(spec).decode()
    assert (await cell.open()).bridge_network() == moved


async def test_configured_subnet_is_fixed_and_replaces_namespaces_of_the_old_subnet(
    cell: Cell, host: Namespace, run_dir: Path
) -> None:
    await cell.open()
    handle, _ = await cell.prepare()
    await cell.wait_for_spare(run_dir, 1)
    await cell.backend.destroy(handle)
    backend = await cell.open(subnet=SUBNET)
    assert backend.bridge_network().is_fixed
    assert not await backend.move_to_subnet("10.213.8.0/24")
    assert addresses_of(host, backend.bridge_network().bridge) == [f"{GATEWAY}/24"]
    container, address = await cell.start()
    assert source_seen(host, (address, 7000), container, 7000) == GATEWAY


async def test_crash_during_a_subnet_change_leaves_a_working_network(
    cell: Cell, host: Namespace, run_dir: Path
) -> None:
    backend = await cell.open()
    subnets = set()
    with killer() as hand:
        for suspensions in count():
            move = backend.move_to_subnet(f"10.213.{suspensions}.0/24")
            with ThreadPoolExecutor() as threads:  # no thread outlives a real crash
                asyncio.get_running_loop().set_default_executor(threads)
                is_complete = await hand.survived(move, suspensions)
            asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor())
            backend = await cell.open()
            network = backend.bridge_network()
            subnets.add(network.subnet)
            prefix_length = IPv4Network(network.subnet).prefixlen
            assert addresses_of(host, network.bridge) == [f"{network.gateway}/{prefix_length}"]
            handle, address = await cell.prepare()
            host.run(f"busybox ping -c 1 -W 5 {address}")
            await cell.wait_for_spare(run_dir, 1)
            await backend.destroy(handle)
            if is_complete:
                break
    assert network.subnet == f"10.213.{suspensions}.0/24"
    assert len(subnets) > 1


async def test_reserved_addresses_are_skipped_and_the_least_recently_used_is_assigned(
    cell: Cell, bench: Bench, run_dir: Path
) -> None:
    backend = await cell.open(subnet="10.213.4.0/29")
    names = Names.of(OWNER, run_dir)
    held: set[str] = set()
    backend.avoid_addresses(held.__contains__)
    handles = dict([(await cell.prepare())[::-1]])
    await cell.wait_for_spare(run_dir, 1)
    held.add("10.213.4.3")  # the address of the spare namespace
    handles.update([(await cell.prepare())[::-1] for _ in range(3)])
    assert list(handles) == ["10.213.4.2", "10.213.4.4", "10.213.4.5", "10.213.4.6"]
    with pytest.raises(BackendError, match="other cells may still route to them"):
        await cell.prepare()

    order = ["10.213.4.5", "10.213.4.2", "10.213.4.6"]
    held.update(order)
    for address in order:
        await backend.destroy(handles[address])
    veths = [names.veth(int(each.rpartition(".")[2])) for each in order]
    await bench.until(lambda: not any(map(netlink.has_link, veths)), "the veths are removed")
    held.difference_update(order)
    assert [(await cell.prepare())[1] for _ in order] == order


@pytest.mark.parametrize(
    ("change", "settings"),
    [
        pytest.param("ip link set uplink mtu 1400", {}, id="default route"),
        pytest.param(
            "ip link set uplink mtu 1400; ip route del default", {}, id="no default route"
        ),
        pytest.param("ip link set office mtu 1400", {"address": "10.254.3.1"}, id="cluster"),
        pytest.param("ip link set office mtu 1400", {"uplinks": ["office"]}, id="uplinks"),
        pytest.param(
            f"ip link set office mtu 1400; ip route add default via {OFFICE} table 7;"
            "ip rule add lookup 7; ip rule add lookup main suppress_prefixlength 0",
            {},
            id="policy routing",
        ),
    ],
)
@pytest.mark.usefixtures("machines")
async def test_containers_get_the_mtu_of_the_host(
    cell: Cell, host: Namespace, change: str, settings: dict[str, object]
) -> None:
    host.run(change)
    await cell.open(**settings)
    assert mtu_of((await cell.start())[0]) == 1400


@pytest.mark.usefixtures("machines")
async def test_used_and_unused_network_namespaces_follow_a_change_of_the_host_mtu(
    cell: Cell, host: Namespace, run_dir: Path
) -> None:
    host.run("ip link set office mtu 1280")  # containers do not use this interface
    await cell.open()
    first, _ = await cell.start()
    assert mtu_of(first) == 1500
    await cell.wait_for_spare(run_dir, 1)
    host.run("ip link set uplink mtu 1400")
    second, _ = await cell.start()
    assert (mtu_of(first), mtu_of(second)) == (1400, 1400)

    await cell.wait_for_spare(run_dir, 2)
    host.run("ip link set uplink mtu 1300")
    backend = await cell.open()
    assert (mtu_of(first), mtu_of((await cell.start())[0])) == (1300, 1300)

    reports: asyncio.Queue[str] = asyncio.Queue()
    repairing = asyncio.create_task(backend.repair_host(reports.put_nowait))
    try:
        await asyncio.sleep(0)
        host.run("ip link set uplink mtu 9000; nft add table inet starts_the_check")
        async with asyncio.timeout(20):
            assert "MTU" in await reports.get()
    finally:
        repairing.cancel()
        await asyncio.wait([repairing])
    assert mtu_of(first) == 9000
    with netlink.Netlink() as kernel:
        assert kernel.mtu(backend.bridge_network().bridge) == 9000


async def test_ipv6_traffic_is_filtered_like_ipv4_traffic(
    cell: Cell, host: Namespace, machines: dict[str, Namespace]
) -> None:
    outside, office = machines[OUTSIDE], machines[OFFICE]
    for link, machine, prefix in (("uplink", outside, "fd01::"), ("office", office, "fd03::")):
        for end, name, number in ((host, link, 1), (machine, "eth0", 2)):
            end.run(f"ip address add {prefix}{number}/64 dev {name} nodad")
            end.run(f"ip address add fe80::{number}/64 dev {name} nodad")
        machine.run(f"ip route add default via {prefix}1")
    await cell.open(address="fd01::1")
    free, address = await cell.start(
        ports=[PortSpec(name="http", container_port=8080, host_port=61000)]
    )
    allowed = int(IPv6Address("fd03::2"))
    egress = [Destination((17, 17), (allowed, allowed), (7, 7))]
    limited, other = await cell.start(options=ContainerOptions(egress=[], egress_ipv6=egress))
    await cell.open(address="fd01::1")

    assert source_seen(free, ("fd01::2", 7), outside, 7) == "fd01::1"
    assert source_seen(limited, ("fd03::2", 7), office, 7) == "fd03::1"
    assert source_seen(outside, ("fd01::1", 61000), free, 8080) == "fd01::2"
    for client, target, server in (
        (free, "fd03::2", office),
        (free, "fd01::1", host),
        (free, ipv6_of(other), limited),
        (limited, "fd01::2", outside),
        (outside, ipv6_of(address), free),
    ):
        assert not source_seen(client, (target, 7), server, 7), target
    with free.entered():
        listener = socket.create_server(("0.0.0.0", 8080))
    with listener:
        listener.settimeout(30)
        for client in (outside, host):
            with client.entered(), socket.create_connection(("fd01::1", 61000), 30) as sender:
                sender.sendall(b"request")
                with listener.accept()[0] as accepted:
                    assert accepted.recv(16) == b"request"


async def test_dns_server_change_is_reported_only_if_the_hosts_resolv_conf_changed(
    cell: Cell, bench: Bench, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    resolv_conf = tmp_path / "resolv.conf"
    resolv_conf.write_text("nameserver 192.0.2.1\n")
    monkeypatch.setattr("diegod.oci.host._RESOLV_CONF", resolv_conf)
    monkeypatch.setattr("diegod.oci.network.guard._POLL_INTERVAL_S", 0.001)
    monkeypatch.setattr("diegod.oci.network.guard._SETTLE_S", 0)
    backend = await cell.open()
    reports: asyncio.Queue[str] = asyncio.Queue()
    repairing = asyncio.create_task(backend.repair_host(reports.put_nowait))
    try:
        for resolves_names in (True, False) * 15:
            await backend.join_cluster_network(replace(CLUSTER, resolves_names=resolves_names))
        assert reports.empty()

        spec = bench.spec("sh", "-c", "until grep 192.0.2.2 /etc/resolv.conf; do sleep 0.1; done")
        await bench.start(backend, spec)
        resolv_conf.write_text("nameserver 192.0.2.2\n")
        await bench.wait_for_output(spec, b"nameserver 192.0.2.2")
        assert "DNS servers changed" in reports.get_nowait()
    finally:
        repairing.cancel()
        await asyncio.wait([repairing])
