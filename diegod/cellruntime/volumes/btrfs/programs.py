"""Runs btrfs-progs and the other programs of the pool."""

import asyncio
import os
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import structlog

from diegod.cellruntime.volumes.btrfs.support import find_program
from diegod.cellruntime.volumes.replication.interfaces import PoolError

PART_BYTES = 1 << 20
_ERROR_BYTES_MAX = 4096

_log = structlog.get_logger("volumes")


async def run(program: str, *arguments: str | Path) -> str:
    """Return the program's output. Raises PoolError."""
    async with running(program, *arguments) as process:
        assert process.stdout is not None
        return (await process.stdout.read()).decode(errors="replace")


@asynccontextmanager
async def running(
    program: str, *arguments: str | Path, stdin: int = DEVNULL, stdout: int = PIPE
) -> AsyncIterator[Process]:
    """Wait for the program after the block, or kill it if the block fails. Raises PoolError."""
    path = find_program(program)
    if path is None:
        raise PoolError(f"{program} is not installed")
    environment = {**os.environ, "LC_ALL": "C"}
    process = await asyncio.create_subprocess_exec(
        path, *arguments, stdin=stdin, stdout=stdout, stderr=PIPE, env=environment, limit=PART_BYTES
    )
    assert process.stderr is not None
    errors = asyncio.create_task(_last_bytes(process.stderr))
    try:
        yield process
        await process.wait()
    except BaseException:
        with suppress(ProcessLookupError):
            process.kill()
        if process.stdin is not None:
            process.stdin.close()
        if process.stdout is not None:
            await process.stdout.read()  # asyncio reports the exit only after the end of the pipes
        await process.wait()
        raise
    finally:
        if process.stdin is not None:
            process.stdin.close()
            with suppress(ConnectionError):  # otherwise asyncio logs it
                await process.stdin.wait_closed()
        output = (await errors).decode(errors="replace").strip()
    if process.returncode:
        name = f"btrfs {arguments[0]}" if program == "btrfs" else program
        _log.warning("pool.command_failed", command=name, output=output)
        lines = [each for each in output.splitlines() if ": " in each]
        why = lines[-1].rpartition(": ")[2] if lines else f"exit status {process.returncode}"
        raise PoolError(f"{name} failed: {why}")


async def _last_bytes(stream: asyncio.StreamReader) -> bytes:
    last = b""
    while part := await stream.read(PART_BYTES):
        last = (last + part)[-_ERROR_BYTES_MAX:]
    return last
