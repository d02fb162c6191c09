"""A cell's services with a real proxy, for processes that use the host's network."""

import asyncio
import socket
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from diegod.cellruntime.network.cell_network import CellNetwork, CellNetworkSettings
from diegod.cellruntime.network.container_ledger import ContainerLedger
from diegod.cellruntime.network.membership import NetworkMembership
from diegod.cellruntime.network.peer_reports import PeerReports
from diegod.cellruntime.network.tunnels import tunnel_names
from diegod.cellruntime.services.service import CellServices, remove
from diegod.cellruntime.services.service_proxy import PORTS, loopback_address
from diegod.contracts.backend import BackendError, ServiceNetwork
from diegod.haproxy.proxy import PROGRAM
from diegod.internal.v1.ring_pb2 import ServiceInstance, WatchServicesReply
from diegod.rpc.service_feed import ServiceFeed
from diegod.v1.record_pb2 import NetworkNode
from diegod.world import SystemClock, background
from tests.unit.cellruntime.services.test_directory import instance, reply, service

needs_haproxy = pytest.mark.skipif(background.find_program(PROGRAM) is None, reason="needs haproxy")
#: A stub for a backend that runs plain processes.
PROCESSES: Any = {"exec": SimpleNamespace(capabilities=SimpleNamespace(network_namespace=False))}


class Stream:
    """A fake BBS that streams the test's replies."""

    def __init__(self, *replies: WatchServicesReply) -> None:
        self._told = list(replies)
        self._news = asyncio.Event()

    def tell(self, told: WatchServicesReply) -> None:
        self._told.append(told)
        self._news.set()

    async def join_network(self, node):
        return node

    async def watch_services(self, from_revision: int) -> AsyncIterator[WatchServicesReply]:
        for number in range(1 << 30):
            while number >= len(self._told):
                self._news.clear()
                await self._news.wait()
            yield self._told[number]


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[Path]:
    try:
        yield tmp_path / "services"
    finally:
        remove(tmp_path / "services")


def cell_services(stream, folder):
    feed = ServiceFeed(stream)
    membership = NetworkMembership(stream, NetworkNode(cell_id="cell-1"), 250, feed.news.set)
    settings = CellNetworkSettings("test", tunnel_names("test", 8473, "wg"), 51820, False)
    network = CellNetwork(feed, membership, PeerReports(stream), settings)
    ledger = ContainerLedger(folder / "addresses.json", SystemClock())
    return CellServices(feed, network, ledger, folder, "owner")


@asynccontextmanager
async def kept(stream: Stream, folder: Path, backends=PROCESSES) -> AsyncIterator[CellServices]:
    services = cell_services(stream, folder)
    assert not await services.open(backends)
    notices: list[str] = []
    keeping = asyncio.create_task(services.keep(notices.append))
    try:
        yield services
        assert not notices
    finally:
        keeping.cancel()
        await asyncio.gather(keeping, return_exceptions=True)


