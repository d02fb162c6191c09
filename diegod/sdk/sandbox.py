"""A sandbox: a task that idles, so that a program can run commands and copy files in it."""

import asyncio
import errno
import io
import os
import shutil
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import IO

from diegod.client import RemoteProgram
from diegod.deploy.copying import TransferError, copy_in, copy_out
from diegod.deploy.forwarding.relay import PortForwarder
from diegod.deploy.forwarding.target import ForwardTarget
from diegod.deploy.lookup.workloads import or_none
from diegod.deploy.waiting.task_follower import cancel_all
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.network.workload_names import name_of
from diegod.models.timestamps import seconds
from diegod.sdk import errors
from diegod.sdk.connection import ProgramCaller
from diegod.sdk.definitions import Command, Duration, milliseconds, words_of
from diegod.sdk.forwards import AsyncForward
from diegod.sdk.opening import opening
from diegod.sdk.paths import SandboxPath, path_text
from diegod.sdk.results import CommandResult, OutputCollector
from diegod.sdk.tasks import CAUSE, cancel_task
from diegod.v1.record_pb2 import Task
from diegod.world import file_trees

#: `read` returns a file in one piece. `download` has no limit.
READ_BYTES_MAX = 256 << 20
_INPUT_BYTES = 128 << 10
_COULD_NOT_RUN, _KILLED = 125, 137
#: The record of a container that has just stopped follows within this time.
_REPORT_S = 2.0
_LISTEN_S, _LISTEN_POLL_S = 10.0, 0.1
_BROKEN = (Reason.UNKNOWN_OUTCOME, Reason.UNAVAILABLE, Reason.NOT_LEADER, Reason.RESOURCE_NOT_FOUND)


