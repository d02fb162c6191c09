"""Starts one process in two steps: fork it and record its pid, then let it execute its command.

Between the steps the child waits on a pipe, the gate. If the supervisor dies at that point, the
pipe closes and the child exits without running anything, so no command ever runs unrecorded. The
caller must be single-threaded, as the supervisor is, because a fork copies only one thread.
"""

import errno
import fcntl
import os
import signal
import termios
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum

from diegod.cellruntime.process_backend.records import UserIds


class ProgramFault(StrEnum):
    """The reason why an executable cannot be run, as reported to the agent."""

    NOT_FOUND = "not found"
    NOT_EXECUTABLE = "not executable"


class CannotRunError(Exception):
    """The command could not be run. The message is shown to the user."""

    def __init__(self, message: str, fault: ProgramFault | None = None) -> None:
        super().__init__(message)
        self.fault = fault


@dataclass(frozen=True)
class Program:
    argv: Sequence[str]
    env: Mapping[str, str]
    cwd: str
    user: UserIds | None


@dataclass
class Forked:
    """A forked child that blocks on a pipe (the gate) and has not run its command yet."""

    pid: int
    program: Program
    gate: int
    error_pipe: int

    def release(self) -> None:
        """Let the child run its command. If that fails, reap it and raise CannotRunError."""
        with suppress(BrokenPipeError):  # killed while waiting; it is reaped like any other child
            os.write(self.gate, b"g")
        failure = b"".join(iter(lambda: os.read(self.error_pipe, 4096), b""))
        self._close()
        if failure:
            os.waitpid(self.pid, 0)
            step, number = failure.decode().split(":")
            raise CannotRunError(
                _explain(self.program, step, int(number)), _fault(step, int(number))
            )

    def abandon(self) -> None:
        """Close the pipe that the child waits on, and reap the child. Its command never runs."""
        self._close()
        os.waitpid(self.pid, 0)

    def _close(self) -> None:
        os.close(self.gate)
        os.close(self.error_pipe)


@dataclass(frozen=True)
class Descriptors:
    """A process's standard streams. The code that opened them must close them."""

    stdout: int
    stderr: int
    stdin: int | None = None  # None: /dev/null
    is_terminal: bool = False  # all three are one terminal, which becomes the controlling terminal


def fork(program: Program, streams: Descriptors) -> Forked:
    """Fork a child that starts a new session and then waits until `Forked.release` is called."""
    gate_read, gate = os.pipe()
    error_pipe, error_pipe_write = os.pipe()
    pid = os.fork()
    if pid == 0:
        os.close(gate)
        _run_child(program, gate_read, error_pipe_write, streams)
    os.close(gate_read)
    os.close(error_pipe_write)
    return Forked(pid, program, gate, error_pipe)


def _run_child(program: Program, gate: int, error_pipe: int, streams: Descriptors) -> None:
    """Run the child's side of the fork; never return. All descriptors but 0–2 close on exec."""
    step = "start"
    try:
        os.setsid()
        _reset_signals()
        stdin = os.open(os.devnull, os.O_RDONLY) if streams.stdin is None else streams.stdin
        for source, target in ((stdin, 0), (streams.stdout, 1), (streams.stderr, 2)):
            os.dup2(source, target)
        if streams.is_terminal:
            fcntl.ioctl(0, termios.TIOCSCTTY, 0)
        if os.read(gate, 1) != b"g":
            os._exit(1)
        step = "directory"
        os.chdir(program.cwd)
        step = "user"
        _switch_user(program.user)
        step = "run"
        # no shell is intended
        os.execvpe(program.argv[0], list(program.argv), program.env)  # noqa: S606
    except OSError as error:
        os.write(error_pipe, f"{step}:{error.errno}".encode())
    except (ValueError, OverflowError):  # a NUL byte, or an id that is out of range
        os.write(error_pipe, f"{step}:{errno.EINVAL}".encode())
    finally:
        os._exit(127)


def _reset_signals() -> None:
    """Restore the default signal handling and umask.

    Python ignores SIGPIPE, and an ignored signal stays ignored after exec.
    """
    signal.set_wakeup_fd(-1)
    for number in signal.valid_signals():
        if number not in (signal.SIGKILL, signal.SIGSTOP):
            try:
                signal.signal(number, signal.SIG_DFL)
            except (OSError, ValueError):
                continue  # reserved by the C library
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    os.umask(0o022)


def _switch_user(user: UserIds | None) -> None:
    if user is not None:
        os.setgroups(list(user.groups))
        os.setgid(user.gid)
        os.setuid(user.uid)


def _fault(step: str, number: int) -> ProgramFault | None:
    if step != "run":
        return None
    is_missing = number in (errno.ENOENT, errno.ENOTDIR)
    return ProgramFault.NOT_FOUND if is_missing else ProgramFault.NOT_EXECUTABLE


def _explain(program: Program, step: str, number: int) -> str:
    why = os.strerror(number)
    name = program.argv[0]
    if step == "directory":
        return f"cannot run {name}: working directory {program.cwd}: {why}"
    if step == "user":
        return f"cannot run {name}: failed to switch user: {why}"
    if number == errno.ENOENT and "/" not in name:
        return (
            f"cannot run {name}: executable file not found in PATH ({program.env.get('PATH', '')})"
        )
    return f"cannot run {name}: {why}"
