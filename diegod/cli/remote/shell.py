"""Runs a shell script as root on one machine: over SSH, or directly if it is this machine."""

import asyncio
import os
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from diegod.cli.terminal.errors import FAILED, NO_ANSWER, CliError
from diegod.models.hints.printable import one_line
from diegod.world.async_programs import run_program_async

_SSH_FAILED = 255
_AS_ROOT = '[ "$(id -u)" = 0 ] || exec sudo -n "$@"; exec "$@"'
_ERROR_LINES = 20

#: A step may upload a package, or install it on a slow machine.
_TIMEOUT_S = 7200.0


@dataclass(frozen=True)
class ProcessOutput:
    status: int
    stdout: str
    stderr: str

    @property
    def last_lines(self) -> list[str]:
        lines = map(one_line, f"{self.stdout}\n{self.stderr}".splitlines())
        return [line for line in lines if line][-_ERROR_LINES:]


@dataclass(frozen=True)
class MachineShell:
    node_id: str
    ssh: Sequence[str] = ()  # the command with its destination; empty for this machine

    @property
    def destination(self) -> str:
        return self.ssh[-1] if self.ssh else "this machine"

    async def run(
        self, script: str, *arguments: str, stdin: Path | None = None, as_root: bool = True
    ) -> ProcessOutput:
        """Run `sh -e`, with the arguments as $1, $2 and so on. Raises CliError if ssh fails."""
        command = ["sh", "-ec", script, "sh", *arguments]
        command = ["sh", "-c", _AS_ROOT, "sh", *command] if as_root else command
        output = await capture([*self.ssh, shlex.join(command)] if self.ssh else command, stdin)
        if self.ssh and output.status == _SSH_FAILED:
            message = f"cannot connect to {self.destination} over SSH"
            if self.node_id != self.destination:
                name = self.node_id
                message += (
                    f". If {name} has another SSH address, run: diegod config set ssh.{name} "
                )
                message += f"USER@HOST (or for one upgrade, add: --host {name}=USER@HOST)"
            raise CliError(message, NO_ANSWER, output.last_lines)
        return output

    async def require(
        self, failure: str, script: str, *arguments: str, stdin: Path | None = None
    ) -> str:
        """Return the script's stdout. If it fails, raise CliError with `failure` and its output."""
        output = await self.run(script, *arguments, stdin=stdin)
        if output.status:
            raise CliError(f"{self.node_id}: {failure}", FAILED, output.last_lines)
        return output.stdout


async def capture(command: Sequence[str], stdin: Path | None = None) -> ProcessOutput:
    """Run a command. It can still prompt on the terminal, as ssh does for a password."""
    with await asyncio.to_thread(Path(stdin or os.devnull).open, "rb") as source:
        done = await run_program_async(command, _TIMEOUT_S, stdin=source, interrupts_first=True)
    return ProcessOutput(done.status, done.text, done.stderr.decode(errors="replace"))
