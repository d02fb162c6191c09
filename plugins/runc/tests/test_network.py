"""Port mapping and network access of real containers."""

import asyncio
import contextlib
import json
import os
import socket
import subprocess
from collections.abc import AsyncIterator, Callable
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

import pytest
from diegod.contracts.backend import (
    BackendError,
    ContainerOptions,
    ContainerSpec,
    Destination,
    PortSpec,
)
from diegod.oci.names import Names
from diegod.oci.network import netlink, uplinks
from diegod.oci.network.bridge import links
from diegod.testing.backend_bench import NEIGHBOUR, OWNER, WITNESS, Bench, free_port, output
from tests.dns_flood import check_one_container_is_limited
from tests.elsewhere import machine_elsewhere, run_apart

from diegod_runc.backend import RuncBackend

pytestmark = pytest.mark.root

MakeBackend = Callable[..., RuncBackend]

HTTPD = ("httpd", "-f", "-p", "8080", "-h", "/www")


async def get(address: str, port: int, timeout_s: float = 5) -> str:
    """Return the full response to GET /, retrying until the server listens."""
    async with asyncio.timeout(timeout_s):
        while True:
            try:
                reader, writer = await asyncio.open_connection(address, port)
            except OSError:
                await asyncio.sleep(0.02)
                continue
            writer.write(b"GET / HTTP/1.0\r\n\r\n")
            answer = (await reader.read()).decode()
            writer.close()
            if answer:  # otherwise the relay accepted, but the container is not listening yet
                return answer


def a_web(bench: Bench, **changes: Any) -> ContainerSpec:
    ports = [PortSpec("web", 8080, free_port())]
    labels = {"guid": "web", "index": "3"}
    return bench.spec(*HTTPD, **{"ports": ports, "labels": labels, **changes})


def bridge_address(names: Names) -> str:
    shown = subprocess.run(
        ["ip", "-4", "-br", "addr", "show", names.bridge],
        capture_output=True,
        check=True,
        text=True,
    )
    return shown.stdout.split()[2].partition("/")[0]


@contextlib.asynccontextmanager
async def listening(address: str) -> AsyncIterator[int]:
    """Run a server on the host that sends a greeting, and yield its port."""

    async def hello(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"hello from the host\n")
        writer.close()

    server = await asyncio.start_server(hello, address, 0, family=socket.AF_INET)
    async with server:
        yield server.sockets[0].getsockname()[1]


async def open_backend(bench: Bench, make_backend: MakeBackend, **settings: Any) -> RuncBackend:
    """Open a backend with other settings. The bench sweeps its owner after the test."""
    await (await bench.agent()).sweep()
    agent = make_backend(OWNER, **settings)
    await agent.open()
    return agent


async def test_mapped_port_is_reachable_on_loopback_and_the_bridge(
    bench: Bench, run_dir: Path
) -> None:
    spec = a_web(bench)
    started = await bench.start(await bench.agent(), spec)
    host_port = spec.ports[0].host_port
    bridge = bridge_address(Names.of(OWNER, run_dir))
    for address, port in (("127.0.0.1", host_port), (bridge, host_port), (started.address, 8080)):
        answer = await get(address, port)
        assert answer.startswith("HTTP/1.1 200 OK"), address
        assert f"web/3 on {OWNER.cell_id}, pid {started.pid}" in answer


async def test_one_container_reaches_another_by_its_mapped_port(
    bench: Bench, run_dir: Path
) -> None:
    """A container also reaches its own mapped port, which needs hairpin mode on the bridge."""
    agent, spec = await bench.agent(), a_web(bench)
    await bench.start(agent, spec)
    bridge, port = bridge_address(Names.of(OWNER, run_dir)), spec.ports[0].host_port
    await get("127.0.0.1", port)
    ask = ("sh", "-c", f"printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 5 {bridge} {port}")
    assert b"web/3" in (await agent.exec(spec.handle, ask, {}, 10)).output
    other = bench.spec(*ask)
    await bench.run(agent, other)
    assert b"web/3" in output(other)


async def test_a_port_is_free_again_after_destroy(bench: Bench) -> None:
    agent, first = await bench.agent(), a_web(bench)
    await bench.start(agent, first)
    second = a_web(bench, ports=first.ports)
    with pytest.raises(BackendError, match=str(first.ports[0].host_port)):
        await agent.prepare(second)
    await agent.destroy(first.handle)
    with pytest.raises(ConnectionRefusedError):
        await asyncio.open_connection("127.0.0.1", first.ports[0].host_port)
    started = await bench.start(agent, second)
    assert f"pid {started.pid}" in await get("127.0.0.1", first.ports[0].host_port)


