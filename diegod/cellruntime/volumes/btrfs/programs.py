"""Runs btrfs-progs and the other programs of the pool."""

import asyncio
import os
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import structlog

from diegod.cellruntime.volumes.btrfs.support import find_program
from diegod.cellruntime.volumes.replication.interfaces import PoolError
from diegod.world.async_programs import running_program
from diegod.world.programs import ProgramTimeoutError, Silence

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
    streams: dict[str, Any] = {"stdin": stdin, "stdout": stdout, "stderr": PIPE}
    errors = None
    try:
        async with running_program(
            [path, *arguments], Silence(), env=environment, buffer_bytes=PART_BYTES, **streams
        ) as started:
            process = started.process
            assert process.stderr is not None
            errors = asyncio.create_task(_last_bytes(process.stderr))
            yield process
            await process.wait()
    except ProgramTimeoutError as error:
        raise PoolError(str(error)) from None
    finally:
        output = (await errors).decode(errors="replace").strip() if errors else ""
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