async def answering(name: str, stack: AsyncExitStack) -> int:
    """Start a server that responds with its name, and return its port."""

    async def say(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(name.encode())
        writer.close()

    server = await stack.enter_async_context(await asyncio.start_server(say, "127.0.0.1", 0))
    return int(server.sockets[0].getsockname()[1])


def at(guid: str, port: int, **fields: Any) -> ServiceInstance:
    made = instance(guid, **fields)
    made.address = "localhost"
    made.ports[0].host_port = port
    return made


async def asked(place: str) -> str:
    host, _, port = place.partition(":")
    try:
        reader, writer = await asyncio.open_connection(host, int(port))
        said = await reader.read()
    except OSError:
        return ""
    writer.close()
    return said.decode()


async def until_answered(place: str, wanted: str) -> None:
    async with asyncio.timeout(10):
        while await asked(place) != wanted:
            await asyncio.sleep(0.01)


@needs_haproxy
async def test_a_service_stays_reachable_across_an_agent_restart(folder: Path) -> None:
    async with AsyncExitStack() as stack:
        one, two = await answering("1", stack), await answering("2", stack)
        beginning = reply(service(), at("a", one), rows_end=True, revision=1)
        async with kept(Stream(beginning), folder) as services:
            found = await services.variables("shop", own_network=False)
            place = found["DIEGOD_SERVICE_WEB"]
            assert found == {"DIEGOD_SERVICE_WEB": place, "DIEGOD_SERVICE_WEB_HTTP": place}
            assert not await services.variables("other", own_network=False)
            await until_answered(place, "1")
        assert await asked(place) == "1"  # no agent is running
        later = reply(service("a"), service(), at("b", two), rows_end=True, revision=9)
        async with kept(Stream(later), folder) as services:
            assert (await services.variables("shop", False))["DIEGOD_SERVICE_WEB"] == place
            await until_answered(place, "2")


@needs_haproxy
async def test_a_removed_instance_leaves_the_rotation_immediately(folder: Path) -> None:
    async with AsyncExitStack() as stack:
        one, two = await answering("1", stack), await answering("2", stack)
        stream = Stream(
            reply(service(), at("a", one), at("b", two, index=1), rows_end=True, revision=1)
        )
        async with kept(stream, folder) as services:
            place = (await services.variables("shop", False))["DIEGOD_SERVICE_WEB"]
            await until_answered(place, "1")
            await until_answered(place, "2")
            pids = background.running(PROGRAM, folder / "haproxy.cfg")
            took_s, guid = [], "a"
            for number in range(2, 12):
                gone = ServiceInstance(instance_guid=guid)
                stream.tell(reply(gone, revision=2 * number))
                began, last = time.monotonic(), time.monotonic()
                while time.monotonic() < began + 0.2:
                    if await asked(place) == "1":
                        last = time.monotonic()
                took_s.append(last - began)
                guid = f"a{number}"
                stream.tell(reply(at(guid, one), revision=2 * number + 1))
                await until_answered(place, "1")
            assert pids == background.running(PROGRAM, folder / "haproxy.cfg")
            assert sorted(took_s)[len(took_s) // 2] < 0.1, took_s


@needs_haproxy
async def test_an_unresponsive_machine_delays_requests_but_fails_none(folder: Path) -> None:
    """The machine neither accepts nor refuses connections."""
    async with AsyncExitStack() as stack:
        silent = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0))
        for _ in range(2):
            waiting = stack.enter_context(socket.socket())
            waiting.setblocking(False)
            waiting.connect_ex(silent.getsockname())
        good = await answering("good", stack)
        lost = at("lost", silent.getsockname()[1])
        rows = (service(), lost, at("b", good, index=1))
        async with kept(Stream(reply(*rows, rows_end=True, revision=1)), folder) as services:
            place = (await services.variables("shop", False))["DIEGOD_SERVICE_WEB"]
            await until_answered(place, "good")
            began = time.monotonic()
            assert set(await asyncio.gather(*(asked(place) for _ in range(20)))) == {"good"}
            assert time.monotonic() - began > 0.5  # some requests tried that machine first


async def test_a_missing_haproxy_is_reported(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(background, "find_program", lambda name: None)
    services = cell_services(Stream(), folder)
    why = await services.open(PROCESSES)
    assert "haproxy is not in PATH" in why
    assert not services.is_open
    assert await services.variables("shop", False) == {}


class WithNetwork:
    """A backend whose containers reach their host at a loopback address."""

    capabilities = SimpleNamespace(network_namespace=True)

    def __init__(self, name, refusal=""):
        self.address, self.refusal, self.ports = loopback_address(str(name)), refusal, None

    def service_network(self):
        return ServiceNetwork(self.address, ["127.255.255.254"])

    async def configure_service_routing(self, ports):
        if ports and self.refusal:
            raise BackendError(self.refusal)
        self.ports = ports


def listens(address, port):
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


@needs_haproxy
@pytest.mark.root
async def test_a_cell_with_two_backends_serves_in_the_networks_of_both(folder):
    both = {name: WithNetwork(folder / name) for name in ("runc", "docker")}
    async with kept(Stream(reply(service(), rows_end=True, revision=1)), folder, both) as services:
        inside = await services.variables("shop", own_network=True)
        assert inside["DIEGOD_SERVICE_WEB"] == "web.internal:8080"
        for backend in both.values():
            assert backend.ports == PORTS
            assert listens(backend.address, PORTS.name_port)
            async with asyncio.timeout(30):
                while not listens(backend.address, PORTS.proxy_port):
                    await asyncio.sleep(0.01)


@needs_haproxy
@pytest.mark.root
async def test_a_cell_keeps_running_if_a_backend_cannot_route_to_services(folder):
    services = cell_services(Stream(), folder)
    why = await services.open({"docker": WithNetwork(folder, "nft is not in PATH")})
    assert why == "service discovery is disabled on this cell: nft is not in PATH"
    assert not services.is_open
