"""Backend suite: published ports and network modes.

Each test is skipped unless the backend lists its options in `Capabilities.options`.
"""

import asyncio
import os
import socket
from pathlib import Path

import pytest

from diegod.contracts.backend import (
    BackendError,
    ContainerBackend,
    ContainerOptions,
    NetworkMode,
    PublishedRange,
)
from diegod.contracts.exec import HasOwnSockets
from diegod.testing.backend_bench import Bench, connected, free_port, output
from diegod.testing.capability_skips import declared
from diegod.testing.suite_fixtures import SuiteFixtures

_INTERFACES = ("/bin/sh", "-c", "tr : ' ' < /proc/net/dev")


class NetworkSuite(SuiteFixtures):
    """Tests of `published_ports`, `network_mode` and `network_owner`."""

    async def test_a_published_port_listens_only_on_its_address(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        declared("published_ports" in backend.capabilities.options, "published_ports")
        port = free_port()
        published = [PublishedRange(port, 8080, host_ip="127.0.0.1")]
        spec = bench.spec(
            *self.server_argv(8080), options=ContainerOptions(published_ports=published)
        )
        await bench.start(backend, spec)
        await bench.in_time(connected("127.0.0.1", port))
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.2", port)).close()
        await backend.destroy(spec.handle)
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", port)).close()

    async def test_a_port_of_a_host_process_is_not_published(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        declared("published_ports" in backend.capabilities.options, "published_ports")
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as process:
            process.bind(("127.0.0.1", 0))
            port = process.getsockname()[1]
            options = ContainerOptions(published_ports=[PublishedRange(port, 53, udp=True)])
            with pytest.raises(BackendError, match=str(port)):
                await bench.start(backend, bench.spec("sleep", "1000", options=options))

    async def test_without_a_network_there_is_only_loopback(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        _needs_mode(backend, NetworkMode.NONE)
        spec = bench.spec(*_INTERFACES, options=ContainerOptions(network_mode=NetworkMode.NONE))
        assert (await bench.run(backend, spec)).address == ""
        interfaces = output(spec).split()
        assert b"lo" in interfaces
        assert b"eth0" not in interfaces

    async def test_the_host_network_is_the_agents(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        _needs_mode(backend, NetworkMode.HOST)
        options = ContainerOptions(network_mode=NetworkMode.HOST)
        spec = bench.spec("sleep", "1000", hostname="", options=options)
        started = await bench.start(backend, spec)
        assert started.address == "127.0.0.1"
        assert _namespace(started.pid) == _namespace("thread-self")
        name = await backend.exec(spec.handle, ("cat", "/proc/sys/kernel/hostname"), {}, 10)
        assert name.output.decode().strip() == socket.gethostname()

    async def test_a_shared_network_is_disconnected_with_its_owner(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        declared("network_owner" in backend.capabilities.options, "network_owner")
        owner = bench.spec("sleep", "1000")
        of_owner = await bench.start(backend, owner)
        options = ContainerOptions(network_mode=NetworkMode.SHARED, network_owner=owner.handle)
        guest = bench.spec("sleep", "1000", hostname="", options=options)
        of_guest = await bench.start(backend, guest)
        assert of_guest.address == ""
        assert _namespace(of_guest.pid) == _namespace(of_owner.pid)
        change = ("/bin/sh", "-c", "echo nameserver 127.0.0.1 > /etc/resolv.conf")
        assert (await backend.exec(owner.handle, change, {}, 10)).status == 0
        seen = await backend.exec(guest.handle, ("cat", "/etc/resolv.conf"), {}, 10)
        assert seen.output == b"nameserver 127.0.0.1\n"
        await backend.destroy(owner.handle)
        assert "eth0" not in Path(f"/proc/{of_guest.pid}/net/dev").read_text()
        with pytest.raises(BackendError):
            await bench.start(backend, bench.spec("sleep", "1000", hostname="", options=options))


class OwnSocketsSuite(SuiteFixtures):
    """Tests of `HasOwnSockets`."""

    @pytest.mark.parametrize("mode", [NetworkMode.BRIDGE, NetworkMode.NONE])
    async def test_a_backend_with_its_own_sockets_lists_and_connects_to_them(
        self, bench: Bench, backend: ContainerBackend, mode: NetworkMode
    ) -> None:
        declared(isinstance(backend, HasOwnSockets), "listeners and connect")
        assert isinstance(backend, HasOwnSockets)
        if mode is not NetworkMode.BRIDGE:
            _needs_mode(backend, mode)
        spec = bench.spec(*self.server_argv(8080), options=ContainerOptions(network_mode=mode))
        await bench.start(backend, spec)
        async with asyncio.timeout(self.patience_s):
            while not (found := await backend.listeners(spec.handle)):  # noqa: ASYNC110 (no event)
                await asyncio.sleep(0.05)
        assert {port for _, port in found} == {8080}
        (await backend.connect(spec.handle, 8080)).close()
        with pytest.raises(ConnectionRefusedError):
            await backend.connect(spec.handle, 8081)


def _needs_mode(backend: ContainerBackend, mode: NetworkMode) -> None:
    declared("network_mode" in backend.capabilities.options, "network_mode")
    declared(mode in backend.capabilities.network_modes, f"the network mode {mode.name}")


def _namespace(process: int | str) -> str:
    return os.readlink(f"/proc/{process}/ns/net")
