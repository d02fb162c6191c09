"""Runs conmon, the small monitor process of each container, which outlives the agent.

conmon creates the container with the OCI runtime, acts as its parent, writes its output in the CRI
log format, and saves its exit status to a file. All of its files are in the container's bundle,
where the next agent finds them.
"""

import asyncio
import json
import os
import stat
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from diegod.contracts.backend import BackendError, ContainerSpec
from diegod.oci import processes, small_files
from diegod.oci.procfs import Process, find, readable
from diegod.oci.runtime import OciRuntime, last_error

_CREATE_TIMEOUT_S = 60.0
_EXIT_PAUSE_S = 0.005
_REOPEN_TIMEOUT_S = 10.0
_REOPEN_PAUSE_S = 0.01
#: A message for conmon's control FIFO: its type, and two numbers that only a resize uses.
_REOPEN_LOG = b"2 0 0\n"


@dataclass(frozen=True)
class Files:
    """The files that conmon reads and writes in a bundle."""

    bundle: Path

    @cached_property
    def exits(self) -> Path:
        return self.bundle / "exit"

    @cached_property
    def pid(self) -> Path:
        return self.bundle / "conmon.pid"

    @cached_property
    def container_pid(self) -> Path:
        return self.bundle / "pid"

    @property
    def control(self) -> Path:
        """The FIFO from which conmon reads control messages."""
        return self.bundle / "ctl"

    @cached_property
    def conmon_log(self) -> Path:
        return self.bundle / "conmon.log"

    @property
    def runtime_log(self) -> Path:
        return self.bundle / "runc.log"

    @property
    def was_started(self) -> bool:
        """Whether conmon was ever started for this bundle."""
        return self.conmon_log.exists()

    def remove_results(self, handle: str) -> None:
        """Remove what an interrupted attempt to create the container wrote.

        runc writes the pid to a hidden file and then renames it. It fails if that file exists.
        """
        unfinished_pid = self.container_pid.with_name(f".{self.container_pid.name}")
        results = (
            self.exits / handle,
            self.pid,
            self.container_pid,
            unfinished_pid,
            self.runtime_log,
        )
        for path in results:
            path.unlink(missing_ok=True)

    def exit_status(self, handle: str) -> int | None:
        """Return the exit status, or None. conmon writes the file atomically."""
        try:
            return int((self.exits / handle).read_text())
        except (FileNotFoundError, ValueError):
            return None

    def conmon(self) -> Process | None:
        try:
            return find(int(small_files.read(self.pid)))
        except (FileNotFoundError, ValueError):
            return None


