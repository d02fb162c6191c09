"""Runs an additional process in a running container, for a health check or an interactive exec.

The Docker Engine cannot kill an exec process, so the backend does it as root on the same host. The
process is a session leader, which lets the backend find all of its descendants.
"""

import asyncio
import os
import tty
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from diegod.contracts.backend import BackendError, ExecResult
from diegod.contracts.exec import ExecOverrides, StandardStreams

from diegod_docker import processes
from diegod_docker.engine import Conversation, DockerEngine, NoAnswer
from diegod_docker.frames import STDERR, Frames
from diegod_docker.refusals import Refusal, explained
from diegod_docker.streams import Stream, terminal_size

_OUTPUT_BYTES_MAX = 64 * 1024
_PIECE_BYTES = 64 * 1024
_NO_OVERRIDES = ExecOverrides()
_BEGINS_S = 60.0
_POLL_S = 0.01
_LAST_WORDS_S = 2.0
_KILLED = 128 + 9


class DockerExec:
    """One program, as the engine knows it."""

    def __init__(self, engine: DockerEngine, identity: str, said: Conversation) -> None:
        self._engine = engine
        self.identity = identity
        self.said = said

    async def state(self) -> Any:
        """None: its container is gone."""
        return await self._engine.find(f"/exec/{self.identity}/json")

    async def status(self) -> int:
        """How it has ended, which the engine learns a moment after its last word."""
        while True:
            state = await self.state()
            if state is None:
                return _KILLED
            if state["ExitCode"] is not None:
                return int(state["ExitCode"])
            await asyncio.sleep(_POLL_S)

    async def resize(self, size: Mapping[str, str]) -> None:
        with suppress(Refusal):  # it has ended
            await self._engine.post(f"/exec/{self.identity}/resize", size)

    async def begun(self) -> int:
        """Its pid on this host. Raises the engine's reason where nothing was run."""
        try:
            async with asyncio.timeout(_BEGINS_S):
                while (state := await self.state()) and not state["Pid"]:
                    if state["ExitCode"] is not None:
                        raise explained(await self._last_words())
                    await asyncio.sleep(_POLL_S)
        except TimeoutError:
            raise BackendError(f"Docker did not start the command within {_BEGINS_S:g} s") from None
        if not state:
            raise BackendError("the container has just exited")
        return int(state["Pid"])

    async def _last_words(self) -> str:
        return (await self.said.read(_PIECE_BYTES)).decode(errors="replace").strip()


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
    """Start a process like the container's main process, except for `overrides`."""
    described = {
        "Cmd": list(argv),
        "Env": [f"{name}={value}" for name, value in env.items()],
        "AttachStdin": takes_input,
        "AttachStdout": True,
        "AttachStderr": True,
        "Tty": is_terminal,
        "User": overrides.user,
        "WorkingDir": overrides.working_dir,
    }
    made = await engine.post(f"/containers/{container}/exec", body=described)
    begin = {"Detach": False, "Tty": is_terminal}
    said = await engine.converse(f"/exec/{made['Id']}/start", begin)
    return DockerExec(engine, made["Id"], said)


async def run(
    engine: DockerEngine,
    container: str,
    argv: Sequence[str],
    env: Mapping[str, str],
    timeout_s: float,
) -> ExecResult:
    """To its end, with the beginning of what it has said. TimeoutError once it was killed."""
    program = None
    try:
        async with asyncio.timeout(timeout_s):
            program = await execute(engine, container, argv, env)
            output = bytearray()
            hearing = asyncio.create_task(_hear(program.said, output))
            try:
                # What it has left running may hold its output open.
                while not (await asyncio.wait([hearing], timeout=1.0))[0]:
                    state = await program.state()
                    if state is None or state["ExitCode"] is not None:
                        break
                return ExecResult(await program.status(), bytes(output[:_OUTPUT_BYTES_MAX]))
            finally:
                hearing.cancel()
                program.said.close()
    except TimeoutError:
        if program is not None:
            with suppress(BackendError):  # it has just ended
                await processes.end_session(await program.begun())
        raise


