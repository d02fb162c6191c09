"""Runs `runc` and interprets its output. `crun` overrides what differs for crun."""

import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from diegod.backends.oci import OciRuntime
from diegod.contracts.backend import (
    DEFAULT_PATH,
    BackendError,
    ProgramNotExecutable,
    ProgramNotFound,
)
from diegod.contracts.exec import StandardStreams
from diegod.oci import processes
from diegod.oci.procfs import Process

_INIT = "runc:[2:INIT]"  # the name of a container's first process until its command starts
_NOISE = re.compile(
    r"^(runc \w+ failed: |unable to start container process: |exec failed: "
    r"|error during container init: )+"  # from runc 1.2 on
)
#: runc's messages for a command that is missing, and for one that is not executable. Any other
#: message, such as an I/O error, may not be the command's fault.
_NOT_FOUND = (
    "executable file not found in $PATH",
    "no such file or directory",
    "not a directory",
)
_NOT_EXECUTABLE = ("permission denied", "is a directory", "exec format error")
_NO_PROGRAM = re.compile(r'^exec: "(?P<program>.*)": (stat .*: )?(?P<why>.*)$')

EXITED_EARLY = "the container exited before its command started"
CONSOLE_SOCKET = "console"


class ContainerPausedError(BackendError):
    """The runtime did not start a command, because the container is paused."""


@dataclass(frozen=True)
class Runc(OciRuntime):
    name: ClassVar[str] = "runc"
    #: `runc create` is sequential and short-lived, so it needs neither idle Go threads nor garbage
    #: collection. Containers do not inherit these variables.
    create_environment: ClassVar[Mapping[str, str]] = {"GOMAXPROCS": "1", "GOGC": "off"}
    #: If a backup has paused the container, the command starts when the container resumes.
    exec_options: ClassVar[tuple[str, ...]] = ("--ignore-paused",)
    #: If false, `spawn_interactive` sends the container's terminal to a `TerminalRelay`.
    relays_terminal: ClassVar[bool] = True

    def error(self, message: str, program: str = "") -> BackendError:
        return parse_error(message)

    async def start(self, handle: str, process: Process, log: Path) -> None:
        """Start the command of a created container.

        Its first process blocks on a FIFO until that is read. `runc start` does nothing else, but
        takes a third of a container's startup cost, so it runs only if there is no FIFO.
        """
        fifo = self._fifo(handle)
        try:
            descriptor = os.open(fifo, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        except FileNotFoundError:
            await self.run("start", [handle], log)
            return
        try:
            if not await _wait_for_byte(descriptor, process):
                raise BackendError(EXITED_EARLY)
            with suppress(FileNotFoundError):
                os.unlink(fifo)  # runc then reports the container as running
        finally:
            os.close(descriptor)

    def spawn_exec(
        self, handle: str, process: Path, log: Path, output: int
    ) -> "subprocess.Popen[bytes]":
        """Start `runc exec` for the process that the JSON file `process` describes."""
        command = ["exec", *self.exec_options, "--process", str(process), handle]
        streams = StandardStreams(subprocess.DEVNULL, output, output)
        return self._spawn([self.path, *self.options(log), *command], streams, Path("/"))

    def spawn_interactive(
        self, handle: str, exec_dir: Path, streams: StandardStreams, parent: Sequence[str] = ()
    ) -> "subprocess.Popen[bytes]":
        """Start `runc exec` for an interactive process, in its own cgroup.

        `exec_dir` holds its process.json, and gives the cgroup its name. If the agent dies, runc
        gets SIGTERM and forwards it to the process. `parent` is a command that starts runc, and
        replaces it as the parent of the process.
        """
        setpriv = shutil.which("setpriv", path=DEFAULT_PATH)
        sends_terminal = streams.is_terminal and not self.relays_terminal
        command = [
            *([setpriv, "--pdeathsig", "TERM"] if setpriv else []),
            *parent,
            *(self.path, *self.options(exec_dir / "runc.log"), "exec", *self.exec_options),
            *("--cgroup", exec_dir.name),
            *(["--detach"] if parent else []),
            *(["--console-socket", CONSOLE_SOCKET] if sends_terminal else []),
            *("--process", str(exec_dir / "process.json")),
            *("--pid-file", str(exec_dir / "pid"), handle),
        ]
        return self._spawn(command, streams, exec_dir if sends_terminal else Path("/"))

    def _spawn(
        self, argv: list[str], streams: StandardStreams, directory: Path
    ) -> "subprocess.Popen[bytes]":
        return processes.spawn(
            argv,
            stdin=streams.stdin,
            output=streams.stdout,
            errors=streams.stderr,
            directory=directory,
        )

    def waits_for_start(self, handle: str, process: Process) -> bool:
        """Return whether the command of a created container has not started yet.

        runc's first process blocks on a FIFO, which `runc start` removes. An interrupted start can
        leave the FIFO behind, so the name of the process is checked too.
        """
        return os.access(self._fifo(handle), os.F_OK) and process.name() == _INIT

    def _fifo(self, handle: str) -> str:
        return f"{self.root}/{handle}/exec.fifo"


async def _wait_for_byte(fifo: int, process: Process) -> bool:
    """Wait for the first byte. Return False if the process exits without writing it."""
    await process.wait_for_exit(fifo)
    return os.read(fifo, 1) != b""


def parse_error(message: str) -> BackendError:
    """Convert runc's message to an error whose type shows whether the command is at fault."""
    line = readable_message(message)
    program = _NO_PROGRAM.match(_strip_prefixes(message))
    why = program["why"] if program else ""
    if why in _NOT_FOUND:
        return ProgramNotFound(line)
    return ProgramNotExecutable(line) if why in _NOT_EXECUTABLE else BackendError(line)


def readable_message(message: str) -> str:
    """Return runc's error message as one line, without runc's prefixes.

    If the container's command could not be run, the line is `cannot run COMMAND: REASON`.
    """
    line = _strip_prefixes(message)
    program = _NO_PROGRAM.match(line)
    return f"cannot run {program['program']}: {program['why']}" if program else line


def _strip_prefixes(message: str) -> str:
    return _NOISE.sub("", " ".join(message.split()))
