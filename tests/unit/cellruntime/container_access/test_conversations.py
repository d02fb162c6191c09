"""Exec sessions between a client and a cell."""

import asyncio
import random
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from diegod.cellruntime.container_access import session as inside
from diegod.models.errors import DomainError, Reason
from tests.unit.cellruntime.container_access.plain_programs import Cell

NOISE = random.Random(20_261_221).randbytes(1_500_000)


@pytest_asyncio.fixture
async def cell() -> AsyncIterator[Cell]:
    cell = Cell()
    yield cell
    await cell.service.close()


async def test_exec_returns_stdout_stderr_and_the_exit_status(cell: Cell) -> None:
    async with cell.program("sh", "-c", "echo out; echo err >&2; exit 3") as program:
        said = [reply async for reply in program]
    assert b"".join(reply.output for reply in said) == b"out\n"
    assert b"".join(reply.errors for reply in said) == b"err\n"
    assert program.end is not None
    assert (program.end.exit_status, program.end.failure) == (3, "")


@pytest.mark.integration
async def test_no_data_is_lost_or_duplicated_when_connections_drop(cell: Cell) -> None:
    cell.breaks = [2, 1, 3, 1, 2]
    async with cell.program("cat") as program:

        async def give() -> None:
            await program.write_input(NOISE)
            await program.end_input()

        giving = asyncio.create_task(give())
        said = b"".join([reply.output async for reply in program])
        await giving
    assert said == NOISE
    assert program.end is not None
    assert program.end.exit_status == 0
    assert cell.lines == 6
    assert len(cell.backend.begun) == 1


@pytest.mark.integration
async def test_a_process_writes_no_faster_than_the_client_reads(cell: Cell) -> None:
    async with cell.program("sh", "-c", "yes | tee /dev/null; echo never") as program:
        replies = aiter(program)
        await anext(replies)
        await asyncio.sleep(0.3)  # without backpressure, the process would now be far ahead
        side = next(iter(cell.service._conversations.values())).program._side
        assert side._kept_bytes <= inside.OUTPUT_BYTES_MAX
        for _ in range(100):
            await anext(replies)


async def test_a_signal_is_not_blocked_by_unread_input(cell: Cell) -> None:
    script = "trap 'exit 7' TERM; echo ready; while :; do sleep 0.05; done"
    async with cell.program("sh", "-c", script) as program:
        replies = aiter(program)
        assert (await anext(replies)).output == b"ready\n"
        await program.write_input(b"x" * 200_000)  # more than a pipe holds
        await program.signal("TERM")
        async for _ in replies:  # the shell may report that `sleep` was killed
            pass
    assert program.end is not None
    assert program.end.exit_status == 7


async def test_a_terminal_has_the_requested_size(cell: Cell) -> None:
    script = "stty size; read line; stty size"
    async with cell.program("sh", "-c", script, terminal=(100, 40)) as program:
        replies = aiter(program)
        said = (await anext(replies)).output
        await program.resize(120, 50)
        await program.write_input(b"\n")
        said += b"".join([reply.output async for reply in replies])
    assert said.split() == [b"40", b"100", b"50", b"120"]


async def test_a_command_that_cannot_run_reports_the_reason(cell: Cell) -> None:
    async with cell.program("/no/such") as program:
        assert [reply async for reply in program] == []
    assert program.end is not None
    assert (program.end.exit_status, program.end.failure) == (127, "/no/such: not here")


async def test_the_process_is_stopped_when_its_client_closes_the_session(cell: Cell) -> None:
    async with cell.program("sleep", "1000") as program:
        saying = asyncio.create_task(anext(aiter(program), None))
        while not cell.backend.begun:
            await asyncio.sleep(0.01)
        await asyncio.sleep(0.05)
        saying.cancel()
        await asyncio.wait([saying])
    assert cell.backend.begun[0].child.returncode == -9


async def test_the_process_is_killed_if_the_client_does_not_reconnect() -> None:
    cell = Cell(reconnect_timeout_s=0.2)
    program = cell.program("sleep", "1000")
    saying = asyncio.create_task(anext(aiter(program), None))
    while not cell.backend.begun:
        await asyncio.sleep(0.01)
    saying.cancel()  # like a killed client, which does not close the session
    await asyncio.wait([saying])
    assert await asyncio.wait_for(cell.backend.begun[0].wait(), 5) == 128 + 9
    while cell.service._conversations:
        await asyncio.sleep(0.01)


async def test_a_command_that_may_have_started_is_not_run_again(cell: Cell) -> None:
    cell.breaks = [0]
    program = cell.program("echo", "hello")
    with pytest.raises(DomainError, match="exec session no longer exists"):
        await anext(aiter(program))
    assert cell.backend.begun == []


async def test_exec_in_a_container_that_is_not_running_is_rejected(cell: Cell) -> None:
    with pytest.raises(DomainError) as refusal:
        await anext(aiter(cell.program("true", task_guid="other")))
    assert refusal.value.reason is Reason.RESOURCE_NOT_FOUND


async def test_a_backend_without_exec_support_is_named_in_the_error() -> None:
    cell = Cell(backend=object())
    with pytest.raises(DomainError, match="backend plain on cell cell-1 cannot run commands"):
        await anext(aiter(cell.program("true")))
