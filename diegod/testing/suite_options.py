"""Backend suite: the fields of `ContainerOptions`.

Each test is skipped unless the backend lists its options in `Capabilities.options`.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from diegod.contracts.backend import ContainerBackend, ContainerOptions, Exit, LimitsTotalMemory
from diegod.contracts.log_format import LOG_FILE
from diegod.testing.backend_bench import Bench, output
from diegod.testing.capability_skips import declared
from diegod.testing.suite_fixtures import SuiteFixtures

_ZOMBIES = "cat /proc/[0-9]*/stat | while read -r pid name state rest; do echo $state; done"


class OptionsSuite(SuiteFixtures):
    """Tests of container options."""

    def _needs(self, backend: ContainerBackend, *options: str) -> None:
        lacking = {*options} - backend.capabilities.options
        declared(not lacking, ", ".join(sorted(lacking)))

    async def test_an_init_reaps_orphans_and_passes_signals_on(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        self._needs(backend, "init")
        spec = bench.spec("sleep", "1000")  # does not reap children, and does not handle TERM
        await bench.start(backend, spec)
        orphan = ("/bin/sh", "-c", "(sleep 0.1; exit 0) & exit 0")
        assert (await backend.exec(spec.handle, orphan, {}, 10)).status == 0
        check = ("/bin/sh", "-c", "sleep 100 & sleep 100")
        with pytest.raises(TimeoutError):
            await bench.in_time(backend.exec(spec.handle, check, {}, 0.5))
        states = await backend.exec(spec.handle, ("/bin/sh", "-c", _ZOMBIES), {}, 10)
        assert b"S" in states.output
        assert b"Z" not in states.output
        await backend.signal(spec.handle, "TERM")
        assert (await bench.in_time(backend.wait(spec.handle))).exit == Exit(128 + 15)

    async def test_discarded_output_is_not_stored(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        self._needs(backend, "discard_output")
        script = "seq 100000; echo error >&2; exit 3"  # more than a pipe holds
        spec = bench.spec("/bin/sh", "-c", script, options=ContainerOptions(discard_output=True))
        assert (await bench.run(backend, spec)).exit == Exit(3)
        assert not (spec.directory / LOG_FILE).exists() or output(spec) == b""

    async def test_a_signal_right_after_the_start_is_not_lost(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        self._needs(backend, "init")
        spec = bench.spec("sleep", "1000")
        await bench.start(backend, spec)
        await backend.signal(spec.handle, "TERM")
        assert (await bench.in_time(backend.wait(spec.handle))).exit == Exit(128 + 15)

    async def test_without_an_init_the_program_is_the_first_process(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        self._needs(backend, "init")
        spec = bench.spec("/bin/sh", "-c", "echo $$", options=ContainerOptions(init=False))
        await bench.run(backend, spec)
        assert output(spec) == b"1\n"

    async def test_what_is_asked_for_is_given(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """The size of /dev/shm, ulimits, groups and dropped capabilities take effect."""
        self._needs(backend, "shm_mb", "ulimits", "groups", "drop_capabilities")
        script = (
            "ulimit -n; ulimit -c; id -G; >/tmp/own; chown 1 /tmp/own && echo chown;"
            "head -c 1000000 /dev/zero >/dev/shm/a && echo fits;"
            "head -c 2000000 /dev/zero >/dev/shm/b && echo fits, too"
        )
        options = ContainerOptions(
            shm_mb=2,
            ulimits={"nofile": 77, "core": 0},
            groups=["4242"],
            drop_capabilities=["ALL"],
        )
        spec = bench.spec("/bin/sh", "-c", script, user="root:0", options=options)
        await bench.run(backend, spec)
        assert output(spec).splitlines() == [b"77", b"0", b"0 4242", b"fits"]

    async def test_only_volumes_are_written_below_a_read_only_root(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """With a read-only root, only volumes are writable. They start with the image's files."""
        self._needs(backend, "read_only_root", "volumes")
        script = ">/no && echo root; >/etc/no && echo etc; >/bin/yes && >/new/yes && echo volumes"
        options = ContainerOptions(read_only_root=True, volumes=["/bin", "/new"])
        spec = bench.spec("/bin/sh", "-c", script, options=options)
        await bench.run(backend, spec)
        assert output(spec) == b"volumes\n"
        assert await backend.read_file(spec.handle, "/new/yes", 10) == b""

    async def test_root_of_a_user_namespace_is_nobody_on_the_host(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """With a user namespace, the container's root is an unprivileged user on the host."""
        self._needs(backend, "user_namespace")
        options = ContainerOptions(user_namespace=True)
        script = "id -u >/own; cat /own >/dev/stdout; exec sleep 1000"
        spec = bench.spec("/bin/sh", "-c", script, options=options)
        running = await bench.start(backend, spec)
        await bench.wait_for_output(spec, b"0\n")
        assert Path(f"/proc/{running.pid}").stat().st_uid >= 1 << 16
        beside = await backend.exec(spec.handle, ("/bin/sh", "-c", "id -u; cat /own"), {}, 10)
        assert (beside.status, beside.output) == (0, b"0\n0\n")
        assert await backend.read_file(spec.handle, "/own", 10) == b"0\n"

    async def test_hard_ulimits_and_the_oom_score_are_set(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        self._needs(backend, "ulimits", "hard_ulimits", "oom_score_adj")
        script = "ulimit -Sn; ulimit -Hn; cat /proc/self/oom_score_adj"
        options = ContainerOptions(
            ulimits={"nofile": 77}, hard_ulimits={"nofile": 99}, oom_score_adj=900
        )
        spec = bench.spec("/bin/sh", "-c", script, options=options)
        await bench.run(backend, spec)
        assert output(spec).splitlines() == [b"77", b"99", b"900"]

    async def test_the_total_memory_limit_applies_below_a_containers_own(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        declared(isinstance(backend, LimitsTotalMemory), "limit_total_memory")
        assert isinstance(backend, LimitsTotalMemory)
        await backend.limit_total_memory(48)
        spec = bench.spec("/bin/sh", "-c", "a=x; while [ ${#a} -lt 60000000 ]; do a=$a$a; done")
        spec = replace(spec, limits=replace(spec.limits, memory_mb=1024))
        await bench.start(backend, spec)
        assert (await bench.in_time(backend.wait(spec.handle))).exit == Exit(137, oom_killed=True)
