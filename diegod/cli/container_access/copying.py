"""Streams tar archives between a container and this machine. A thread packs and unpacks them."""

import asyncio
import os
import sys
from collections.abc import Callable
from typing import IO, cast

from diegod.cli.terminal.errors import FAILED, CliError
from diegod.client import RemoteProgram
from diegod.models.hints.printable import one_line
from diegod.world import file_trees
from diegod.world.file_trees import CutOffError, Tally, TreeError

_STREAM = "-"
_READ_BYTES = 64 * 1024


async def out_of(source: RemoteProgram, target: str) -> Tally:
    """What the container packs, into `target`."""
    loop = asyncio.get_running_loop()
    complaint = bytearray()
    async with source:
        replies = aiter(source)

        async def next_piece() -> bytes:
            async for said in replies:
                complaint.extend(said.errors)
                if said.output:
                    return said.output
            return b""

        def take() -> bytes:
            return asyncio.run_coroutine_threadsafe(next_piece(), loop).result()

        try:
            tally = await asyncio.to_thread(_unpack, take, target)
        except TreeError as error:
            if isinstance(error, CutOffError):
                _check(source, complaint)  # whose own words say why
            raise CliError(str(error), FAILED) from None
        while await next_piece():  # what fills up the last block
            pass
    _check(source, complaint)
    return tally


def _unpack(take: Callable[[], bytes], target: str) -> Tally:
    if target != _STREAM:
        return file_trees.unpack(cast(IO[bytes], _Pieces(take)), target)
    while piece := take():
        sys.stdout.buffer.write(piece)
    sys.stdout.buffer.flush()
    return Tally()


async def into(target: RemoteProgram, source: str) -> Tally:
    """`source`, packed here, for the container to unpack."""
    loop = asyncio.get_running_loop()
    complaint = bytearray()

    def give(piece: bytes) -> int:
        if target.end is not None:
            raise BrokenPipeError
        asyncio.run_coroutine_threadsafe(target.write_input(bytes(piece)), loop).result()
        return len(piece)

    async def send() -> Tally:
        try:
            tally = await asyncio.to_thread(_pack, source, give)
            await target.end_input()
        except BrokenPipeError:  # it has ended, and says why
            return Tally()
        except BaseException:
            await target.kill()
            raise
        return tally

    async with target:
        sending = asyncio.create_task(send())
        async for said in target:
            complaint.extend(said.errors)
        tally = await sending
    _check(target, complaint)
    return tally


def _pack(source: str, give: Callable[[bytes], int]) -> Tally:
    if source != _STREAM:
        return file_trees.pack(source, cast(IO[bytes], _Taker(give)))
    while piece := os.read(0, _READ_BYTES):
        give(piece)
    return Tally()


def _check(program: RemoteProgram, complaint: bytearray) -> None:
    """Raises CliError with what the container's side has said of its failure."""
    end = program.end
    lines = complaint.decode("utf-8", "replace").splitlines()
    if end is not None and (end.failure or end.exit_status):
        why = end.failure or (
            lines[-1] if lines else f"the copy exited with status {end.exit_status}"
        )
        raise CliError(f"in the container: {one_line(why)}", FAILED)
    for line in lines:
        print(f"in the container: {one_line(line)}", file=sys.stderr)


class _Pieces:
    """Pieces as a file that is read."""

    def __init__(self, take: Callable[[], bytes]) -> None:
        self._take = take
        self._rest = b""

    def read(self, size: int) -> bytes:
        if not self._rest:
            self._rest = self._take()
        piece, self._rest = self._rest[:size], self._rest[size:]
        return piece


class _Taker:
    """A file that is written, as calls."""

    def __init__(self, give: Callable[[bytes], int]) -> None:
        self.write = give