async def test_mapped_ports_survive_an_agent_restart_and_a_deleted_table(
    bench: Bench, run_dir: Path
) -> None:
    first, second = a_web(bench), a_web(bench)
    await bench.start(await bench.agent(), first)
    heir = await bench.agent()
    assert "200 OK" in await get("127.0.0.1", first.ports[0].host_port)
    table = Names.of(OWNER, run_dir).table
    subprocess.run(["nft", "delete", "table", "inet", table], check=True)
    await bench.start(heir, second)
    for spec in (first, second):
        assert "200 OK" in await get("127.0.0.1", spec.ports[0].host_port)


@pytest.mark.parametrize("host_access", [False, True])
async def test_container_reaches_host_services_only_with_host_access(
    make_backend: MakeBackend, bench: Bench, run_dir: Path, host_access: bool
) -> None:
    agent = await open_backend(bench, make_backend, host_access=host_access)
    bridge = bridge_address(Names.of(OWNER, run_dir))
    async with listening(bridge) as port:
        asking = bench.spec("nc", "-w", "1", bridge, str(port))
        await bench.run(agent, asking)
    assert (b"hello" in output(asking)) == host_access


async def test_container_cannot_reach_the_hosts_loopback(
    make_backend: MakeBackend, bench: Bench, run_dir: Path
) -> None:
    """The bridge has route_localnet, so only the backend's rule blocks this (CVE-2020-8558).

    The client gets privileges that a container lacks. It must succeed once the rule is removed, or
    the test would prove nothing.
    """
    agent = await open_backend(bench, make_backend, host_access=True)
    spec = bench.spec(*WITNESS)
    pid = (await bench.start(agent, spec)).pid
    names = Names.of(OWNER, run_dir)
    bridge = bridge_address(names)
    async with listening("127.0.0.1") as port:
        script = (
            "echo 1 > /proc/sys/net/ipv4/conf/eth0/route_localnet;"
            f" ip addr flush dev lo; ip route add 127.0.0.0/8 via {bridge};"
            f" busybox nc -w 1 127.0.0.1 {port}"
        )
        attack = ("nsenter", f"--net=/proc/{pid}/ns/net", "sh", "-c", script)
        result = await asyncio.to_thread(subprocess.run, attack, capture_output=True, check=False)
        assert result.stdout == b""
        flush = ("nft", "flush", "chain", "inet", names.table, "early")
        subprocess.run(flush, check=True)
        result = await asyncio.to_thread(subprocess.run, attack, capture_output=True, check=False)
        assert b"hello" in result.stdout


async def test_veths_are_removed_with_their_containers(bench: Bench, run_dir: Path) -> None:
    agent = await bench.agent()
    names = Names.of(OWNER, run_dir)
    specs = [bench.spec(*WITNESS) for _ in range(3)]
    for spec in specs:
        await bench.start(agent, spec)
    for spec in specs:
        await agent.destroy(spec.handle)
    spares_and_bridge = 1 + 1
    await bench.until(lambda: len(links(names)) <= spares_and_bridge, "the veths are removed")


async def test_two_cells_have_independent_bridges_and_addresses(
    bench: Bench, run_dir: Path
) -> None:
    mine, theirs = Names.of(OWNER, run_dir), Names.of(NEIGHBOUR, run_dir)
    first, second = await bench.agent(), await bench.agent(NEIGHBOUR)
    a, b = a_web(bench), a_web(bench, owner=NEIGHBOUR)
    addresses = {(await bench.start(first, a)).address, (await bench.start(second, b)).address}
    assert len(addresses) == 2
    assert bridge_address(mine) != bridge_address(theirs)
    await first.sweep()
    assert links(mine) == []
    assert "200 OK" in await get("127.0.0.1", b.ports[0].host_port)


async def test_subnet_persists_and_cannot_change_while_in_use(
    make_backend: MakeBackend, bench: Bench, run_dir: Path
) -> None:
    names = Names.of(OWNER, run_dir)
    first = await open_backend(bench, make_backend, subnet="10.213.4.0/28")
    assert bridge_address(names) == "10.213.4.1"
    await bench.start(first, bench.spec(*WITNESS))
    await (await bench.agent()).close()
    assert bridge_address(names) == "10.213.4.1"
    with pytest.raises(BackendError, match="while containers use it"):
        await make_backend(OWNER, subnet="10.213.8.0/28").open()


