"""Runs a shell script as root on one machine: over SSH, or directly if it is this machine."""

import asyncio
import getpass
import os
import shlex
import signal
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.cli.terminal.errors import FAILED, NO_ANSWER, CliError
from diegod.models.hints.printable import one_line
from diegod.world.async_programs import run_program_async

if TYPE_CHECKING:
    from diegod.client.ssh.connection import SshConnection

_SSH_FAILED, _COMMAND_NOT_FOUND = 255, 127
_AS_ROOT = '[ "$(id -u)" = 0 ] || exec sudo -n "$@"; exec "$@"'
#: The first line of the input is the password. sudo gets only that, and the script only the rest:
#: sudo-rs would read too much, and a sudo that needs no password too little.
_AS_ROOT_AUTHENTICATED = r"""IFS= read -r password; exec 3<&0
printf '%s\n' "$password" | sudo -S -p '' sh -c 'exec "$@" <"$0"' /proc/$$/fd/3 "$@"
"""
_PASSWORD_ATTEMPTS = 3
#: Each script prints this first. Without it, ssh or sudo has failed.
_STARTED = "diegod-script-started"
_ERROR_LINES = 20

#: A step may upload a package, or install it on a slow machine.
_TIMEOUT_S = 7200.0

#: The sudo passwords that the user has typed, by `MachineShell.ssh`. No machine gets another's.
_passwords: dict[tuple[str, ...], bytes] = {}


@dataclass(frozen=True)
class ProcessOutput:
    status: int
    stdout: str
    stderr: str
    has_started: bool = True

    @property
    def last_lines(self) -> list[str]:
        lines = map(one_line, f"{self.stdout}\n{self.stderr}".splitlines())
        return [line for line in lines if line][-_ERROR_LINES:]


@dataclass(frozen=True)
class MachineShell:
    node_id: str
    ssh: tuple[str, ...] = ()  # the user's command, and the destination; empty for this machine

    @property
    def destination(self) -> str:
        return self.ssh[-1] if self.ssh else "this machine"

    async def connection(self) -> "SshConnection":
        from diegod.client.ssh.connection import SshConnection  # --help does not need the client

        return await SshConnection.of(self.ssh)

    async def run(
        self, script: str, *arguments: str, stdin: Path | None = None, as_root: bool = True
    ) -> ProcessOutput:
        """Run `sh -e`, with the arguments as $1, $2 and so on.

        Raises CliError if ssh or sudo fails.
        """
        command = _shell_command(script, *arguments)
        if not as_root:
            return await self._execute(command, stdin)
        if self.ssh not in _passwords:
            output = await self._execute(["sh", "-c", _AS_ROOT, "sh", *command], stdin)
            if output.has_started or not output.status:
                return output
            _passwords[self.ssh] = await self._sudo_password(output)
        return await self._with_password(command, stdin, _passwords[self.ssh])

    async def require(
        self, failure: str, script: str, *arguments: str, stdin: Path | None = None
    ) -> str:
        """Return the script's stdout. If it fails, raise CliError with `failure` and its output."""
        output = await self.run(script, *arguments, stdin=stdin)
        if output.status:
            raise CliError(f"{self.node_id}: {failure}", FAILED, output.last_lines)
        return output.stdout

    async def _sudo_password(self, rejection: ProcessOutput) -> bytes:
        """Prompt for the password, and return it when sudo has accepted it."""
        where = self.destination
        if rejection.status == _COMMAND_NOT_FOUND:
            raise CliError(f"{where} has no sudo. Install it, or log in as root", FAILED)
        if not sys.stdin.isatty():
            message = (
                f"sudo on {where} needs a password, or does not allow this user. Run this command "
                "in a terminal, log in as root, or give the user NOPASSWD in /etc/sudoers"
            )
            raise CliError(message, FAILED, rejection.last_lines)
        for attempt in range(_PASSWORD_ATTEMPTS):
            password = _prompt(f"{'Try again. ' if attempt else ''}Password for sudo on {where}: ")
            rejection = await self._with_password(_shell_command(":"), None, password)
            if rejection.has_started:
                return password
        message = f"sudo on {where} has rejected the password, or does not allow this user"
        raise CliError(f"{message}. Log in as root instead", FAILED, rejection.last_lines)

    async def _with_password(
        self, command: Sequence[str], stdin: Path | None, password: bytes
    ) -> ProcessOutput:
        command = ["sh", "-c", _AS_ROOT_AUTHENTICATED, "sh", *command]
        return await self._execute(command, stdin, password)

    async def _execute(
        self, command: Sequence[str], stdin: Path | None, password: bytes = b""
    ) -> ProcessOutput:
        if not self.ssh:
            return await _run_script(command, stdin, password)
        connection = await self.connection()
        output = await connection.retrying(
            partial(_run_script, [*connection.command(), shlex.join(command)], stdin, password),
            lambda output: output.has_started or output.status != _SSH_FAILED,
        )
        if output.status == _SSH_FAILED:
            message = f"cannot connect to {self.destination} over SSH"
            if self.node_id != self.destination:
                name = self.node_id
                message += (
                    f". If {name} has another SSH address, run: diegod config set ssh.{name} "
                )
                message += f"USER@HOST (or for one upgrade, add: --host {name}=USER@HOST)"
            raise CliError(message, NO_ANSWER, output.last_lines)
        return output


def _shell_command(script: str, *arguments: str) -> list[str]:
    return ["sh", "-ec", f"echo {_STARTED} >&2; {script}", "sh", *arguments]


def _prompt(question: str) -> bytes:
    """Return the typed line. asyncio's handler of Ctrl-C would not interrupt the prompt."""
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        return os.fsencode(getpass.getpass(question)) + b"\n"
    except EOFError:
        raise CliError("sudo needs a password", FAILED) from None
    finally:
        signal.signal(signal.SIGINT, handler)


async def _run_script(command: Sequence[str], stdin: Path | None, password: bytes) -> ProcessOutput:
    content = await asyncio.to_thread(stdin.read_bytes) if stdin else b""
    output = await capture(command, password + content)
    before, started, after = output.stderr.partition(_STARTED)
    return replace(output, stderr=before + after.lstrip("\r\n"), has_started=bool(started))


async def capture(command: Sequence[str], given: bytes = b"") -> ProcessOutput:
    """Run a command. It can still prompt on the terminal, as ssh does for a password."""
    with tempfile.TemporaryFile() as errors:  # a shared SSH connection may keep a pipe open
        done = await run_program_async(
            command, _TIMEOUT_S, given=given, stderr=errors, interrupts_first=True
        )
        errors.seek(0)
        return ProcessOutput(done.status, done.text, errors.read().decode(errors="replace"))
