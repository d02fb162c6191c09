"""Streams tar archives between a container and this machine. A thread packs and unpacks them."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Future
from typing import IO, cast

from diegod.client import RemoteProgram
from diegod.deploy.caller import Caller
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.v1.container_pb2 import ExecEnd
from diegod.world.file_trees import CutOffError, Tally, TreeError


class TransferError(DeployError):
    """The container's side has failed. `end` has its `error_code`, such as ENOENT."""

    def __init__(self, end: ExecEnd, errors: bytes) -> None:
        lines = errors.decode("utf-8", "replace").splitlines()
        why = end.failure or (
            lines[-1] if lines else f"the copy exited with status {end.exit_status}"
        )
        super().__init__(Reason.FAILED, f"in the container: {one_line(why)}")
        self.end = end


async def copy_out(
    caller: Caller, source: RemoteProgram, unpack: Callable[[IO[bytes]], Tally]
) -> Tally:
    """Copy files out of a container. `unpack` reads the archive in a thread."""
    loop = asyncio.get_running_loop()
    errors = bytearray()
    async with source:
        replies = aiter(source)

        async def next_piece() -> bytes:
            async for said in replies:
                errors.extend(said.errors)
                if said.output:
                    return said.output
            return b""

        def take() -> bytes:
            return asyncio.run_coroutine_threadsafe(next_piece(), loop).result()

        try:
            tally = await asyncio.to_thread(unpack, cast(IO[bytes], _Pieces(take)))
        except TreeError as error:
            if isinstance(error, CutOffError):
                _check(caller, source, errors)  # the container's error has the cause
            raise DeployError(Reason.FAILED, str(error)) from None
        while await next_piece():  # the padding of the last block
            pass
    _check(caller, source, errors)
    return tally


async def copy_in(
    caller: Caller, target: RemoteProgram, pack: Callable[[IO[bytes]], Tally]
) -> Tally:
    """Copy files into a container. `pack` writes the archive in a thread."""
    loop = asyncio.get_running_loop()
    errors = bytearray()

    writes: list[Future[None]] = []  # after a failure, the thread must not wait for the last one
    is_over = False

    def give(piece: bytes) -> int:
        writes[:] = [asyncio.run_coroutine_threadsafe(target.write_input(bytes(piece)), loop)]
        if target.end is not None or is_over:
            writes[0].cancel()
            raise BrokenPipeError
        writes[0].result()
        return len(piece)

    async def send() -> Tally:
        try:
            tally = await asyncio.to_thread(pack, cast(IO[bytes], _Taker(give)))
            await target.end_input()
        except BrokenPipeError:  # the container's side has exited, and reports why
            return Tally()
        except BaseException:
            await target.kill()
            raise
        return tally

    async with target:
        sending = asyncio.create_task(send())
        try:
            async for said in target:
                errors.extend(said.errors)
        except BaseException:
            sending.cancel()
            is_over = True
            for each in writes:
                each.cancel()
            raise
        tally = await sending
    _check(caller, target, errors)
    return tally


def _check(caller: Caller, program: RemoteProgram, errors: bytearray) -> None:
    if program.end is not None and (program.end.failure or program.end.exit_status):
        raise TransferError(program.end, bytes(errors))
    for line in errors.decode("utf-8", "replace").splitlines():
        caller.warn(f"in the container: {one_line(line)}")


class _Pieces:
    """A readable file over a stream of chunks."""

    def __init__(self, take: Callable[[], bytes]) -> None:
        self._take = take
        self._rest = b""

    def read(self, size: int) -> bytes:
        if not self._rest:
            self._rest = self._take()
        piece, self._rest = self._rest[:size], self._rest[size:]
        return piece


class _Taker:
    """A writable file that passes each write to a callback."""

    def __init__(self, give: Callable[[bytes], int]) -> None:
        self.write = give