class AsyncSandbox:
    """A running container. Each method raises `TimedOutError` once its time is up."""

    def __init__(self, caller: ProgramCaller, task: Task) -> None:
        self._caller = caller
        self._client = caller.connected
        self._task = task
        self._guid = task.task_guid
        self._forwards: list[AsyncForward] = []

    @property
    def name(self) -> str:
        """The name of its task, as in `diegod exec task:NAME sh`."""
        return name_of(self._task)

    async def exec(
        self,
        command: Command,
        *,
        stdin: bytes | str | IO[bytes] = b"",
        env: Mapping[str, str] | None = None,
        workdir: SandboxPath = "",
        user: str = "",
        timeout: Duration | None = None,
        check: bool = False,
        keep_background: bool = False,
        stdout: IO[bytes] | None = None,
        stderr: IO[bytes] | None = None,
    ) -> CommandResult:
        """Run a command, and wait for it.

        Its background processes are killed when it exits, unless `keep_background` is set.
        A stream that has a file in `stdout` or `stderr` is written there as it arrives.
        """
        program = self._client.exec(
            self._task,
            words_of(command),
            environment=env,
            user=user,
            working_dir=path_text(workdir),
            keep_background=keep_background,
        )
        result = await self._finish(program, OutputCollector(stdout, stderr), timeout, stdin)
        return errors.checked(result) if check else result

    async def start(
        self,
        command: Command,
        *,
        env: Mapping[str, str] | None = None,
        workdir: SandboxPath = "",
        user: str = "",
        keep_background: bool = False,
    ) -> "AsyncProcess":
        """Start a command that outlives this call. Raises CommandFailedError if it cannot start."""
        program = self._client.exec(
            self._task,
            words_of(command),
            environment=env,
            user=user,
            working_dir=path_text(workdir),
            detach=True,
            keep_background=keep_background,
        )
        errors.checked(await self._finish(program, OutputCollector()))
        return AsyncProcess(self, program.id)

    async def write(
        self, path: SandboxPath, content: bytes | str, *, mode: int | None = None, user: str = ""
    ) -> None:
        """Create or replace a file atomically, and create its directories. Raises OSError.

        It follows links, and an existing file retains its owner and mode. A new one has mode 644.
        """
        path, data = path_text(path), content.encode() if isinstance(content, str) else content
        target = self._client.write_file(self._task, path or ".", len(data), mode=mode, user=user)

        def send(out: IO[bytes]) -> file_trees.Tally:
            shutil.copyfileobj(io.BytesIO(data), out, _INPUT_BYTES)
            return file_trees.Tally()

        async with self._transferring(path):
            await copy_in(self._caller, target, send)

    async def read(self, path: SandboxPath, *, user: str = "") -> bytes:
        """Return a file's content. Raises an OSError, such as FileNotFoundError."""
        path, content, messages = path_text(path), bytearray(), b""
        program = self._client.read_file(self._task, path, user=user)
        async with self._transferring(path), program:
            async for reply in program:
                content += reply.output
                messages += reply.errors
                if len(content) > READ_BYTES_MAX:
                    why = f"File is larger than {READ_BYTES_MAX >> 20} MiB: use download()"
                    raise OSError(errno.EFBIG, why, path)
            if program.end is not None and program.end.exit_status:
                raise TransferError(program.end, messages)
        return bytes(content)

    async def upload(self, source: str | os.PathLike[str], path: SandboxPath) -> None:
        """Copy a local file or directory into the sandbox, as `cp -r` does. Raises OSError."""
        os.stat(source)
        path = path_text(path)
        pack = partial(file_trees.pack, os.fspath(source))
        async with self._transferring(path):
            await copy_in(self._caller, self._client.write_files(self._task, path), pack)

    async def download(self, path: SandboxPath, target: str | os.PathLike[str]) -> None:
        """Copy a file or directory out of the sandbox, as `cp -r` does. Raises OSError."""
        path = path_text(path)
        unpack = partial(file_trees.unpack, target=os.fspath(target))
        async with self._transferring(path):
            await copy_out(self._caller, self._client.read_files(self._task, path), unpack)

    @opening
    async def forward(self, port: int, *, local_port: int = 0) -> AsyncForward:
        """Forward a local port, by default a free one, to a TCP port of the sandbox.

        It waits up to 10 s for a server that is starting, and otherwise warns.
        """
        target = ForwardTarget(self._client, self.name, self._task, None)
        forwarder = PortForwarder(self._caller, self._client, target, self._caller.warn)
        clock = self._caller.clock
        deadline = clock.monotonic() + _LISTEN_S
        try:
            while problem := await forwarder.check(port):
                if clock.monotonic() > deadline:
                    self._caller.warn(f"sandbox {self.name}: {problem}")
                    break
                await asyncio.sleep(_LISTEN_POLL_S)
        except DomainError:
            await self._require_running(OutputCollector())
            raise
        self._forwards.append(AsyncForward(self._caller, forwarder, port, local_port))
        return self._forwards[-1]

    async def close(self) -> None:
        """Stop the sandbox, and delete its files and its record."""
        while self._forwards:
            await self._forwards.pop().close()
        await cancel_task(self._client, self._guid)
        await or_none(self._client.tasks.delete(self._guid, CAUSE))

    async def _finish(
        self,
        program: RemoteProgram,
        output: OutputCollector,
        timeout: Duration | None = None,
        stdin: bytes | str | IO[bytes] = b"",
        signal: str = "",
    ) -> CommandResult:
        limit = asyncio.timeout(
            None if timeout is None else milliseconds("timeout", timeout) / 1000
        )
        async with self._explaining(output), program:
            feeding = asyncio.create_task(
                program.signal(signal) if signal else feed_input(program, stdin)
            )
            try:
                async with limit:
                    async for reply in program:
                        output.is_truncated |= reply.has_gap
                        output.add(reply.errors or reply.output, is_error=bool(reply.errors))
            except TimeoutError:
                if not limit.expired():
                    raise
                why = f"a command in sandbox {self.name} has not finished within {timeout}"
                unit = " s" if isinstance(timeout, int | float) else ""
                raise errors.TimedOutError(why + unit, output.result(-1, self.name)) from None
            finally:
                if feeding.done():
                    feeding.result()  # its input could not be read
                await cancel_all(feeding)
        assert program.end is not None
        status, failure = program.end.exit_status, program.end.failure
        if program.end.out_of_memory:
            output.is_out_of_memory, failure = True, errors.memory_advice(self._task)
        if status == _KILLED or (failure and status == _COULD_NOT_RUN):
            await self._require_running(output)
        if failure:
            output.add(f"{failure}\n".encode(), is_error=True)
        return output.result(status, self.name)

    @asynccontextmanager
    async def _transferring(self, path: str) -> AsyncIterator[None]:
        try:
            async with self._explaining(OutputCollector()):
                yield
        except TransferError as error:
            if number := getattr(errno, error.end.error_code, 0):
                raise OSError(number, os.strerror(number), path) from None
            await self._require_running(OutputCollector())
            raise

    @asynccontextmanager
    async def _explaining(self, output: OutputCollector) -> AsyncIterator[None]:
        """Convert a broken session into the exception for its cause."""
        try:
            yield
        except DomainError as error:
            if isinstance(error, DeployError) or error.reason not in (
                *_BROKEN,
                Reason.CELL_MISSING,
            ):
                raise
            output.is_truncated = True
            result = output.result(-1, self.name)
            await self._require_running(output)
            if error.reason is Reason.CELL_MISSING:
                raise errors.CellLostError(error.message, result) from error
            why = f"lost the connection to a command in sandbox {self.name}: {error.message}"
            raise errors.UnknownOutcomeError(why, result) from error

    async def _require_running(self, output: OutputCollector) -> None:
        """If the sandbox has stopped, raise the exception for the cause."""
        result = output.result(-1, self.name)
        try:
            async with asyncio.timeout(_REPORT_S):
                task = await self._client.tasks.wait(self._guid)
        except TimeoutError:
            return
        except DomainError as error:
            if error.reason is not Reason.RESOURCE_NOT_FOUND:
                return
            ends_at = seconds(self._task.started_at) + self._task.execution_timeout_ms / 1000
            if self._caller.clock.wall() >= ends_at:
                raise errors.TimedOutError(
                    f"the time of sandbox {self.name} is up", result
                ) from None
            raise errors.StoppedError(f"sandbox {self.name} has been removed", result) from None
        raise errors.error_of(task, result)