async def test_prepare_fails_when_the_subnet_is_full(
    make_backend: MakeBackend, bench: Bench
) -> None:
    agent = await open_backend(bench, make_backend, subnet="10.213.4.0/29", spare_networks=1)
    for _ in range(5):
        await agent.prepare(bench.spec("true"))
    with pytest.raises(BackendError, match="no free IP address"):
        await agent.prepare(bench.spec("true"))


async def test_deleted_tables_and_bridge_are_restored(bench: Bench, run_dir: Path) -> None:
    spec = a_web(bench)
    agent = await bench.agent()
    await bench.start(agent, spec)
    port, names = spec.ports[0].host_port, Names.of(OWNER, run_dir)
    reports: asyncio.Queue[str] = asyncio.Queue()
    guarding = asyncio.create_task(agent.repair_host(reports.put_nowait))
    try:
        assert "200 OK" in await get("127.0.0.1", port)
        for broken, expected in (
            (("nft", "delete", "table", "inet", names.table), "firewall rules"),
            (("nft", "delete", "table", "bridge", names.table), "firewall rules"),
            (("ip", "link", "delete", names.bridge), "bridge"),
        ):
            subprocess.run(broken, check=True)
            async with asyncio.timeout(20):
                assert expected in await reports.get()
            assert "200 OK" in await get("127.0.0.1", port)
    finally:
        guarding.cancel()


