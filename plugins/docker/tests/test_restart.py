"""Restarts of dockerd while containers and agents keep running."""

import os
import signal
import tempfile
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
import pytest_asyncio
from diegod.contracts.backend import ContainerState, Exit
from diegod.testing.backend_bench import Bench, output
from plugins.docker.tests.conftest import make_backend
from plugins.docker.tests.dockerd import Dockerd

pytestmark = [pytest.mark.docker, pytest.mark.root]

_EXITS_ON_TERM = "trap 'echo bye; exit 0' TERM; echo up; while :; do sleep 0.05; done"
#: Exits only after SIGUSR1: Docker drops the output of a container that exits while dockerd is
#: down.
_COUNTS = """trap 'last=$((n+20))' USR1; n=0; last=9999
while [ $n -lt $last ]; do n=$((n+1)); echo $n; sleep 0.1; done; echo $last; exit 7"""


@pytest.fixture
def own_dockerd() -> Iterator[Dockerd]:
    engine = Dockerd(Path(tempfile.mkdtemp(prefix="diegod-docker-")))
    try:
        yield engine
    finally:
        engine.remove()


@pytest_asyncio.fixture
async def bench(own_dockerd: Dockerd, tmp_path: Path, busybox: Path) -> AsyncIterator[Bench]:
    with make_backend(own_dockerd, tmp_path, busybox) as make:
        bench = Bench(make, tmp_path / "containers", "preloaded:busybox", 60)
        try:
            yield bench
        finally:
            await bench.end()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
async def test_container_stopped_by_a_dockerd_restart_is_lost(
    own_dockerd: Dockerd, bench: Bench, number: signal.Signals
) -> None:
    """The process exits with 0 on SIGTERM, which must not be reported as success."""
    own_dockerd.start()
    backend = await bench.agent()
    before = bench.spec("/bin/sh", "-c", "exit 5")
    assert (await bench.run(backend, before)).exit == Exit(5)
    spec = bench.spec("/bin/sh", "-c", _EXITS_ON_TERM)
    await bench.start(backend, spec)
    await bench.wait_for_output(spec, b"up\n")
    own_dockerd.stop(number)
    own_dockerd.start()
    assert (await bench.in_time(backend.wait(spec.handle))).state is ContainerState.LOST
    assert output(spec) == b"up\nbye\n"
    next_agent = await bench.agent()
    assert (await bench.in_time(next_agent.wait(spec.handle))).state is ContainerState.LOST
    assert (await bench.in_time(next_agent.wait(before.handle))).exit == Exit(5)
    after = bench.spec("/bin/sh", "-c", "exit 6")
    assert (await bench.run(backend, after)).exit == Exit(6)


async def test_live_restore_preserves_containers_and_their_output(
    own_dockerd: Dockerd, bench: Bench
) -> None:
    own_dockerd.start("--live-restore")
    backend = await bench.agent()
    long, short = (
        bench.spec("/bin/sh", "-c", _COUNTS),
        bench.spec("/bin/sh", "-c", "sleep 1; exit 4"),
    )
    counting = await bench.start(backend, long)
    started = await bench.start(backend, short)
    await bench.wait_for_output(long, b"3\n")
    own_dockerd.stop()
    await bench.until(lambda: not Path(f"/proc/{started.pid}").exists(), "the short one has ended")
    own_dockerd.start("--live-restore")
    assert (await bench.in_time(backend.wait(short.handle))).exit == Exit(4)
    os.kill(counting.pid, signal.SIGUSR1)
    assert (await bench.in_time(backend.wait(long.handle))).exit == Exit(7)
    *numbers, last = map(int, output(long).split())
    assert numbers == [*range(1, last + 1)]
    assert last > 20
