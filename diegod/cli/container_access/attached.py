"""Connects this terminal to a process in a container: input, output, size and signals.

Reads and writes run in their own threads, so that a full pipe cannot block the connection.
"""

import asyncio
import os
import select
import signal
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

from diegod.cli.terminal.errors import BROKEN_PIPE
from diegod.cli.terminal.keyboard import (
    begin_to_pass_on,
    raw_keys,
    resizes,
    terminal_size,
)
from diegod.cli.terminal.signals import handle_signals
from diegod.client import Client, RemoteProgram
from diegod.models.hints.printable import one_line
from diegod.v1.record_pb2 import ActualLrp, Task

#: Signals to forward to the process. If it has a terminal, it gets the keystrokes instead.
_SIGNALS = ("SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM", "SIGUSR1", "SIGUSR2")
#: Pressing Ctrl-C this many times within this period exits the client.
_IMPATIENT, _IMPATIENT_S = 3, 2.0


async def run_attached(
    client: Client,
    container: Task | ActualLrp,
    argv: Sequence[str],
    *,
    interactive: bool,
    tty: bool,
    detach: bool = False,
    environment: Mapping[str, str] | None = None,
    user: str = "",
    working_dir: str = "",
) -> int:
    """Return the process's exit status, or diegod's own failure status if it has none."""
    size = terminal_size() if tty else None
    variables = {"TERM": os.environ.get("TERM", "xterm")} if tty else {}
    variables.update(environment or {})
    program = client.exec(
        container,
        argv,
        environment=variables,
        terminal=size,
        user=user,
        working_dir=working_dir,
        detach=detach,
    )
    async with program:
        with raw_keys(tty and interactive), _signals(program, tty):
            try:
                await _converse(program, interactive)
            except BrokenPipeError:
                return BROKEN_PIPE
    if program.end is None:
        return 128 + signal.SIGINT
    if program.end.out_of_memory:
        print("diegod: a process was killed at the container's memory limit", file=sys.stderr)
    if program.end.failure:
        print(f"diegod: {one_line(program.end.failure)}", file=sys.stderr)
    return program.end.exit_status


async def _converse(program: RemoteProgram, interactive: bool) -> None:
    if interactive:
        begin_to_pass_on(program)
    else:
        await program.end_input()
    async for said in program:
        stream = sys.stderr if said.errors else sys.stdout
        await asyncio.to_thread(_write, stream.fileno(), said.errors or said.output)


def _write(descriptor: int, data: bytes) -> None:
    left = memoryview(data)
    while left:
        try:
            left = left[os.write(descriptor, left) :]
        except BlockingIOError:  # another process made the shared terminal non-blocking
            select.select([], [descriptor], [])


@contextmanager
def _signals(program: RemoteProgram, tty: bool) -> Iterator[None]:
    loop = asyncio.get_running_loop()
    telling: set[asyncio.Task[None]] = set()
    interrupts: list[float] = []

    def forward(number: signal.Signals) -> None:
        name = number.name.removeprefix("SIG")
        interrupts.append(loop.time())
        recent = [at for at in interrupts if at > loop.time() - _IMPATIENT_S]
        is_impatient = name == "INT" and len(recent) >= _IMPATIENT
        saying = loop.create_task(program.kill() if is_impatient else program.signal(name))
        telling.add(saying)
        saying.add_done_callback(telling.discard)

    with handle_signals(_SIGNALS, forward), resizes(program, tty):
        yield
