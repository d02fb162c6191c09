"""Runs conmon, the small monitor process of each container, which outlives the agent.

conmon creates the container with `runc create`, acts as its parent, writes its output in the CRI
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

from diegod_runc import processes, small_files
from diegod_runc.procfs import Process, find, readable
from diegod_runc.runc import Runc, last_error

_CREATE_TIMEOUT_S = 60.0
_EXIT_PAUSE_S = 0.005
_REOPEN_TIMEOUT_S = 10.0
_REOPEN_PAUSE_S = 0.01
#: A message of conmon's control fifo: its kind, and two numbers that only a terminal needs.
_REOPEN_LOG = b"2 0 0\n"
#: For `runc create`, which does one thing after the other and ends: no threads that look for work,
#: and no collection of garbage. Containers inherit none of it.
_SHORT_LIVED = {"GOMAXPROCS": "1", "GOGC": "off"}


@dataclass(frozen=True)
class Files:
    """What conmon reads and leaves in a bundle."""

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
        """A fifo that conmon reads."""
        return self.bundle / "ctl"

    @cached_property
    def said(self) -> Path:
        return self.bundle / "conmon.log"

    @property
    def runc_log(self) -> Path:
        return self.bundle / "runc.log"

    @property
    def begun(self) -> bool:
        """Whether conmon was ever started here."""
        return self.said.exists()

    def remove_results(self, handle: str) -> None:
        """Remove what an interrupted attempt to create the container wrote.

        runc writes the pid to a hidden file and then renames it. It fails if that file exists.
        """
        unfinished_pid = self.container_pid.with_name(f".{self.container_pid.name}")
        results = (self.exits / handle, self.pid, self.container_pid, unfinished_pid, self.runc_log)
        for path in results:
            path.unlink(missing_ok=True)

    def exit_status(self, handle: str) -> int | None:
        """conmon renames a complete file into place, so what is there can be read."""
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
    runc: Runc
    sockets: Path  # must exist: conmon dies without a word if it doesn't

    async def create(
        self, spec: ContainerSpec, files: Files, log: Path, socket: str, streams: Sequence[str] = ()
    ) -> Process:
        """Make the container; returns its first process, which waits for `runc start`.

        `log` takes what it writes, `socket` is a short name for its attach socket, `streams` are
        conmon's options for its input.
        """
        try:
            files.exits.mkdir()
        except FileExistsError:
            files.remove_results(spec.handle)
        said = os.open(files.said, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        answer, ours = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        try:
            argv = [*self._argv(spec, files, log, socket), *streams]
            child = self._spawn(argv, files, said, ours)
        except BackendError:
            os.close(answer)
            raise
        finally:
            os.close(ours)
            os.close(said)
        try:
            return await self._created(files, answer, spec.argv[0])
        finally:
            os.close(answer)
            await processes.ended(child)  # conmon has forked away from it by now

    def _spawn(
        self, argv: Sequence[str], files: Files, said: int, sync_pipe: int
    ) -> "subprocess.Popen[bytes]":
        """In the bundle, as conmon leaves a file called `oom` where it stands."""
        environment = {
            **processes.TOOL_ENVIRONMENT,
            **_SHORT_LIVED,
            "_OCI_SYNCPIPE": str(sync_pipe),
        }
        return processes.spawn(
            argv,
            output=said,
            environment=environment,
            directory=files.bundle,
            pass_fds=(sync_pipe,),
        )

    def _argv(self, spec: ContainerSpec, files: Files, log: Path, socket: str) -> list[str]:
        runtime, *options = self.runc.create_command(
            files.runc_log, user_namespace=spec.options.user_namespace
        )
        runc_options = [part for option in options for part in ("--runtime-arg", option)]
        return [
            *(self.path, "--api-version", "1", "--cid", spec.handle, "--cuuid", socket),
            *("--bundle", str(files.bundle), "--runtime", runtime, *runc_options),
            *("--container-pidfile", str(files.container_pid), "--conmon-pidfile", str(files.pid)),
            *("--exit-dir", str(files.exits), "--socket-dir-path", str(self.sockets)),
            *("--log-path", f"k8s-file:{log}", "--log-size-max", "-1", "--no-sync-log"),
            *("--log-level", "error"),
        ]

    async def _created(self, files: Files, answer: int, program: str) -> Process:
        """conmon tells the pid, or what runc had to say, on the pipe."""
        try:
            async with asyncio.timeout(_CREATE_TIMEOUT_S):
                line = await _line(answer)
        except TimeoutError:
            raise BackendError(
                f"{self.runc.name} create timed out after {_CREATE_TIMEOUT_S:g} s"
            ) from None
        told = json.loads(line) if line else {}
        pid = told.get("data", -1)
        process = find(pid) if pid > 0 else None
        if process is None:
            raise self.runc.error(_why(told, files), program)
        _let_all_write(pid)
        return process

    async def late_exit(self, handle: str, files: Files, conmon: Process | None) -> int | None:
        """The status of a program that has ended just now: conmon first writes out its output.

        None: there is no status, and conmon, which would write it, isn't there any more.
        """
        while conmon is not None and conmon.alive():
            status = files.exit_status(handle)
            if status is not None:
                return status
            await asyncio.sleep(_EXIT_PAUSE_S)
        return files.exit_status(handle)

    def resize(self, files: Files, columns: int, rows: int) -> None:
        """Of a container's terminal. Nothing happens where conmon has gone."""
        with suppress(OSError):
            control = os.open(files.control, os.O_WRONLY | os.O_NONBLOCK | os.O_CLOEXEC)
            try:
                os.write(control, f"1 {rows} {columns}\n".encode())
            finally:
                os.close(control)

    async def reopen_log(self, files: Files, log: Path) -> None:
        """Have conmon go on in a new file of the same name; see `contracts.backend.ReopensLog`.

        It replaces whatever has that name, so it is never asked twice for one file.
        """
        try:
            control = os.open(files.control, os.O_WRONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        except OSError:  # no conmon reads it any more, and none writes
            return
        try:
            before = log.stat()
            if before.st_nlink < 2:
                return
            if not processes.unread_bytes(control):  # else an agent that died has asked just now
                os.write(control, _REOPEN_LOG)
            async with asyncio.timeout(_REOPEN_TIMEOUT_S):
                while log.stat().st_ino == before.st_ino:  # noqa: ASYNC110 (conmon tells nobody)
                    await asyncio.sleep(_REOPEN_PAUSE_S)
        except TimeoutError:
            raise BackendError(f"cannot rotate {log}: conmon did not reopen it in time") from None
        finally:
            os.close(control)

    def remove_socket(self, socket: str) -> None:
        with suppress(FileNotFoundError):
            (self.sockets / socket).unlink()


def _let_all_write(pid: int) -> None:
    """/dev/stdout is opened anew by programs that have become another user, and is root's. It is a
    pipe that only they can get to."""
    for descriptor in (1, 2):
        output = f"/proc/{pid}/fd/{descriptor}"
        with suppress(FileNotFoundError):  # it has ended
            if stat.S_ISFIFO(os.stat(output).st_mode):
                os.chmod(output, 0o622)  # noqa: S103


async def _line(descriptor: int) -> bytes:
    """All up to the end of the line or of the pipe."""
    data = b""
    while not data.endswith(b"\n"):
        await readable(descriptor)
        part = os.read(descriptor, 65536)
        if not part:
            break
        data += part
    return data


def _why(told: dict[str, object], files: Files) -> str:
    """runc's own words, or conmon's when it didn't come to runc."""
    said = str(told.get("message", "")) or last_error(files.runc_log)
    if not said:
        with suppress(FileNotFoundError):
            said = files.said.read_text(errors="replace").strip()
    return said or "conmon exited without a message before it created the container"