@dataclass(frozen=True)
class AsyncProcess:
    """A command that was started in the background. Its cell retains the last 64 KiB of output."""

    sandbox: AsyncSandbox
    id: str

    async def wait(
        self,
        timeout: Duration | None = None,
        *,
        stdout: IO[bytes] | None = None,
        stderr: IO[bytes] | None = None,
    ) -> CommandResult:
        """Wait until the command exits.

        A TimedOutError has the output so far, and leaves the command running.
        """
        return await self.sandbox._finish(self._follow(), OutputCollector(stdout, stderr), timeout)

    async def stop(self, signal: str = "TERM", timeout: Duration = 10) -> CommandResult:
        """Send a signal, and wait until it exits. After `timeout`, it is killed."""
        with suppress(errors.TimedOutError):
            return await self.sandbox._finish(
                self._follow(), OutputCollector(), timeout, signal=signal
            )
        return await self.sandbox._finish(self._follow(), OutputCollector(), signal="KILL")

    def _follow(self) -> RemoteProgram:
        return self.sandbox._client.follow_detached(self.sandbox._task, self.id)


async def feed_input(program: RemoteProgram, stdin: bytes | str | IO[bytes]) -> None:
    try:
        if isinstance(stdin, bytes | str):
            await program.write_input(stdin.encode() if isinstance(stdin, str) else stdin)
        else:
            while data := await asyncio.to_thread(stdin.read, _INPUT_BYTES):
                await program.write_input(data)
    except Exception:
        await program.kill()  # it must not treat truncated input as complete
        raise
    await program.end_input()
