"""Runs an additional process in a running container, for a health check or an interactive exec.

The Docker Engine cannot kill an exec process, so the backend does it as root on the same host. The
process is a session leader, which lets the backend find all of its descendants.
"""

import asyncio
import os
import tty
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from diegod.contracts.backend import BackendError, ExecResult
from diegod.contracts.exec import ExecOverrides, StandardStreams

from diegod_docker import processes
from diegod_docker.api_errors import DockerApiError, explain_error
from diegod_docker.engine import DockerEngine, DockerNoResponseError, DockerRawStream
from diegod_docker.frames import STDERR, Frames
from diegod_docker.streams import Stream, terminal_size

_OUTPUT_BYTES_MAX = 64 * 1024
_CHUNK_BYTES = 64 * 1024
_NO_OVERRIDES = ExecOverrides()
_START_TIMEOUT_S = 60.0
_POLL_S = 0.01
_OUTPUT_DRAIN_S = 2.0
_KILLED = 128 + 9


class DockerExec:
    """An exec instance in the Docker Engine."""

    def __init__(self, engine: DockerEngine, exec_id: str, connection: DockerRawStream) -> None:
        self._engine = engine
        self.exec_id = exec_id
        self.connection = connection

    async def state(self) -> Any:
        """Return the engine's state of the exec, or None if its container is gone."""
        return await self._engine.find(f"/exec/{self.exec_id}/json")

    async def status(self) -> int:
        """Wait for the exit status, which the engine learns shortly after the output ends."""
        while True:
            state = await self.state()
            if state is None:
                return _KILLED
            if state["ExitCode"] is not None:
                return int(state["ExitCode"])
            await asyncio.sleep(_POLL_S)

    async def resize(self, size: Mapping[str, str]) -> None:
        with suppress(DockerApiError):  # the process has exited
            await self._engine.post(f"/exec/{self.exec_id}/resize", size)

    async def wait_started(self) -> int:
        """Wait for the start and return the host pid. Raise the engine's error if it fails."""
        try:
            async with asyncio.timeout(_START_TIMEOUT_S):
                while (state := await self.state()) and not state["Pid"]:
                    if state["ExitCode"] is not None:
                        raise explain_error(await self._read_error())
                    await asyncio.sleep(_POLL_S)
        except TimeoutError:
            raise BackendError(
                f"Docker did not start the command within {_START_TIMEOUT_S:g} s"
            ) from None
        if not state:
            raise BackendError("the container has just exited")
        return int(state["Pid"])

    async def _read_error(self) -> str:
        return (await self.connection.read(_CHUNK_BYTES)).decode(errors="replace").strip()


async def execute(
    engine: DockerEngine,
    container: str,
    argv: Sequence[str],
    env: Mapping[str, str],
    *,
    takes_input: bool = False,
    is_terminal: bool = False,
    overrides: ExecOverrides = _NO_OVERRIDES,
) -> DockerExec:
    """Start an exec process with the main process's user and directory, or with `overrides`."""
    config = {
        "Cmd": list(argv),
        "Env": [f"{name}={value}" for name, value in env.items()],
        "AttachStdin": takes_input,
        "AttachStdout": True,
        "AttachStderr": True,
        "Tty": is_terminal,
        "User": overrides.user,
        "WorkingDir": overrides.working_dir,
    }
    created = await engine.post(f"/containers/{container}/exec", body=config)
    start_options = {"Detach": False, "Tty": is_terminal}
    connection = await engine.open_stream(f"/exec/{created['Id']}/start", start_options)
    return DockerExec(engine, created["Id"], connection)


async def run(
    engine: DockerEngine,
    container: str,
    argv: Sequence[str],
    env: Mapping[str, str],
    timeout_s: float,
) -> ExecResult:
    """Run a command, and return its exit status and the start of its output.

    After `timeout_s`, kill it and raise TimeoutError.
    """
    program = None
    try:
        async with asyncio.timeout(timeout_s):
            program = await execute(engine, container, argv, env)
            output = bytearray()
            reader = asyncio.create_task(_collect_output(program.connection, output))
            try:
                # Background processes may keep the output open after the command exits.
                while not (await asyncio.wait([reader], timeout=1.0))[0]:
                    state = await program.state()
                    if state is None or state["ExitCode"] is not None:
                        break
                return ExecResult(await program.status(), bytes(output[:_OUTPUT_BYTES_MAX]))
            finally:
                reader.cancel()
                program.connection.close()
    except TimeoutError:
        if program is not None:
            with suppress(BackendError):  # the process has just exited
                await processes.kill_session(await program.wait_started())
        raise


async def _collect_output(connection: DockerRawStream, output: bytearray) -> None:
    frames = Frames()
    while data := await connection.read(_CHUNK_BYTES):
        for _, chunk in frames.feed(data):
            if len(output) < _OUTPUT_BYTES_MAX:
                output += chunk