async def _hear(said: Conversation, output: bytearray) -> None:
    frames = Frames()
    while data := await said.read(_PIECE_BYTES):
        for _, piece in frames.feed(data):
            if len(output) < _OUTPUT_BYTES_MAX:
                output += piece


class ProgramInContainer:
    """Implements `diegod.contracts.exec.ExecProcess`. Made by `begin_beside`."""

    def __init__(self, program: DockerExec, pid: int, streams: StandardStreams, mark: Path) -> None:
        """`mark`: a file that names it, for the agent after us."""
        self._program = program
        self._process = processes.find(pid)
        self._pid = pid
        self._is_terminal = streams.is_terminal
        self._mark = mark
        self._open = ExitStack()
        self._stdin = self._open.enter_context(Stream(streams.stdin, is_read=True))
        self._stdout = self._open.enter_context(Stream(streams.stdout, is_read=False))
        self._stderr = self._open.enter_context(Stream(streams.stderr, is_read=False))
        self._terminal = -1
        if streams.is_terminal:
            self._terminal = os.dup(streams.stdin)
            self._open.callback(os.close, self._terminal)
        self._over = asyncio.create_task(self._until_over())

    async def wait(self) -> int:
        return await asyncio.shield(self._over)

    async def signal(self, signal: str) -> None:
        number = processes.signal_number(signal)
        if self._process is not None and processes.find(self._pid) == self._process:
            with suppress(ProcessLookupError):
                os.killpg(self._pid, number)

    async def resized(self) -> None:
        is_wanted = self._is_terminal and not self._over.done()
        if is_wanted and (size := terminal_size(self._terminal)):
            await self._program.resize(size)

    async def kill(self) -> None:
        await processes.end_session(self._pid)
        _, going_on = await asyncio.wait([self._over], timeout=_LAST_WORDS_S)
        if going_on:  # there is output that nobody reads
            self._over.cancel()
            await asyncio.wait([self._over])

    async def _until_over(self) -> int:
        taking = asyncio.create_task(self._take())
        giving = asyncio.create_task(self._give())
        try:
            if self._process is not None:
                await self._process.gone()
            await processes.end_session(self._pid)
            await taking
            return await self._program.status()
        except asyncio.CancelledError:
            return _KILLED
        finally:
            for task in (taking, giving):
                task.cancel()
            await asyncio.wait([taking, giving])
            self._program.said.close()
            self._open.close()
            self._mark.unlink(missing_ok=True)

    async def _give(self) -> None:
        with suppress(OSError):  # it has ended, or closed its input
            while data := await self._stdin.read():
                await self._program.said.write(data)
            self._program.said.end_input()

    async def _take(self) -> None:
        frames = Frames(is_terminal=self._is_terminal)
        while data := await self._program.said.read(_PIECE_BYTES):
            for stream, piece in frames.feed(data):
                await (self._stderr if stream == STDERR else self._stdout).write(piece)


async def begin_beside(
    engine: DockerEngine,
    container: str,
    argv: Sequence[str],
    env: Mapping[str, str],
    streams: StandardStreams,
    marks: Path,
    *,
    overrides: ExecOverrides = _NO_OVERRIDES,
) -> ProgramInContainer:
    """`marks`: a folder in which the programs are named that an agent's death leaves behind."""
    is_terminal = streams.is_terminal
    program = await execute(
        engine, container, argv, env, takes_input=True, is_terminal=is_terminal, overrides=overrides
    )
    marks.mkdir(exist_ok=True)
    mark = marks / program.identity
    mark.touch()
    try:
        pid = await program.begun()
    except BaseException:
        program.said.close()
        mark.unlink()
        raise
    if is_terminal:  # the program has one of the container; we stand in between
        tty.setraw(streams.stdin)
    begun = ProgramInContainer(program, pid, streams, mark)
    await begun.resized()
    return begun


async def end_strays(engine: DockerEngine, marks: Path) -> None:
    """Of an agent that has died: end what it was running beside a container's program."""
    if not marks.is_dir():
        return
    for mark in marks.iterdir():
        with suppress(NoAnswer):
            state = await engine.find(f"/exec/{mark.name}/json")
            if state and state["Running"] and state["Pid"]:
                await processes.end_session(state["Pid"])
            mark.unlink(missing_ok=True)
