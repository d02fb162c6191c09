"""Backend suite: `read_file` is safe, whatever the container has put at the path."""

import asyncio
from pathlib import Path

import pytest

from diegod.contracts.backend import BackendError, ContainerBackend, ContainerSpec
from diegod.contracts.exec import CopiesDirectories
from diegod.testing.backend_bench import Bench
from diegod.testing.suite_fixtures import SuiteFixtures

BYTES_MAX = 10 * 1024
_SECRET = b"of the host"


class FileSuite(SuiteFixtures):
    """Tests of `ContainerBackend.read_file`."""

    def file_of(self, spec: ContainerSpec) -> str:
        """Return a path that is unique to this container, even if containers share a file
        system.
        """
        return f"/tmp/{'-'.join(spec.directory.parts[1:])}"  # noqa: S108

    async def _left(
        self, bench: Bench, backend: ContainerBackend, script: str, *, bytes_max: int = BYTES_MAX
    ) -> bytes | None:
        """Run a script that creates something at $F, and read that path after the script exits."""
        spec = bench.spec("/bin/sh", "-c", script)
        path = self.file_of(spec)
        spec = bench.with_changes(spec, env={"F": path})
        try:
            assert (await bench.run(backend, spec)).exit is not None, "the container was lost"
            content = await bench.in_time(backend.read_file(spec.handle, path, bytes_max))
            assert content is not None or "> $F" not in script, (
                f"read_file did not find {path}, which the container has written. A backend must "
                "pass the variables on, and must not hide /tmp below a mount of its own"
            )
            return content
        finally:
            _remove(path, backend)

    async def test_what_the_program_has_written(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """`read_file` returns a file that the process wrote."""
        assert await self._left(bench, backend, "echo 42 > $F") == b"42\n"

    async def test_a_directory_is_copied_after_the_exit(
        self, bench: Bench, backend: ContainerBackend, tmp_path: Path
    ) -> None:
        """`copy_directory` retains content, modes and links, and ignores a missing directory."""
        if not isinstance(backend, CopiesDirectories):
            return
        script = "mkdir -p /tmp/d/a; cd /tmp/d; echo 42 >a/f; ln -s /etc link; chmod 750 ."
        spec, copy = bench.spec("/bin/sh", "-c", script), tmp_path / "copy"
        await bench.run(backend, spec)
        for path in ("/tmp/absent", "/tmp/d/a/f"):  # noqa: S108
            await backend.copy_directory(spec.handle, path, copy)
            assert not copy.exists()
        await backend.copy_directory(spec.handle, "/tmp/d", copy)  # noqa: S108
        assert (copy / "a/f").read_text() == "42\n"
        assert ((copy / "link").readlink(), copy.stat().st_mode & 0o777) == (Path("/etc"), 0o750)

    async def test_also_when_it_has_failed(self, bench: Bench, backend: ContainerBackend) -> None:
        """The file is readable after the process has failed."""
        assert await self._left(bench, backend, "echo why > $F; exit 3") == b"why\n"

    async def test_an_empty_file_is_not_a_missing_one(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        assert await self._left(bench, backend, ": > $F") == b""
        assert await self._left(bench, backend, ":") is None

    async def test_no_more_than_was_asked_for(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """The result is truncated to `bytes_max`."""
        script = "head -c 3000000 /dev/zero | tr '\\000' x > $F"
        assert await self._left(bench, backend, script) == b"x" * BYTES_MAX
        assert await self._left(bench, backend, "printf abcdef > $F", bytes_max=4) == b"abcd"

    @pytest.mark.parametrize(
        "script", ["mkfifo $F", "mkdir $F", "ln -s $F $F", "ln -s /dev/zero $F", "mkdir $F.d"]
    )
    async def test_what_is_no_regular_file_is_nothing_and_waits_for_nothing(
        self, bench: Bench, backend: ContainerBackend, script: str
    ) -> None:
        """Anything other than a regular file returns None without blocking."""
        assert await self._left(bench, backend, script) is None

    @pytest.mark.parametrize("target", ["{secret}", "../../../../../../../../..{secret}"])
    async def test_no_link_leads_to_a_file_of_the_host(
        self, bench: Bench, backend: ContainerBackend, tmp_path: Path, target: str
    ) -> None:
        """Symbolic links cannot expose files of the host."""
        secret = tmp_path / "secret"
        secret.write_bytes(_SECRET)
        target = target.format(secret=secret)
        assert await self._left(bench, backend, f"ln -s {target} $F") is None

    async def test_the_hosts_passwords_are_not_a_result(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """A link to /etc/passwd does not return the host's file."""
        found = await self._left(bench, backend, "ln -s /etc/passwd $F")
        assert found != Path("/etc/passwd").read_bytes()[:BYTES_MAX]

    async def test_while_it_runs_and_by_the_next_agent(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """Files are readable while the container runs, and after an agent restart."""
        spec = bench.spec("/bin/sh", "-c", "echo half > $F; echo up; sleep 0.5; echo whole > $F")
        path = self.file_of(spec)
        spec = bench.with_changes(spec, env={"F": path})
        try:
            await bench.start(backend, spec)
            await bench.wait_for_output(spec, b"up")
            assert await backend.read_file(spec.handle, path, BYTES_MAX) == b"half\n"
            await bench.in_time(backend.wait(spec.handle))
            heir = await bench.agent()
            assert await heir.read_file(spec.handle, path, BYTES_MAX) == b"whole\n"
        finally:
            _remove(path, backend)

    async def test_not_of_a_container_that_is_not_there(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """`read_file` raises BackendError for a container that does not exist."""
        spec = bench.spec("/bin/sh", "-c", ":")
        await bench.run(backend, spec)
        await bench.in_time(backend.destroy(spec.handle))
        for handle in (spec.handle, "t-never-was-1"):
            with pytest.raises(BackendError):
                await asyncio.wait_for(backend.read_file(handle, "/etc/hosts", 10), 5)


def _remove(path: str, backend: ContainerBackend) -> None:
    """Remove the files that a container without its own file system left on the host."""
    if backend.capabilities.rootfs:
        return
    for left in (Path(path), Path(f"{path}.d")):
        if left.is_dir() and not left.is_symlink():
            left.rmdir()
        else:
            left.unlink(missing_ok=True)
