"""Runs buildah or docker as a child process, masks secrets in its output, and stops it."""

import asyncio
import os
import signal
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from diegod.deploy.images.builders import builder_failure

_STOP_TIMEOUT_S = 5.0
_CHUNK_BYTES = 1 << 16
#: Shorter lines of a secret with several lines, such as "}", are not secret.
_MASKED_LINE_BYTES_MIN = 8


async def run_builder(command: Sequence[str], secrets: Iterable[bytes] = ()) -> None:
    """Print the output to standard error. Raises CliError. A cancellation stops the process."""
    process = await asyncio.create_subprocess_exec(
        *command,
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
        start_new_session=True,
    )
    assert process.stdout is not None
    try:
        await _copy_output(process.stdout, sorted(_masked_texts(secrets), key=len, reverse=True))
        status = await process.wait()
    finally:
        if process.returncode is None:
            await _stop(process)
    if status:
        raise builder_failure(command, status)


def _masked_texts(secrets: Iterable[bytes]) -> Iterator[bytes]:
    for secret in secrets:
        lines = [line.strip() for line in secret.strip().splitlines()]
        yield from (x for x in lines if len(lines) == 1 or len(x) >= _MASKED_LINE_BYTES_MIN)


async def _copy_output(output: asyncio.StreamReader, masked: Sequence[bytes]) -> None:
    """Prints complete lines, because a chunk can end inside a secret."""
    rest = b""
    while chunk := await output.read(_CHUNK_BYTES):
        lines, newline, rest = (rest + chunk).rpartition(b"\n")
        await asyncio.to_thread(_print, lines + newline, masked)
    _print(rest, masked)


def _print(data: bytes, masked: Sequence[bytes]) -> None:
    for text in masked:
        data = data.replace(text, b"***")
    print(data.decode(errors="replace"), end="", file=sys.stderr, flush=True)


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
