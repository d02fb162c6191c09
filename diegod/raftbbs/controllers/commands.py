"""Runs a command in a container, from the leader."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass

from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.relays.container_location import locate_container
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods.workloads import ContainerApi
from diegod.v1.container_pb2 import ExecBeginning, ExecRequest

_OUTPUT_BYTES_MAX, _ERROR_BYTES_MAX = 8 << 20, 8192


@dataclass(frozen=True)
class CommandResult:
    exit_status: int
    output: bytes
    errors: bytes  # their end


async def run_command(
    handle: MemberHandle,
    dialer: Dialer,
    begin: ExecBeginning,
    given: bytes,
    timeout_s: float | None,
) -> CommandResult:
    """Raises DomainError if the result is unknown. `given` is the standard input."""
    address = locate_container(handle, begin, "is not running").address
    received: asyncio.Queue[int] = asyncio.Queue()

    async def requests() -> AsyncIterator[ExecRequest]:
        yield ExecRequest(begin=begin)
        yield ExecRequest(number=1, input=given)
        yield ExecRequest(number=2, input_ends=True)
        while True:
            yield ExecRequest(received=await received.get())

    output, errors, status = bytearray(), b"", None
    try:
        async for reply in dialer.duplex(address, ContainerApi.EXEC, requests(), timeout_s):
            output += reply.output[: _OUTPUT_BYTES_MAX - len(output)]
            errors = (errors + reply.errors + reply.end.failure.encode())[-_ERROR_BYTES_MAX:]
            status = reply.end.exit_status if reply.HasField("end") else status
            if reply.number:
                received.put_nowait(reply.number)
    except DomainError:
        # The cell closes the stream after the last acknowledgement, which gRPC sometimes
        # reports as a failure to send it.
        if status is None:
            raise
    if status is None:
        raise DomainError(Reason.UNKNOWN_OUTCOME, "the cell has not reported the command's end")
    return CommandResult(status, bytes(output), errors)
