"""Behaviour beyond the conformance suite: long logs, other owners' containers, mounts, usage."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio
from diegod.contracts.backend import BackendError, ContainerOptions, Exit, Mount
from diegod.testing.backend_bench import WITNESS, Bench, output
from plugins.docker.tests.conftest import MakeBackend
from plugins.docker.tests.dockerd import Dockerd
from tests.dns_flood import check_one_container_is_limited

from diegod_docker.backend import DockerBackend
from diegod_docker.engine import DockerEngine

pytestmark = [pytest.mark.docker, pytest.mark.root]


@pytest_asyncio.fixture
async def bench(backend_factory: MakeBackend, tmp_path: Path) -> AsyncIterator[Bench]:
    bench = Bench(backend_factory, tmp_path / "containers", "preloaded:busybox", 60)
    try:
        yield bench
    finally:
        await bench.end()


async def _agent(bench: Bench) -> DockerBackend:
    backend = await bench.agent()
    assert isinstance(backend, DockerBackend)
    return backend


async def test_long_log_is_complete_across_agent_restarts(bench: Bench) -> None:
    """The output exceeds the checkpoint interval, first in a burst and then line by line."""
    script = (
        "awk 'BEGIN { for (n = 1; n <= 12000; n++) printf \"%0100d\\n\", n }'; sleep 0.5; n=12000;"
        "while [ $n -lt 12060 ]; do n=$((n+1)); echo $n; [ $n -lt 12030 ] || sleep 0.1; done"
    )
    spec = bench.spec("/bin/sh", "-c", script)
    backend = await _agent(bench)
    await bench.start(backend, spec)
    for _ in range(4):
        await asyncio.sleep(0.6)
        await backend.close()
        backend = await _agent(bench)
    assert (await bench.in_time(backend.wait(spec.handle))).exit == Exit(0)
    assert [int(line) for line in output(spec).split()] == [*range(1, 12_061)]


async def test_foreign_container_with_a_conflicting_name_is_not_removed(
    bench: Bench, dockerd: Dockerd
) -> None:
    backend, engine = await _agent(bench), DockerEngine(dockerd.socket)
    spec = bench.spec(*WITNESS)
    await engine.open()
    try:
        await backend.prepare(spec)
        (image,) = await engine.get("/images/json")
        name = {"name": backend.names.container(spec.handle)}
        foreign = await engine.post(
            "/containers/create", name, {"Image": image["Id"], "Cmd": ["x"]}
        )
        with pytest.raises(BackendError, match="does not belong to this cell"):
            await bench.in_time(backend.create(spec))
        await backend.destroy(spec.handle)
        assert await backend.handles() == []
        assert await engine.find(f"/containers/{foreign['Id']}/json") is not None
        await engine.delete(f"/containers/{foreign['Id']}")
    finally:
        await engine.close()


async def test_sweep_removes_containers_images_volumes_and_networks(
    bench: Bench, dockerd: Dockerd
) -> None:
    backend, engine = await _agent(bench), DockerEngine(dockerd.socket)
    await bench.start(backend, bench.spec(*WITNESS, options=ContainerOptions(volumes=["/data"])))
    await backend.sweep()
    await engine.open()
    try:
        assert await engine.get("/containers/json", {"all": "1"}) == []
        assert await engine.get("/images/json") == []
        assert (await engine.get("/volumes"))["Volumes"] in (None, [])
        assert {each["Name"] for each in await engine.get("/networks")} == {
            "bridge",
            "host",
            "none",
        }
    finally:
        await engine.close()


async def test_volume_read_only_and_tmpfs_mounts_apply_their_options(
    bench: Bench, tmp_path: Path
) -> None:
    """A new volume starts with the image's files, and a tmpfs enforces its size."""
    new, old = tmp_path / "new", tmp_path / "old"
    old.mkdir()
    mounts = (
        Mount("/bin", new, is_new=True),
        Mount("/old", old, read_only=True),
        Mount("/memory", size_mb=1),
    )
    script = (
        ">/bin/made; >/old/no || echo read-only;"
        "head -c 2000000 /dev/zero >/memory/x || wc -c </memory/x"
    )
    spec = bench.spec("/bin/sh", "-c", script, options=ContainerOptions(mounts=mounts))
    await bench.run(await _agent(bench), spec)
    assert output(spec) == b"read-only\n1048576\n"
    assert (new / "made").exists()
    assert (new / "busybox").exists()
    assert [*old.iterdir()] == []


async def test_running_container_reports_usage_and_file_access(bench: Bench) -> None:
    backend = await _agent(bench)
    script = "head -c 3000000 /dev/zero >/big; echo up; while :; do sleep 0.1; done"
    spec = bench.spec("/bin/sh", "-c", script, user="1234:7", working_dir="/tmp")
    await bench.start(backend, bench.with_changes(spec, user=""))
    await bench.wait_for_output(spec, b"up\n")
    used = (await backend.usage([spec.handle, "t-never-was-1"]))[spec.handle]
    assert 0 < used.memory_bytes < 64 << 20
    assert used.cpu_ns > 0
    assert used.processes >= 2
    assert await backend.written_mb(spec.handle) == 2
    access = await backend.open_files(spec.handle)
    assert (access.working_dir, access.uid, access.gid) == ("/tmp", 0, 0)


async def test_restarted_agent_resumes_the_log_of_a_container_that_writes_continuously(
    bench: Bench,
) -> None:
    """The agent must switch back to live output, because Docker's own log drops old entries."""
    script = "n=0; while [ $n -lt 30000 ]; do n=$((n+1)); echo line $n; done; sleep 0.1"
    spec = bench.spec("/bin/sh", "-c", f"{script}; {script}")
    backend = await _agent(bench)
    await bench.start(backend, spec)
    await bench.wait_for_output(spec, b"line 100\n")
    await backend.close()
    next_agent = await _agent(bench)
    assert (await bench.in_time(next_agent.wait(spec.handle))).exit == Exit(0)
    numbers = [int(line.split()[1]) for line in output(spec).splitlines()]
    assert numbers == [*range(1, 30_001)] * 2


async def test_one_container_cannot_flood_the_dns_server(bench: Bench) -> None:
    await check_one_container_is_limited(bench, await bench.agent())
