"""Runs buildah or docker as a child process, masks secrets in its output, and stops it."""

import asyncio
import os
import signal
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from diegod.deploy.caller import Caller
from diegod.deploy.errors import DeployError
from diegod.deploy.events import BuildOutput
from diegod.models.errors import Reason

_STOP_TIMEOUT_S = 5.0
_CHUNK_BYTES = 1 << 16
#: Shorter lines of a secret with several lines, such as "}", are not secret.
_MASKED_LINE_BYTES_MIN = 8


async def run_builder(
    caller: Caller, command: Sequence[str], secrets: Iterable[bytes] = ()
) -> None:
    """Report the output. Raises DeployError. A cancellation stops the process."""
    process = await asyncio.create_subprocess_exec(
        *command,
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
        start_new_session=True,
    )
    assert process.stdout is not None
    try:
        await _copy_output(
            caller, process.stdout, sorted(_masked_texts(secrets), key=len, reverse=True)
        )
        status = await process.wait()
    finally:
        if process.returncode is None:
            await _stop(process)
    if status:
        name = f"{Path(command[0]).name} {command[1]}"
        raise DeployError(Reason.FAILED, f"{name} exited with status {status}")


def _masked_texts(secrets: Iterable[bytes]) -> Iterator[bytes]:
    for secret in secrets:
        lines = [line.strip() for line in secret.strip().splitlines()]
        yield from (x for x in lines if len(lines) == 1 or len(x) >= _MASKED_LINE_BYTES_MIN)


async def _copy_output(
    caller: Caller, output: asyncio.StreamReader, masked: Sequence[bytes]
) -> None:
    """Reports complete lines, because a chunk can end inside a secret."""
    rest = b""
    while chunk := await output.read(_CHUNK_BYTES):
        lines, newline, rest = (rest + chunk).rpartition(b"\n")
        _report(caller, lines + newline, masked)
    _report(caller, rest, masked)


def _report(caller: Caller, data: bytes, masked: Sequence[bytes]) -> None:
    for text in masked:
        data = data.replace(text, b"***")
    if data:
        caller.report(BuildOutput(data.decode(errors="replace"), is_local=True))


async def _stop(process: asyncio.subprocess.Process) -> None:
    """Interrupts the process group as Ctrl-C does, and then kills what remains."""
    with suppress(ProcessLookupError):
        if sys.platform == "win32":
            process.kill()
        else:
            os.killpg(process.pid, signal.SIGINT)
            with suppress(TimeoutError):
                await asyncio.wait_for(process.communicate(), _STOP_TIMEOUT_S)
            os.killpg(process.pid, signal.SIGKILL)