class DockerExecProcess:
    """Implements `diegod.contracts.exec.ExecProcess`. Created by `start_interactive`."""

    def __init__(
        self,
        program: DockerExec,
        pid: int,
        streams: StandardStreams,
        marker: Path,
        *,
        keep_background: bool = False,
        has_oom_kill: Callable[[], bool] = bool,
    ) -> None:
        """Start forwarding the streams.

        `marker` is a file that records the process, so that the next agent can find and kill it.
        """
        self.oom_killed = False
        self._has_oom_kill = has_oom_kill
        self._keep_background = keep_background
        self._program = program
        self._process = processes.find(pid)
        self._pid = pid
        self._is_terminal = streams.is_terminal
        self._marker = marker
        self._open = ExitStack()
        self._stdin = self._open.enter_context(Stream(streams.stdin, is_read=True))
        self._stdout = self._open.enter_context(Stream(streams.stdout, is_read=False))
        self._stderr = self._open.enter_context(Stream(streams.stderr, is_read=False))
        self._terminal = -1
        if streams.is_terminal:
            self._terminal = os.dup(streams.stdin)
            self._open.callback(os.close, self._terminal)
        self._exit_task = asyncio.create_task(self._wait_for_exit())

    async def wait(self) -> int:
        return await asyncio.shield(self._exit_task)

    async def signal(self, signal: str) -> None:
        number = processes.signal_number(signal)
        if self._process is not None and processes.find(self._pid) == self._process:
            with suppress(ProcessLookupError):
                os.killpg(self._pid, number)

    async def resized(self) -> None:
        is_wanted = self._is_terminal and not self._exit_task.done()
        if is_wanted and (size := terminal_size(self._terminal)):
            await self._program.resize(size)

    async def kill(self) -> None:
        if self._keep_background and self._exit_task.done():
            return
        await processes.kill_session(self._pid)
        _, pending = await asyncio.wait([self._exit_task], timeout=_OUTPUT_DRAIN_S)
        if pending:  # blocked on output that the client does not read
            self._exit_task.cancel()
            await asyncio.wait([self._exit_task])

    async def _wait_for_exit(self) -> int:
        output_task = asyncio.create_task(self._forward_output())
        input_task = asyncio.create_task(self._forward_input())
        try:
            if self._process is not None:
                await self._process.wait_exited()
            self.oom_killed = self._has_oom_kill()
            if not self._keep_background:  # otherwise Docker closes their output after 2 s
                await processes.kill_session(self._pid)
            await output_task
            return await self._program.status()
        except asyncio.CancelledError:
            return _KILLED
        finally:
            for task in (output_task, input_task):
                task.cancel()
            await asyncio.wait([output_task, input_task])
            self._program.connection.close()
            self._open.close()
            self._marker.unlink(missing_ok=True)

    async def _forward_input(self) -> None:
        with suppress(OSError):  # the process has exited, or closed its input
            while data := await self._stdin.read():
                await self._program.connection.write(data)
            self._program.connection.end_input()

    async def _forward_output(self) -> None:
        frames = Frames(is_terminal=self._is_terminal)
        while data := await self._program.connection.read(_CHUNK_BYTES):
            for stream, chunk in frames.feed(data):
                await (self._stderr if stream == STDERR else self._stdout).write(chunk)


async def start_interactive(
    engine: DockerEngine,
    container: str,
    argv: Sequence[str],
    env: Mapping[str, str],
    streams: StandardStreams,
    markers_dir: Path,
    *,
    overrides: ExecOverrides = _NO_OVERRIDES,
) -> DockerExecProcess:
    """Start an interactive exec process.

    The process is recorded in `markers_dir`, so that the next agent can kill it if this agent dies.
    """
    is_terminal = streams.is_terminal
    found = await engine.find(f"/containers/{container}/json")
    has_oom_kill = processes.watch_oom_kills(found["State"]["Pid"] if found else 0)
    program = await execute(
        engine, container, argv, env, takes_input=True, is_terminal=is_terminal, overrides=overrides
    )
    markers_dir.mkdir(exist_ok=True)
    marker = markers_dir / program.exec_id
    marker.touch()
    try:
        pid = await program.wait_started()
    except BaseException:
        program.connection.close()
        marker.unlink()
        raise
    if is_terminal:  # the process has its own terminal in the container, so only relay bytes
        tty.setraw(streams.stdin)
    process = DockerExecProcess(
        program,
        pid,
        streams,
        marker,
        keep_background=overrides.keep_background,
        has_oom_kill=has_oom_kill,
    )
    await process.resized()
    return process


async def kill_strays(engine: DockerEngine, markers_dir: Path) -> None:
    """Kill the exec processes that a previous agent recorded in `markers_dir`."""
    if not markers_dir.is_dir():
        return
    for marker in markers_dir.iterdir():
        with suppress(DockerNoResponseError):
            state = await engine.find(f"/exec/{marker.name}/json")
            if state and state["Running"] and state["Pid"]:
                await processes.kill_session(state["Pid"])
            marker.unlink(missing_ok=True)
