"""Backend suite: isolation of the host name, file system and network, and resource limits."""

from pathlib import Path

import pytest

from diegod.cellruntime.container_access.files import start_archiver
from diegod.contracts.backend import ContainerBackend, Exit, Limits, PortSpec
from diegod.contracts.exec import StandardStreams, SupportsFileAccess
from diegod.contracts.network import HOST_GATEWAY, OWN_ADDRESS, SupportsClusterNetwork
from diegod.testing.backend_bench import Bench, connected, free_port, output
from diegod.testing.capability_skips import declared
from diegod.testing.suite_fixtures import SuiteFixtures
from diegod.v1.container_pb2 import FileTransfer


class IsolationSuite(SuiteFixtures):
    """Tests of isolation. Each is skipped if `Capabilities` lacks its feature."""

    async def test_host_name(self, bench: Bench, backend: ContainerBackend) -> None:
        declared(backend.capabilities.rootfs, "separate root file systems")
        spec = bench.spec("hostname", hostname="web-0")
        await bench.run(backend, spec)
        assert output(spec) == b"web-0\n"

    async def test_host_name_and_extra_hosts_are_in_etc_hosts(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        declared(isinstance(backend, SupportsClusterNetwork), "the cluster network")
        assert isinstance(backend, SupportsClusterNetwork)
        extra_hosts = [
            ("db.example.com", "192.0.2.7"),
            ("db.example.com", "2001:db8::7"),
            ("own", OWN_ADDRESS),
            ("cell", HOST_GATEWAY),
        ]
        script = "cat /etc/hosts; echo end; exec sleep 600"
        spec = bench.spec("/bin/sh", "-c", script, hostname="web-0", extra_hosts=extra_hosts)
        address = (await bench.start(backend, spec)).address
        await bench.wait_for_output(spec, b"end\n")
        lines = [line.split() for line in output(spec).decode().splitlines()]
        assert {(name, words[0]) for words in lines for name in words[1:]} >= {
            *extra_hosts[:2],
            ("localhost", "127.0.0.1"),
            ("web-0", address),
            ("own", address),
            ("cell", backend.bridge_network().gateway),
        }

    async def test_a_link_means_what_it_means_to_the_program(
        self, bench: Bench, backend: ContainerBackend, tmp_path: Path
    ) -> None:
        """Links resolve inside the container, including absolute ones and those with many `..`."""
        declared(backend.capabilities.rootfs, "separate root file systems")
        (tmp_path / "result").write_bytes(b"of the host")
        script = (
            "mkdir -p /a/b /out; echo own > /a/result; ln -s /a/result /first;"
            "ln -s ../../../../a/b /out/dir; ln -s /proc/1/environ /fake;"
            f"ln -s {tmp_path} /host; ln -s ../../../../../../../..{tmp_path} /climb"
        )
        spec = bench.spec("/bin/sh", "-c", script)
        assert (await bench.run(backend, spec)).exit == Exit(0)
        for path in ("/first", "/out/dir/../result", "/../..//a/./result", "a/result"):
            assert await backend.read_file(spec.handle, path, 100) == b"own\n", path
        for path in ("/host/result", "/climb/result", "/fake", "/first/x", "/", ""):
            assert await backend.read_file(spec.handle, path, 100) is None, path

    async def test_too_much_memory_is_a_kill_that_says_so(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """Exceeding the memory limit kills the process and sets `oom_killed`."""
        declared(backend.capabilities.limits, "resource limits")
        memory_mb = 32 + backend.capabilities.memory_overhead_mb
        limits = Limits(memory_mb=memory_mb, cpu_weight=50, max_pids=64, disk_mb=64)
        spec = bench.spec("tail", "/dev/zero", limits=limits)
        ended = await bench.run(backend, spec)
        assert ended.exit == Exit(128 + 9, oom_killed=True)

    async def test_number_of_processes_is_limited(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        declared(backend.capabilities.limits, "resource limits")
        limits = Limits(memory_mb=64, cpu_weight=50, max_pids=10, disk_mb=64)
        script = "n=0; while [ $n -lt 40 ]; do sleep 30 & n=$((n+1)); done; echo all"
        spec = bench.spec("/bin/sh", "-c", script, limits=limits)
        await bench.start(backend, spec)
        await bench.until(lambda: b"fork" in output(spec, "stderr"), "a fork fails")
        assert b"all" not in output(spec)

    async def test_two_containers_with_one_container_port(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        declared(backend.capabilities.network_namespace, "network namespaces")
        addresses = []
        for _ in range(2):
            ports = [PortSpec("web", 8080, free_port())]
            spec = bench.spec(*self.server_argv(8080), ports=ports)
            addresses.append((await bench.start(backend, spec)).address)
        assert len(set(addresses)) == 2
        for address in addresses:
            await bench.in_time(connected(address, 8080))

    @pytest.mark.parametrize("directory", ["tmp", "etc", "dev/shm", "dev"])
    async def test_the_container_sees_what_the_cell_writes(
        self, bench: Bench, backend: ContainerBackend, tmp_path: Path, directory: str
    ) -> None:
        """`open_files` includes the container's mounts. Only in /dev may it reject a write."""
        declared(isinstance(backend, SupportsFileAccess), "open_files")
        declared(backend.capabilities.rootfs, "separate root file systems")
        assert isinstance(backend, SupportsFileAccess)
        spec, path = bench.spec("sleep", "600"), f"/{directory}/diegod-test"
        await bench.start(backend, spec)
        content = b"from the cell"
        (tmp_path / "content").write_bytes(content)
        transfer = FileTransfer(path=path, write=True, content=True, size=len(content))
        with (tmp_path / "content").open("rb") as given, (tmp_path / "errors").open("wb") as errors:
            streams = StandardStreams(given.fileno(), errors.fileno(), errors.fileno())
            writer = await start_archiver(await backend.open_files(spec.handle), transfer, streams)
            has_failed = await bench.in_time(writer.wait())
        assert not has_failed or directory == "dev", (tmp_path / "errors").read_text()
        seen = await backend.exec(spec.handle, ("cat", path), {}, self.patience_s)
        assert has_failed or seen.output == content, f"the container cannot see {path}"
