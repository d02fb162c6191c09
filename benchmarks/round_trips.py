"""The round trips that commands need when the cluster is 100 ms away.

The client's network namespace contains only a proxy at each member's address, so no redirect can
bypass the delay. Other load only adds time, so each result is the fastest of several runs.
"""

import asyncio
import json
import os
import socket
import tempfile
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from benchmarks.delaying_proxy import DelayingProxy
from benchmarks.report import figure
from tests.cluster import ready_program
from tests.cluster.dev import dev_cluster, encrypted_store
from tests.cluster.terminal import PROGRAM, Terminal, new_terminal
from tests.images import registry
from tests.namespaces import Namespace, new_namespace
from tests.push.base_images import image_source

_ROUND_TRIP_S = 0.1
_UPLOAD_MB = 30
_IMAGE = "nginx:stable"
_SERVER = {"image": _IMAGE, "restart": "always", "mem_limit": "64m"}
_PROJECT = {
    "name": "shop",
    "services": {
        "db": {
            **_SERVER,
            "volumes": ["data:/data"],
            "secrets": ["password"],
            "healthcheck": {"test": "true", "interval": "5s"},
        },
        "cache": _SERVER,
        "api": {
            **_SERVER,
            "secrets": ["password"],
            "depends_on": {"db": {"condition": "service_healthy"}},
        },
        "worker": {**_SERVER, "depends_on": ["db", "cache"]},
        "web": {**_SERVER, "depends_on": ["api"], "ports": ["80"]},
    },
    "volumes": {"data": {}},
    "secrets": {"password": {"file": "password"}},
}


@dataclass(frozen=True)
class _RemoteClient:
    terminal: Terminal
    network: Namespace
    proxy: DelayingProxy

    def time_command(self, command: str, round_trip_s: float = 0.0) -> float:
        self.proxy.round_trip_s = round_trip_s
        started = time.monotonic()
        done = ready_program.run(
            [str(PROGRAM), *command.split()],
            cwd=self.terminal.home,
            env=self.terminal.environ,
            given=b"",
            timeout_s=300,
            network_pid=self.network.pid,
        )
        assert done.returncode == 0, done.stderr.decode()
        return time.monotonic() - started

    def compare(
        self, name: str, command: str, runs: int, prepare: Callable[[], object] = lambda: None
    ) -> str:
        times: dict[float, list[float]] = {0.0: [], _ROUND_TRIP_S: []}
        for round_trip_s in [*times] * runs:
            prepare()
            times[round_trip_s].append(self.time_command(command, round_trip_s))
        near_s, far_s = map(min, times.values())
        count = (far_s - near_s) / _ROUND_TRIP_S
        return f"{figure(name, far_s, 's')}   {near_s:.2f} s without delay, {count:.1f} round trips"


async def run() -> list[str]:
    lines: list[str] = []
    for members, name in ((1, "one member"), (3, "a follower of three")):
        async with _remote_client(members) as client:
            lines += await asyncio.to_thread(list, _measure(client, name))
            if members > 1:
                lines += await asyncio.to_thread(list, _measure_push(client, name))
    return lines


def _measure(client: _RemoteClient, name: str) -> Iterator[str]:
    home = client.terminal.home
    (home / "compose.yaml").write_text(json.dumps(_PROJECT))
    (home / "password").write_text("secret")
    client.time_command("compose up --wait")
    for command in ("status", "ps", "compose up -d"):
        yield client.compare(f"{name}: {command}", command, 5)


def _measure_push(client: _RemoteClient, name: str) -> Iterator[str]:
    home = client.terminal.home

    def change_page() -> None:
        (home / "site/index.html").write_text(str(time.time()))

    def change_video() -> None:
        (home / "site/video.mp4").write_bytes(os.urandom(_UPLOAD_MB * 10**6))

    (home / "site").mkdir()
    change_page()
    client.time_command("push site")
    yield client.compare(f"{name}: push of one line", "push site", 2, change_page)
    yield client.compare(f"{name}: push of {_UPLOAD_MB} MB", "push site", 2, change_video)


@asynccontextmanager
async def _remote_client(members: int) -> AsyncIterator[_RemoteClient]:
    """Start a cluster. The client's context has one address, of a follower if there is one."""
    os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
    async with AsyncExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="diegod-bench.")))
        stack.callback(ready_program.close)
        mirror = stack.enter_context(registry.running(directory / "mirror"))
        mirror.push(image_source(_IMAGE), f"library/{_IMAGE}")
        terminal = new_terminal(directory / "home").with_environ(
            DIEGOD_CELL__IMAGES__MIRRORS=f'{{"docker.io" = ["{mirror.address}"]}}',
            **encrypted_store(directory),
        )
        size = ("--members", str(members), "--cells", "1")
        dev = stack.enter_context(dev_cluster(terminal, "runc", *size))
        bbs = dev.run("status", "-o", "json").succeeded().record["bbs"]
        addresses = [each["address"] for each in bbs["members"]]
        first = min(addresses, key=lambda address: address == bbs["leader_address"])
        certificates = str(dev.directory / "client")
        dev.run("context", "add", "far", "--address", first, "--cert", certificates).succeeded()
        network, proxy = stack.enter_context(new_namespace()), DelayingProxy()
        for address in addresses:
            host, _, port = address.rpartition(":")
            with network.entered():
                listener = socket.create_server((host, int(port)))
            await stack.enter_async_context(await proxy.serve(listener))
        yield _RemoteClient(terminal.with_environ(DIEGOD_CONTEXT="far"), network, proxy)
