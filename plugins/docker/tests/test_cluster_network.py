"""`SupportsClusterNetwork` against a real engine. Veth pairs stand in for a tunnel and a LAN."""

import asyncio
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest
import pytest_asyncio
from diegod.contracts.backend import BackendError, Owner, PortSpec, ServicePorts
from diegod.contracts.network import HOST_GATEWAY, OWN_ADDRESS, ClusterNetwork
from diegod.testing.backend_bench import OWNER, Bench, output
from plugins.docker.tests.conftest import MakeBackend
from plugins.docker.tests.dockerd import Dockerd
from tests.namespaces import Namespace, new_namespace, source_seen

from diegod_docker.backend import DockerBackend

pytestmark = [pytest.mark.docker, pytest.mark.root]

_VIRTUAL = "240.0.0.0/5"
_SIBLING = replace(OWNER, cell_id="cell-9")
#: Simulates the cell's own table, which retains source addresses and balances a virtual IP.
_CELL = """nft -f - <<END
table ip cell {{
  chain arriving {{
    type nat hook prerouting priority -120; ip daddr 240.0.0.9 dnat to {0}
  }}
  chain leaving {{
    type nat hook postrouting priority 90;
    ip saddr {0} ip daddr {0} masquerade
    ip saddr 10.213.0.0/16 ip daddr 10.213.0.0/16 snat to ip saddr
  }}
}}
END"""


@pytest.fixture
def host(dockerd: Dockerd) -> Iterator[Namespace]:
    host = Namespace(dockerd.pid)
    yield host
    host.run("nft add table ip cell; nft delete table ip cell")
    host.run("for link in tunnel0 lan0; do ip link delete $link 2>/dev/null || true; done")


@pytest_asyncio.fixture
async def bench(backend_factory: MakeBackend, tmp_path: Path) -> AsyncIterator[Bench]:
    def make(owner: Owner) -> DockerBackend:
        return (
            backend_factory(owner) if owner == _SIBLING else backend_factory(owner, subnet="auto")
        )

    bench = Bench(make, tmp_path / "containers", "preloaded:busybox", 60)
    try:
        yield bench
    finally:
        await bench.end()


async def _agent(bench: Bench, owner: Owner = OWNER) -> DockerBackend:
    backend = await bench.agent(owner)
    assert isinstance(backend, DockerBackend)
    return backend


async def test_backend_without_containers_changes_subnet_and_adopts_the_host_mtu(
    bench: Bench, host: Namespace
) -> None:
    backend, sibling = await _agent(bench), await _agent(bench, _SIBLING)
    assert sibling.bridge_network().is_fixed
    assert not await sibling.move_to_subnet("10.213.8.0/24")
    assert await backend.move_to_subnet("10.213.7.0/29")
    before = backend.bridge_network()
    with pytest.raises(BackendError, match=sibling.names.network):
        await backend.move_to_subnet("10.213.9.0/24")
    assert backend.bridge_network() == before
    with new_namespace() as lan:
        host.connect("lan0", lan, "10.214.0")
        host.run("ip link set lan0 mtu 1400; ip route add default via 10.214.0.2")
        backend = await _agent(bench)
    network = backend.bridge_network()
    assert (network.subnet, network.gateway) == ("10.213.7.0/29", "10.213.7.1")
    assert "10.213.7.1/29" in host.run(f"ip address show {network.bridge}")

    hosts = [("me", OWN_ADDRESS), ("host", HOST_GATEWAY), ("far", "10.9.9.9"), ("far", "fd00::9")]
    script = "hostname; cat /sys/class/net/eth0/mtu /etc/hosts"
    spec = bench.spec("sh", "-c", script, hostname="db", extra_hosts=hosts)
    backend.avoid_addresses(lambda address: address == "10.213.7.2")
    assert (await bench.run(backend, spec)).address == "10.213.7.3"
    lines = {" ".join(line.split()) for line in output(spec).decode().splitlines()}
    assert {"db", "1400", "10.213.7.3 db", "10.213.7.3 me", "10.213.7.1 host"} <= lines
    assert {"10.9.9.9 far", "fd00::9 far"} <= lines
    assert not await backend.move_to_subnet("10.213.8.0/24")

    await backend.destroy(spec.handle)
    endings = []
    for spec in (bench.spec("true") for _ in range(5)):
        await backend.prepare(spec)
        status = await backend.inspect(spec.handle)
        assert status is not None
        endings.append(status.address[-1])
        await backend.destroy(spec.handle)
    assert endings == ["4", "5", "6", "3", "4"]


