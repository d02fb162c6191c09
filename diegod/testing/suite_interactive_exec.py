"""Backend suite: interactive exec, for backends that implement `SupportsInteractiveExec`.

class TestAcme(BackendSuite, InteractiveExecSuite): …
"""

import asyncio
import os
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager

import pytest

from diegod.contracts.backend import BackendError, ContainerBackend, Limits, ProgramNotFound
from diegod.contracts.exec import (
    ExecOverrides,
    ExecProcess,
    StandardStreams,
    SupportsExecOverrides,
    SupportsInteractiveExec,
)
from diegod.testing.backend_bench import WITNESS, Bench
from diegod.testing.capability_skips import declared
from diegod.testing.suite_fixtures import SuiteFixtures

_KILLED = 128 + 9


@contextmanager
def _pipes() -> Iterator[tuple[StandardStreams, int, int]]:
    """Yield a process's streams, the write end of its stdin, and the read end of its output."""
    theirs, stdin = os.pipe()
    output, stdout = os.pipe()
    streams = StandardStreams(theirs, stdout, stdout)
    descriptors = {theirs, stdin, output, stdout}
    try:
        yield streams, stdin, output
    finally:
        for each in descriptors:
            os.close(each)


def _read_available(descriptor: int) -> bytes:
    """Return the output that is available now, without blocking."""
    os.set_blocking(descriptor, False)
    try:
        return os.read(descriptor, 65536)
    except BlockingIOError:
        return b""


async def _read_until(descriptor: int, end: bytes) -> bytes:
    said = b""
    while not said.endswith(end):
        said += _read_available(descriptor)
        await asyncio.sleep(0.01)
    return said


def _require_exec(backend: ContainerBackend) -> SupportsInteractiveExec:
    """Return the backend's exec interface, or skip the test if it has none."""
    declared(isinstance(backend, SupportsInteractiveExec), "start_exec")
    assert isinstance(backend, SupportsInteractiveExec)
    return backend


