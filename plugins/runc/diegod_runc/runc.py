"""Runs `runc` and interprets its output. `crun` overrides what differs for crun.

Every command gets `--log FILE --log-format json`. The last error in that log is reported to the
user.
"""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from diegod.contracts.backend import (
    DEFAULT_PATH,
    BackendError,
    ProgramNotExecutable,
    ProgramNotFound,
)
from diegod.contracts.exec import StandardStreams

from diegod_runc import processes
from diegod_runc.procfs import Process

_INIT = "runc:[2:INIT]"  # the name of a container's first process until its program is run
#: An entry of the log. runc writes it on one line, and newer versions of crun on several.
_LOG_ENTRY = re.compile(r"^\{(?:.+|(?:\n[ \t].*)*\n\})", re.MULTILINE)
_NOISE = re.compile(
    r"^(runc \w+ failed: |unable to start container process: |exec failed: "
    r"|error during container init: )+"  # from runc 1.2 on
)
#: runc's texts for a program that is missing, and for one that can't be run. Any other text, such
#: as an I/O error, is not known to be the program's fault.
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
class Runc:
    name: ClassVar[str] = "runc"
    #: If a backup has paused the container, the command starts when the container resumes.
    exec_options: ClassVar[tuple[str, ...]] = ("--ignore-paused",)
    #: If false, `spawn_beside` sends the container's terminal to a `TerminalRelay`.
    relays_terminal: ClassVar[bool] = True

    path: str
    root: Path  # where it keeps its state; whoever lists it sees only this owner's containers

    def options(self, log: Path) -> list[str]:
        """What stands before the command, also when conmon is the one who runs it."""
        return ["--root", str(self.root), "--log", str(log), "--log-format", "json"]

    def create_command(self, log: Path, *, user_namespace: bool) -> list[str]:
        """Return the command to which conmon appends `create` and its arguments."""
        return [self.path, *self.options(log)]

    def is_installed(self) -> bool:
        return os.path.isabs(self.path) and os.access(self.path, os.X_OK)

    def error(self, message: str, program: str = "") -> BackendError:
        """Convert the runtime's error message. `program` is the command that it tried to run."""
        return refusal(message)

    async def start(self, handle: str, process: Process, log: Path) -> None:
        """Let a created container run its program.

        Its first process waits at a fifo until somebody reads there. That is all that `runc start`
        does, at a third of the price of a container: it is run only where there is no fifo.
        """
        fifo = self._fifo(handle)
        try:
            descriptor = os.open(fifo, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        except FileNotFoundError:
            await self._run("start", [handle], log)
            return
        try:
            if not await _written_to(descriptor, process):
                raise BackendError(EXITED_EARLY)
            with suppress(FileNotFoundError):
                os.unlink(fifo)  # by this runc knows that the program runs
        finally:
            os.close(descriptor)

    async def delete(self, handle: str, log: Path) -> None:
        """Remove what runc knows of a container, whether it runs, ended or was half made."""
        if self.is_installed():
            await self._run("delete", ["--force", handle], log)
        else:  # the caller kills the processes and removes the cgroup
            shutil.rmtree(self.root / handle, ignore_errors=True)

    async def bundle(self, handle: str) -> Path | None:
        """Where a container's bundle is, from runc's own memory; None for an unknown handle."""
        if not self.is_installed():
            return None
        told = await processes.run([self.path, "--root", str(self.root), "state", handle])
        if told.status != 0:
            return None
        return Path(json.loads(told.output)["bundle"])

    def spawn_exec(
        self, handle: str, process: Path, log: Path, output: int
    ) -> "subprocess.Popen[bytes]":
        """Begin to run another process, described by a file, in a container."""
        command = ["exec", *self.exec_options, "--process", str(process), handle]
        streams = StandardStreams(subprocess.DEVNULL, output, output)
        return self._spawn([self.path, *self.options(log), *command], streams, Path("/"))

    def spawn_beside(
        self, handle: str, own: Path, streams: StandardStreams
    ) -> "subprocess.Popen[bytes]":
        """The same for a program that somebody talks to, in a control group of its own.

        `own` has its description, and gives the control group its name. Should we die, runc is
        told, and passes that on to the program.
        """
        setpriv = shutil.which("setpriv", path=DEFAULT_PATH)
        sends_terminal = streams.is_terminal and not self.relays_terminal
        command = [
            *([setpriv, "--pdeathsig", "TERM"] if setpriv else []),
            *(self.path, *self.options(own / "runc.log"), "exec", *self.exec_options),
            *("--cgroup", own.name),
            *(["--console-socket", CONSOLE_SOCKET] if sends_terminal else []),
            *("--process", str(own / "process.json"), "--pid-file", str(own / "pid"), handle),
        ]
        return self._spawn(command, streams, own if sends_terminal else Path("/"))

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

    def handles(self) -> list[str]:
        if not self.root.is_dir():
            return []
        # crun has its own directories there, such as .cache and .empty-directory.
        return sorted(entry.name for entry in self.root.iterdir() if entry.name[0] != ".")

    def knows(self, handle: str) -> bool:
        return (self.root / handle).exists()

    def waits_for_start(self, handle: str, process: Process) -> bool:
        """Whether a created container's program has not been run yet.

        runc's first process waits at a fifo, which `runc start` removes. A start that was killed
        may leave it behind, hence the process is looked at, too.
        """
        return os.access(self._fifo(handle), os.F_OK) and process.name() == _INIT

    def _fifo(self, handle: str) -> str:
        return f"{self.root}/{handle}/exec.fifo"

    async def _run(self, command: str, arguments: Sequence[str], log: Path) -> None:
        argv = [self.path, *self.options(log), command, *arguments]
        finished = await processes.run(argv)
        if finished.status != 0:
            why = last_error(log) or finished.output.strip()
            raise self.error(why or f"{self.name} {command} exited with status {finished.status}")


async def _written_to(fifo: int, process: Process) -> bool:
    """Wait for the first byte; False: the one who would write it has ended."""
    await process.gone(fifo)
    return os.read(fifo, 1) != b""


def refusal(message: str) -> BackendError:
    """What runc said, as an error for a person that also tells what is wrong with the program."""
    line = for_people(message)
    program = _NO_PROGRAM.match(_plain(message))
    why = program["why"] if program else ""
    if why in _NOT_FOUND:
        return ProgramNotFound(line)
    return ProgramNotExecutable(line) if why in _NOT_EXECUTABLE else BackendError(line)


def last_error(log: Path) -> str:
    """The last error in runc's log, in its own words; "" when there is none."""
    try:
        entries = _LOG_ENTRY.findall(log.read_text(errors="replace"))
    except FileNotFoundError:
        return ""
    for text in reversed(entries):
        try:
            entry = json.loads(text)
        except ValueError:
            continue
        if entry.get("level") in ("error", "fatal"):
            return str(entry.get("msg", ""))
    return ""


def for_people(message: str) -> str:
    """One line, without runc's prefixes, and the program first when the program is at fault."""
    line = _plain(message)
    program = _NO_PROGRAM.match(line)
    return f"cannot run {program['program']}: {program['why']}" if program else line


def _plain(message: str) -> str:
    return _NOISE.sub("", " ".join(message.split()))