async def test_running_containers_of_an_earlier_release_join_the_network(
    bench: Bench, host: Namespace
) -> None:
    backend, sibling = await _agent(bench), await _agent(bench, _SIBLING)
    assert await backend.move_to_subnet("10.213.7.0/24")
    await backend.configure_service_routing(ServicePorts(_VIRTUAL, 9999, 9998))
    ports = [PortSpec("dns", 5353, 61_053, udp=True)]
    first = await bench.start(backend, bench.spec("sleep", "600", ports=ports))
    second = await bench.start(sibling, bench.spec("sleep", "600", owner=_SIBLING))
    old, other = Namespace(first.pid), Namespace(second.pid)
    bridges = [each.bridge_network().bridge for each in (backend, sibling)]

    with host.socket(socket.SOCK_STREAM) as proxy, old.socket(socket.SOCK_STREAM) as client:
        proxy.bind(("", 9999))
        proxy.listen()
        client.connect(("240.0.0.1", 80))
        backend = await _agent(bench)
        await backend.join_cluster_network(ClusterNetwork(_VIRTUAL, ["tunnel0", bridges[1]]))
        await sibling.join_cluster_network(ClusterNetwork(_VIRTUAL, ["tunnel0", bridges[0]]))
        assert backend.names.table not in host.run("nft list tables")
        with proxy.accept()[0] as accepted:
            accepted.sendall(b"still open")
            assert client.recv(16) == b"still open"

    host.run(_CELL.format(first.address))
    notices: list[str] = []
    repairing = asyncio.create_task(backend.repair_host(notices.append))
    with new_namespace() as remote, new_namespace() as lan:
        host.connect("tunnel0", remote, "10.213.200")
        host.connect("lan0", lan, "10.214.0")

        def is_routed() -> bool:
            return (
                source_seen(remote, (first.address, 7), old, 7) == "10.213.200.2"
                and source_seen(old, ("10.213.200.2", 7), remote, 7) == first.address
                and source_seen(other, (first.address, 7), old, 7) == second.address
                and source_seen(old, (second.address, 7), other, 7) == first.address
            )

        assert is_routed()
        await bench.until(lambda: bool(source_seen(old, ("240.0.0.9", 7), old, 7)), "hairpin")
        assert source_seen(lan, ("10.214.0.1", 61_053), old, 5353) == "10.214.0.2"
        assert source_seen(old, ("10.214.0.1", 61_053), old, 5353)
        host.run("iptables -P FORWARD ACCEPT")
        assert not source_seen(lan, (first.address, 7), old, 7)
        host.run("iptables -P FORWARD DROP")
        assert notices == []
        host.run(f"iptables -F {backend.names.chain}; iptables -t raw -F {backend.names.chain}")
        await bench.until(lambda: bool(notices), "the rules are restored")
        assert is_routed()
    repairing.cancel()
    with suppress(asyncio.CancelledError):
        await repairing
    for each in (backend, sibling):
        await each.sweep()
    assert "diegod" not in host.run("iptables-save; nft list tables").lower()


async def test_dns_queries_reach_the_cell_from_the_container_address(
    bench: Bench, host: Namespace
) -> None:
    """Docker's own server would answer this query with the other container's address."""
    backend = await _agent(bench)
    await backend.join_cluster_network(ClusterNetwork(_VIRTUAL))
    gateway = backend.bridge_network().gateway
    await bench.start(backend, bench.spec("sleep", "600", hostname="db"))
    spec = bench.spec("sleep", "600")
    status = await bench.start(backend, spec)
    container = Namespace(status.pid)
    shown = (await backend.exec(spec.handle, ["cat", "/etc/resolv.conf"], {}, 30)).output.decode()
    assert shown.startswith(f"nameserver {gateway}\nsearch internal")
    query = b"\0\1\1\0\0\1\0\0\0\0\0\0\2db\0\0\1\0\1"
    with host.socket() as server, container.socket() as client:
        server.bind((gateway, 53))
        client.connect(("127.0.0.11", 53))
        client.send(query)
        received, source = server.recvfrom(512)
        assert (received, source[0]) == (query, status.address)
        server.sendto(b"answer", source)
        assert client.recv(512) == b"answer"
    with host.socket(socket.SOCK_STREAM) as server, container.socket(socket.SOCK_STREAM) as client:
        server.bind((gateway, 53))
        server.listen()
        client.connect(("127.0.0.11", 53))
        accepted, source = server.accept()
        accepted.close()
        assert source[0] == status.address