class InteractiveExecSuite(SuiteFixtures):
    """Tests of `start_exec`."""

    @asynccontextmanager
    async def _exec_process(
        self, bench: Bench, backend: ContainerBackend, argv: Sequence[str], streams: StandardStreams
    ) -> AsyncIterator[ExecProcess]:
        executor = _require_exec(backend)
        spec = bench.spec(*WITNESS, env={"MINE": "container"})
        await bench.start(backend, spec)
        program = await executor.start_exec(spec.handle, argv, {"EXTRA": "call"}, streams)
        try:
            yield program
        finally:
            await bench.in_time(program.kill())

    async def test_it_is_talked_to_and_says_how_it_ended(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """The process gets its environment and input, and returns its output and exit status."""
        script = 'read line; echo "$MINE $EXTRA $line"; exit 3'
        with _pipes() as (streams, stdin, output):
            async with self._exec_process(bench, backend, ("sh", "-c", script), streams) as program:
                os.write(stdin, b"hello\n")
                said = await bench.in_time(_read_until(output, b"\n"))
                assert said == b"container call hello\n"
                assert await bench.in_time(program.wait()) == 3
                assert await program.wait() == 3

    async def test_it_can_have_a_terminal(self, bench: Bench, backend: ContainerBackend) -> None:
        ours, theirs = os.openpty()
        streams = StandardStreams(theirs, theirs, theirs, is_terminal=True)
        script = "test -t 0 && test -t 1 && test -t 2 && echo all three; sleep 1"
        try:
            async with self._exec_process(bench, backend, ("sh", "-c", script), streams) as program:
                said = await bench.in_time(_read_until(ours, b"\n"))
                assert said == b"all three\r\n"
                assert await bench.in_time(program.wait()) == 0
        finally:
            os.close(ours)
            os.close(theirs)

    async def test_signals_reach_it(self, bench: Bench, backend: ContainerBackend) -> None:
        script = "trap 'exit 9' TERM; echo ready; while :; do sleep 0.1; done"
        with _pipes() as (streams, _, output):
            async with self._exec_process(bench, backend, ("sh", "-c", script), streams) as program:
                await bench.in_time(_read_until(output, b"ready\n"))
                await program.signal("TERM")
                assert await bench.in_time(program.wait()) == 9
                await program.signal("TERM")

    async def test_killed_with_all_that_it_has_started(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """`kill` stops the process and its descendants."""
        script = "trap '' TERM; (while :; do echo b; sleep 0.1; done) & echo a; wait"
        with _pipes() as (streams, _, output):
            async with self._exec_process(bench, backend, ("sh", "-c", script), streams) as program:
                await bench.in_time(_read_until(output, b"b\n"))
                await bench.in_time(program.kill())
                assert await program.wait() == _KILLED
                _read_available(output)
                await asyncio.sleep(0.3)
                assert _read_available(output) == b""
                await program.kill()

    async def test_what_it_leaves_running_ends_with_it(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """A background process does not keep the exec open after its parent exits."""
        with _pipes() as (streams, _, output):
            argv = ("sh", "-c", "sleep 1000 & echo said; exit 4")
            async with self._exec_process(bench, backend, argv, streams) as program:
                assert await bench.in_time(program.wait()) == 4
                assert await bench.in_time(_read_until(output, b"\n")) == b"said\n"

    @pytest.mark.parametrize("last", ["exit 0", "sleep 600"])
    async def test_an_orphaned_background_process_is_stopped_too(
        self, bench: Bench, backend: ContainerBackend, last: str
    ) -> None:
        """A descendant whose parent has exited stops when the process exits or is killed."""
        script = f"( (while :; do echo on; sleep 0.05; done) & ); read line; {last}"
        with _pipes() as (streams, stdin, output):
            async with self._exec_process(bench, backend, ("sh", "-c", script), streams) as program:
                await bench.in_time(_read_until(output, b"on\n"))
                os.write(stdin, b"\n")
                await bench.in_time(program.wait() if last == "exit 0" else program.kill())
                await asyncio.sleep(0.2)  # for output that a backend is still relaying
                _read_available(output)
                await asyncio.sleep(0.3)
                assert _read_available(output) == b"", "a background process is still running"

    async def test_it_does_not_outlive_the_agent(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """The process is stopped at the latest when the next agent opens the backend."""
        script = "trap '' TERM HUP; while :; do echo on; sleep 0.05; done"
        with _pipes() as (streams, _, _):
            async with self._exec_process(bench, backend, ("sh", "-c", script), streams) as program:
                await bench.agent()
                await bench.in_time(program.wait())

    async def test_refused_with_its_reason(self, bench: Bench, backend: ContainerBackend) -> None:
        """A missing command raises ProgramNotFound, and a missing container BackendError."""
        executor = _require_exec(backend)
        spec = bench.spec(*WITNESS)
        await bench.start(backend, spec)
        with _pipes() as (streams, _, _):
            with pytest.raises(ProgramNotFound):
                await executor.start_exec(spec.handle, ("/bin/no-such-program",), {}, streams)
            with pytest.raises(BackendError):
                await executor.start_exec("t-never-was-1", ("/bin/sh",), {}, streams)


class ExecOverridesSuite(SuiteFixtures):
    """Tests of `start_exec_as`."""

    async def test_a_command_runs_as_another_user_in_another_directory(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        declared(isinstance(backend, SupportsExecOverrides), "start_exec_as")
        assert isinstance(backend, SupportsExecOverrides)
        spec = bench.spec(*WITNESS)
        await bench.start(backend, spec)
        argv = ("sh", "-c", "echo $(id -u):$(id -g) $(pwd)")
        with _pipes() as (streams, _, output):
            overrides = ExecOverrides("1234:1235", "/bin")
            program = await backend.start_exec_as(spec.handle, argv, {}, streams, overrides)
            assert await bench.in_time(_read_until(output, b"\n")) == b"1234:1235 /bin\n"
            assert await bench.in_time(program.wait()) == 0
            for wrong in (ExecOverrides(user="no-such-user"), ExecOverrides(working_dir="/none")):
                with pytest.raises(BackendError):
                    await backend.start_exec_as(spec.handle, argv, {}, streams, wrong)

    async def test_background_processes_can_outlive_their_command(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        declared(getattr(backend, "keeps_background", False), "keeps_background")
        assert isinstance(backend, SupportsExecOverrides)
        spec, keep = bench.spec(*WITNESS), ExecOverrides(keep_background=True)
        await bench.start(backend, spec)
        for last, survives in (("exit 3", True), ("wait", False)):
            with _pipes() as (streams, _, output):
                argv = ("sh", "-c", f"sleep 600 & echo $!; {last}")
                program = await backend.start_exec_as(spec.handle, argv, {}, streams, keep)
                pid = int(await bench.in_time(_read_until(output, b"\n")))
                if survives:
                    assert await bench.in_time(program.wait()) == 3
                await bench.in_time(program.kill())
            found = await backend.exec(spec.handle, ("cat", f"/proc/{pid}/cmdline"), {}, 30)
            assert found.output.startswith(b"sleep") is survives

    async def test_a_background_process_does_not_hold_the_output_open(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """With `keep_background`, the output ends with the command, and later writes succeed."""
        declared(getattr(backend, "keeps_background", False), "keeps_background")
        assert isinstance(backend, SupportsExecOverrides)
        spec, keep = bench.spec(*WITNESS), ExecOverrides(keep_background=True)
        await bench.start(backend, spec)
        argv = ("sh", "-c", "(sleep 1; echo late && exec sleep 600) & echo $!")
        output, stdout = os.pipe()
        with open(output, "rb") as reading:  # noqa: ASYNC230 (no disk)
            with open(stdout, "wb"), open(os.devnull, "rb") as stdin:  # noqa: ASYNC230 (no disk)
                streams = StandardStreams(stdin.fileno(), stdout, stdout)
                program = await backend.start_exec_as(spec.handle, argv, {}, streams, keep)
                await bench.in_time(program.wait())
            os.set_blocking(output, False)
            pid = int((reading.read() or b"").split()[0])
            await bench.until(lambda: reading.read() == b"", "the output ends")
        script = f"until grep -q ^sleep /proc/{pid}/cmdline; do sleep 0.1; done"
        await backend.exec(spec.handle, ("sh", "-c", script), {}, self.patience_s)

    async def test_a_command_reports_a_kill_at_the_memory_limit(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        declared(isinstance(backend, SupportsInteractiveExec), "start_exec")
        declared(backend.capabilities.limits, "resource limits")
        assert isinstance(backend, SupportsInteractiveExec)
        memory_mb = 32 + backend.capabilities.memory_overhead_mb
        limits = Limits(memory_mb=memory_mb, cpu_weight=50, max_pids=64, disk_mb=64)
        spec = bench.spec(*WITNESS, limits=limits)
        await bench.start(backend, spec)
        for line, expected in (
            ("kill -9 $$", False),
            ("tail /dev/zero", True),
            ("exit 137", False),
        ):
            with _pipes() as (streams, _, _):
                program = await backend.start_exec(spec.handle, ("sh", "-c", line), {}, streams)
                status = await bench.in_time(program.wait())
                declared(hasattr(program, "oom_killed"), "oom_killed")
                assert (status, getattr(program, "oom_killed", None)) == (137, expected)
