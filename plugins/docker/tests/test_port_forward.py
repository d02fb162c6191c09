"""A cell's connections to the ports of Docker containers, for `diegod port-forward`."""

import asyncio
import socket
from pathlib import Path

import pytest
from diegod.cellruntime.container_access.port_connection import PortError, connect
from diegod.cellruntime.container_access.running import ReachableContainer
from diegod.cellruntime.core.keys import TaskKey
from diegod.contracts.backend import ContainerOptions, NetworkMode
from diegod.testing.backend_bench import BackendFactory, Bench

pytestmark = pytest.mark.root

SERVER = "httpd -p 127.0.0.1:8123 && echo listening && sleep 600"


@pytest.mark.parametrize("mode", [NetworkMode.BRIDGE, NetworkMode.HOST])
async def test_port_forward_reaches_only_the_containers_own_listeners(
    backend_factory: BackendFactory, tmp_path: Path, mode: NetworkMode
) -> None:
    """The test runs in the engine's network namespace, which is the containers' host network."""
    bench = Bench(backend_factory, tmp_path / "containers", "preloaded:busybox", 60.0)
    try:
        backend = await bench.agent()
        spec = bench.spec("sh", "-c", SERVER, options=ContainerOptions(network_mode=mode))
        await bench.start(backend, spec)
        await bench.wait_for_output(spec, b"listening")
        container = ReachableContainer(
            *(spec.handle, TaskKey("job", 1), 64, "docker", backend),
            may_use_host_network=mode is NetworkMode.HOST,
        )
        reader, writer = await asyncio.open_connection(sock=await connect(container, 8123))
        writer.write(b"GET / HTTP/1.0\r\n\r\n")
        assert (await reader.read()).startswith(b"HTTP/1.")
        writer.close()
        with socket.create_server(("127.0.0.1", 0)) as host_server, pytest.raises(PortError):
            await connect(container, host_server.getsockname()[1])
    finally:
        await bench.end()