async def test_bridge_is_removed_if_nft_rejects_the_table(
    make_backend: MakeBackend,
    run_dir: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    failing_nft = tmp_path / "bin" / "nft"
    failing_nft.parent.mkdir()
    failing_nft.write_text("#!/bin/sh\necho 'Error: Operation not supported'\nexit 1\n")
    failing_nft.chmod(0o755)
    monkeypatch.setenv("PATH", f"{failing_nft.parent}:{os.environ['PATH']}")
    with pytest.raises(BackendError, match=r"nft rejected the table .*: Error: Operation not"):
        await make_backend(OWNER).open()
    assert links(Names.of(OWNER, run_dir)) == []


async def test_mapped_port_is_reachable_on_ipv6_loopback(bench: Bench) -> None:
    spec, agent = a_web(bench), await bench.agent()
    await bench.start(agent, spec)
    port = spec.ports[0].host_port
    assert "200 OK" in await get("::1", port)
    await agent.destroy(spec.handle)
    with pytest.raises(ConnectionRefusedError):
        await asyncio.open_connection("::1", port)


async def test_port_in_use_on_the_host_is_rejected(bench: Bench) -> None:
    async with listening("0.0.0.0") as port:
        spec = a_web(bench, ports=[PortSpec("web", 8080, port)])
        with pytest.raises(BackendError, match=f"host port {port} is already used by a process"):
            await (await bench.agent()).prepare(spec)


async def test_container_reaches_only_its_egress_destinations(
    make_backend: MakeBackend, bench: Bench, run_dir: Path
) -> None:
    """This also holds after the next agent rebuilds the table. A mapped port is the cell's port."""
    agent = await open_backend(bench, make_backend, host_access=True)
    bridge = bridge_address(Names.of(OWNER, run_dir))
    to = int(IPv4Address(bridge))
    web = a_web(bench)
    await bench.start(agent, web)
    async with listening(bridge) as allowed, listening(bridge) as other:
        ports = (allowed, other, web.ports[0].host_port)
        listed = " ".join(map(str, ports))
        script = f"for port in {listed}; do nc -w 1 {bridge} $port </dev/null & done; wait"
        free = bench.spec("sh", "-c", script)
        await bench.run(agent, free)
        assert output(free).count(b"hello") == 2
        reachable = [Destination((6, 6), (to, to), (allowed, allowed))]
        limited = bench.spec(*WITNESS, options=ContainerOptions(egress=reachable))
        nothing = bench.spec(*WITNESS, options=ContainerOptions(egress=[]))
        for spec in (limited, nothing):
            await bench.start(agent, spec)
        for backend in (agent, await reopen_backend(bench, make_backend)):
            result = await backend.exec(limited.handle, ("sh", "-c", script), {}, 20)
            assert result.output.count(b"hello") == 1
            result = await backend.exec(nothing.handle, ("sh", "-c", script), {}, 20)
            assert result.output.count(b"hello") == 0


async def reopen_backend(bench: Bench, make_backend: MakeBackend) -> RuncBackend:
    agent = make_backend(OWNER, host_access=True)
    await agent.open()
    return agent


async def test_container_cannot_intercept_a_neighbours_traffic(
    make_backend: MakeBackend, bench: Bench, run_dir: Path
) -> None:
    """Forged ARP replies capture neither a neighbour's traffic nor the gateway's.

    The thief gets capabilities that a container lacks by default. It must succeed once the table is
    flushed, or the test would prove nothing.
    """
    privileges = ["NET_ADMIN", "NET_RAW"]
    agent = await open_backend(bench, make_backend, allow_capabilities=privileges)
    names = Names.of(OWNER, run_dir)
    gateway, web = bridge_address(names), a_web(bench)
    owned = (await bench.start(agent, web)).address
    thief = a_web(
        bench, labels={"guid": "thief"}, options=ContainerOptions(add_capabilities=privileges)
    )
    await bench.start(agent, thief)
    claims = "; ".join(f"arping -U -c 1 -I eth0 -s {each} {each}" for each in (owned, gateway))
    takes = "; ".join(f"ip address add {each}/32 dev eth0" for each in (owned, gateway))
    script = f"{takes}; (while sleep 0.1; do {claims}; done) >/dev/null 2>&1 &"
    assert (await agent.exec(thief.handle, ("sh", "-c", script), {}, 5)).status == 0

    async def fetch(address: str) -> str:
        ask = f"printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 1 {address} 8080"
        return (await agent.exec(client.handle, ("sh", "-c", ask), {}, 5)).output.decode()

    client = bench.spec(*WITNESS)
    await bench.start(agent, client)
    for _ in range(2):  # longer than the kernel locks a new ARP entry
        assert "web/3 on" in await fetch(owned)
        assert "thief/" not in await fetch(gateway)  # no server answers, so this takes a second
    flush = ("nft", "flush", "chain", "bridge", names.table, "early")
    subprocess.run(flush, check=True)
    for address in (owned, gateway):
        async with asyncio.timeout(10):
            while "thief/" not in await fetch(address):
                await asyncio.sleep(0.1)


async def test_other_host_networks_need_an_egress_rule(
    make_backend: MakeBackend, bench: Bench, run_dir: Path
) -> None:
    ours, theirs, port = "10.254.7.1", "10.254.7.2", 7000
    to = int(IPv4Address(theirs))
    rule = ContainerOptions(egress=[Destination((6, 6), (to, to), (port, port))])
    with machine_elsewhere(f"dgt{os.getpid()}", ours, theirs, port):
        command = ("nc", "-w", "1", theirs, str(port))
        agent = await open_backend(bench, make_backend)
        without, with_one = bench.spec(*command), bench.spec(*command, options=rule)
        for spec in (without, with_one):
            await bench.run(agent, spec)
        assert (output(without), output(with_one)) == (b"", b"hello\n")
        member = await open_backend(bench, make_backend, address=ours)
        neighbour = bench.spec(*command)
        await bench.run(member, neighbour)
        assert output(neighbour) == b"hello\n"


def test_cloud_metadata_needs_an_explicit_egress_rule(
    busybox: Path, run_dir: Path, tmp_path: Path
) -> None:
    """A mock server in the test's own network namespace has the metadata address."""
    (tmp_path / "cgroups").mkdir()
    script = Path(__file__).with_name("metadata.py")
    directories = (str(busybox), str(run_dir), str(tmp_path / "cell"))
    assert json.loads(run_apart(script, tmp_path / "cgroups", *directories)) == {
        "no rule": "",
        "a rule for all addresses": "",
        "a rule that names it": "hello\n",
        "`deny` for another network": "",
        "a rule that names it, and `deny`": "",
    }


def test_configured_uplinks_are_used_and_interfaces_are_found_by_address() -> None:
    assert uplinks.find("127.0.0.1", ["*"]) == []
    assert uplinks.find("127.0.0.1", ["eth9", "eth1"]) == ["eth1", "eth9"]
    with netlink.Netlink() as kernel:
        assert kernel.link_with("127.0.0.1") == "lo"
        assert kernel.link_with("203.0.113.9") == ""
        assert kernel.outgoing_link("127.0.0.1") == "lo"


async def test_one_container_cannot_flood_the_dns_server(bench: Bench) -> None:
    await check_one_container_is_limited(bench, await bench.agent())