@dataclass(frozen=True)
class Conmon:
    path: str
    runtime: OciRuntime
    sockets: Path  # must exist, or conmon exits without a message

    async def create(
        self, spec: ContainerSpec, files: Files, log: Path, socket: str, streams: Sequence[str] = ()
    ) -> Process:
        """Create the container, and return its first process, which waits for its start.

        `log` receives the container's output, `socket` is a short name for its attach socket, and
        `streams` are conmon's options for its input.
        """
        try:
            files.exits.mkdir()
        except FileExistsError:
            files.remove_results(spec.handle)
        conmon_log = os.open(
            files.conmon_log, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600
        )
        sync_reader, sync_writer = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        try:
            argv = [*self._argv(spec, files, log, socket), *streams]
            child = self._spawn(argv, files, conmon_log, sync_writer)
        except BackendError:
            os.close(sync_reader)
            raise
        finally:
            os.close(sync_writer)
            os.close(conmon_log)
        try:
            return await self._wait_until_created(files, sync_reader, spec.argv[0])
        finally:
            os.close(sync_reader)
            await processes.wait_for_exit(child)  # conmon has daemonized by now

    def _spawn(
        self, argv: Sequence[str], files: Files, conmon_log: int, sync_pipe: int
    ) -> "subprocess.Popen[bytes]":
        """Start conmon in the bundle, because it creates an `oom` file in its working directory."""
        environment = {
            **processes.TOOL_ENVIRONMENT,
            **self.runtime.create_environment,
            "_OCI_SYNCPIPE": str(sync_pipe),
        }
        return processes.spawn(
            argv,
            output=conmon_log,
            environment=environment,
            directory=files.bundle,
            pass_fds=(sync_pipe,),
        )

    def _argv(self, spec: ContainerSpec, files: Files, log: Path, socket: str) -> list[str]:
        runtime, *options = self.runtime.create_command(
            files.runtime_log, user_namespace=spec.options.user_namespace
        )
        arguments = [part for option in options for part in ("--runtime-arg", option)]
        log_driver = "off" if spec.options.discard_output else f"k8s-file:{log}"
        return [
            *(self.path, "--api-version", "1", "--cid", spec.handle, "--cuuid", socket),
            *("--bundle", str(files.bundle), "--runtime", runtime, *arguments),
            *("--container-pidfile", str(files.container_pid), "--conmon-pidfile", str(files.pid)),
            *("--exit-dir", str(files.exits), "--socket-dir-path", str(self.sockets)),
            *("--log-path", log_driver, "--log-size-max", "-1", "--no-sync-log"),
            *("--log-level", "error"),
        ]

    async def _wait_until_created(self, files: Files, sync_reader: int, program: str) -> Process:
        """Read conmon's sync pipe. Return the container's process, or raise the runtime's error."""
        try:
            async with asyncio.timeout(_CREATE_TIMEOUT_S):
                line = await _read_line(sync_reader)
        except TimeoutError:
            raise BackendError(
                f"{self.runtime.name} create timed out after {_CREATE_TIMEOUT_S:g} s"
            ) from None
        reply = json.loads(line) if line else {}
        pid = reply.get("data", -1)
        process = find(pid) if pid > 0 else None
        if process is None:
            raise self.runtime.error(_failure_message(reply, files), program)
        _make_output_world_writable(pid)
        return process

    async def wait_for_exit_status(
        self, handle: str, files: Files, conmon: Process | None
    ) -> int | None:
        """Wait for the status of a process that has just exited. conmon flushes its output first.

        Return None if conmon has exited without writing a status.
        """
        while conmon is not None and conmon.alive():
            status = files.exit_status(handle)
            if status is not None:
                return status
            await asyncio.sleep(_EXIT_PAUSE_S)
        return files.exit_status(handle)

    def resize(self, files: Files, columns: int, rows: int) -> None:
        """Resize the container's terminal. Do nothing if conmon has exited."""
        with suppress(OSError):
            control = os.open(files.control, os.O_WRONLY | os.O_NONBLOCK | os.O_CLOEXEC)
            try:
                os.write(control, f"1 {rows} {columns}\n".encode())
            finally:
                os.close(control)

    async def reopen_log(self, files: Files, log: Path) -> None:
        """Make conmon continue the log in a new file; see `contracts.backend.ReopensLog`.

        conmon replaces the log file on every request, so a second request for the same rotation
        would discard output.
        """
        try:
            control = os.open(files.control, os.O_WRONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        except OSError:  # conmon has exited, so nothing writes to the log
            return
        try:
            before = log.stat()
            if before.st_nlink < 2:
                return
            # else a crashed agent's request is still pending
            if not processes.unread_bytes(control):
                os.write(control, _REOPEN_LOG)
            async with asyncio.timeout(_REOPEN_TIMEOUT_S):
                while log.stat().st_ino == before.st_ino:  # noqa: ASYNC110 (a reopen has no event)
                    await asyncio.sleep(_REOPEN_PAUSE_S)
        except TimeoutError:
            raise BackendError(f"cannot rotate {log}: conmon did not reopen it in time") from None
        finally:
            os.close(control)

    def remove_socket(self, socket: str) -> None:
        with suppress(FileNotFoundError):
            (self.sockets / socket).unlink()


def _make_output_world_writable(pid: int) -> None:
    """Let every user write to the process's stdout and stderr pipes, which root owns.

    Some programs reopen /dev/stdout after they switch users. Only the container can reach the
    pipes.
    """
    for descriptor in (1, 2):
        output = f"/proc/{pid}/fd/{descriptor}"
        with suppress(FileNotFoundError):  # the process has exited
            if stat.S_ISFIFO(os.stat(output).st_mode):
                os.chmod(output, 0o622)  # noqa: S103


async def _read_line(descriptor: int) -> bytes:
    """Read up to a newline or the end of the pipe."""
    data = b""
    while not data.endswith(b"\n"):
        await readable(descriptor)
        part = os.read(descriptor, 65536)
        if not part:
            break
        data += part
    return data


def _failure_message(reply: dict[str, object], files: Files) -> str:
    """Return the runtime's error message, or conmon's if the runtime did not run."""
    message = str(reply.get("message", "")) or last_error(files.runtime_log)
    if not message:
        with suppress(FileNotFoundError):
            message = files.conmon_log.read_text(errors="replace").strip()
    return message or "conmon exited without a message before it created the container"
